"""Wait for something to come true: ask again and again until a deadline."""

import time
from collections.abc import Awaitable, Callable

import anyio

from chaos.lab.errors import DeadlineError


async def wait[T](
    condition: Callable[[], Awaitable[T]],
    seconds: float,
    what: str = "",
    *,
    every_s: float = 0.05,
    excused: tuple[type[Exception], ...] = (),
) -> T:
    """Ask until the answer is true; the answer. An error among the `excused` ones is no answer.

    Raises DeadlineError naming `what` after `seconds`.
    """
    deadline = time.monotonic() + seconds
    last = ""
    while True:
        try:
            found = await condition()
        except excused as error:
            last = f" ({error})"
        else:
            if found:
                return found
        if time.monotonic() > deadline:
            raise DeadlineError(f"{what or 'condition'}: not within {seconds:g} s{last}")
        await anyio.sleep(every_s)
