"""Drives the ring's core from the event loop: when its socket is readable, at its deadline, and on request.

By callbacks of asyncio's loop. A task that waits for either of the two anew each time costs several times as much, and a
member of a ring at rest wakes dozens of times a second (docs/decisions/007-woken-together.md).
"""

import asyncio
import socket
from collections.abc import Callable

Iteration = Callable[[], float | None]
"""Does some of what there is to do and returns the deadline of the next turn (monotonic seconds), None where there is none."""


class Driver:
    """Calls a function again and again, never twice at once.

    Args:
        readable: a socket; while it holds something, there is a turn in every round of the loop.
        turn: what to call.
        more: further descriptors with the same effect.
    """

    def __init__(self, readable: socket.socket, iterate: Iteration, *more: int) -> None:
        self._readable = [readable.fileno(), *more]
        self._iterate = iterate
        self._loop: asyncio.AbstractEventLoop | None = None
        self._over: asyncio.Future[None]
        self._alarm: asyncio.TimerHandle | None = None
        self._alarm_at: float | None = None
        self._asked = False

    async def run(self) -> None:
        """Take turns until cancelled. Raises what a turn raises."""
        loop = self._loop = asyncio.get_running_loop()
        self._over = loop.create_future()
        for each in self._readable:
            loop.add_reader(each, self._take)
        try:
            self.ask()
            await self._over
        finally:
            for each in self._readable:
                loop.remove_reader(each)
            self._loop = None
            if self._alarm is not None:
                self._alarm.cancel()

    def ask(self) -> None:
        """Have a turn soon."""
        if self._loop is not None and not self._asked:
            self._asked = True
            self._loop.call_soon(self._take)

    def _take(self) -> None:
        if self._loop is None or self._over.done():
            return
        self._asked = False
        try:
            deadline = self._iterate()
        except Exception as error:  # noqa: BLE001 - the task raises it
            self._over.set_exception(error)
            return
        if deadline != self._alarm_at:
            self._set_alarm(self._loop, deadline)

    def _set_alarm(self, loop: asyncio.AbstractEventLoop, deadline: float | None) -> None:
        """Also where it would come too early: a turn for nothing costs more than another alarm."""
        if self._alarm is not None:
            self._alarm.cancel()
        self._alarm, self._alarm_at = None, deadline
        if deadline is not None:
            self._alarm = loop.call_at(deadline, self._ring)

    def _ring(self) -> None:
        self._alarm = self._alarm_at = None
        self._take()
