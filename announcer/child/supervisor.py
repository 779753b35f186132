"""Runs a child while it has work, and restarts it when it dies or hangs."""

import math
from collections.abc import Callable, Sequence
from typing import Final

import anyio

from announcer.child.codec import Codec
from announcer.child.handle import STOP_S, Child, running
from announcer.child.hangs import HangDetector
from announcer.child.start import spawn

RESTART_S: Final = 1.0
"""The shortest time between two starts of a child that keeps dying."""
_POLL_S: Final = 0.02
"""The polling interval while waiting for room in the socket to the child, or for the child to exit."""


class Supervisor[Sent, Received]:
    """Supervises `python -m module`. `run` is a task; `update` is called from the same event loop.

    `on_message` gets what the child sends. `on_exit` gets the end of a sentence about the child, such as "has ended
    with status 1". `farewell` is sent before an orderly stop, so that the child can tell it from the speaker's death.
    A healthy child sends a message at least every `silence_s`. One that hangs is killed, and then restarted.
    """

    def __init__(
        self,
        module: str,
        sends: Codec[Sent],
        receives: Codec[Received],
        *,
        on_message: Callable[[Received], None],
        on_exit: Callable[[str], None],
        farewell: Sequence[Sent] = (),
        silence_s: float = math.inf,
    ) -> None:
        self.pid: int | None = None
        """The child's process ID, or None while it is not running."""
        self._module = module
        self._codecs = sends, receives
        self._on_message = on_message
        self._on_exit = on_exit
        self._farewell = farewell
        self._silence_s = silence_s
        self._state: Sequence[Sent] = ()
        self._wait: anyio.CancelScope | None = None

    def update(self, state: Sequence[Sent]) -> None:
        """Set the child's whole desired state. It is sent now and after each restart; an empty one stops the child.

        A child that is slow to read skips to the latest state.
        """
        self._state = tuple(state)
        if self._wait is not None:
            self._wait.cancel()

    async def run(self) -> None:
        """Supervise until cancelled, then stop the child."""
        restarted = False
        while True:
            if not self._state:
                with anyio.CancelScope() as self._wait:
                    await anyio.sleep_forever()
                continue
            started = anyio.current_time()
            self._on_exit(await self._run_child(restarted=restarted))
            restarted = bool(self._state)
            if restarted:
                await anyio.sleep_until(started + RESTART_S)

    async def _run_child(self, *, restarted: bool) -> str:
        try:
            child = Child(*spawn(self._module, restarted=restarted), *self._codecs)
        except OSError as error:
            return f"cannot be started: {error}"
        self.pid = child.pid
        hangs = HangDetector(child.pid, self._silence_s, anyio.current_time())
        try:
            await self._talk(child, hangs)
        finally:
            self.pid = None
            await self._stop(child)
        if hangs.found:
            return "has hung, and was killed"
        if child.bad_frame:
            return f"sent what cannot be read: {child.bad_frame}"
        return f"has ended with status {child.status}"

    async def _talk(self, child: Child[Sent, Received], hangs: HangDetector) -> None:
        sent: Sequence[Sent] = ()
        while self._state and not child.ended:
            flushed = child.flush()
            if flushed and sent is not self._state:
                sent = self._state
                child.send(*sent)
            poll_at = anyio.current_time() + _POLL_S if child.congested else math.inf
            with anyio.CancelScope(deadline=min(poll_at, hangs.check_at)) as self._wait:
                await anyio.wait_readable(child.fileno())
            now = anyio.current_time()
            for message in child.receive():
                hangs.record_message(now)
                self._on_message(message)
            hangs.check(now)
            if hangs.found:
                # Send no farewell. A child that woke up now would end its work, which its successor can resume.
                child.stop(grace_s=0)

    async def _stop(self, child: Child[Sent, Received]) -> None:
        """Send the `farewell` messages, close the channel, and wait for the child to exit. Kill it after STOP_S.

        Unlike `Child.stop`, the wait does not block the event loop.
        """
        if child.ended:
            return
        try:
            with anyio.move_on_after(STOP_S, shield=True):
                child.send(*self._farewell)
                while not child.flush():  # noqa: ASYNC110 - rare, and bounded by STOP_S
                    await anyio.sleep(_POLL_S)
                child.hang_up()
                while running(child.pid):  # noqa: ASYNC110 - see `reap` for why this polls
                    await anyio.sleep(_POLL_S)
        finally:
            child.stop(grace_s=0)
