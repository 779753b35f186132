"""Virtual time for shells that talk to each other over loopback, all in one event loop."""

import asyncio
import selectors
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from unittest.mock import patch

import anyio

_TURN_S = 0.0001
_LONGEST_JUMP_S = 0.1
"""Bytes that the kernel delivers late must not miss a time-out in one jump."""


class _Jumping(selectors.DefaultSelector):
    """Moves the clock forward instead of waiting."""

    now = 1000.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        ready = super().select(0)
        self.now += _TURN_S
        if not ready:
            self.now += _LONGEST_JUMP_S if timeout is None else min(timeout, _LONGEST_JUMP_S)
        return ready


class _Loop(asyncio.SelectorEventLoop):
    async def shutdown_default_executor(self, timeout: float | None = None) -> None:  # noqa: ASYNC109 - inherited
        """Wait without the timeout, because virtual minutes can pass before a thread gets a turn."""
        await super().shutdown_default_executor()


@contextmanager
def virtual_time() -> Iterator[dict[str, object]]:
    """Give anyio's backend options for one event loop, which alone moves `time.monotonic` meanwhile."""
    selector = _Jumping()
    with patch.object(time, "monotonic", lambda: selector.now):
        yield {"loop_factory": lambda: _Loop(selector)}


def run_virtually(main: Callable[[], Awaitable[None]]) -> None:
    """Run `main` with a `time.monotonic` that only the event loop moves."""
    with virtual_time() as options:
        anyio.run(main, backend_options=options)
