"""Follows this node's links and addresses with one netlink socket, for every announcer of the speaker's process."""

import asyncio
import socket
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

from announcer.host.notices import ADDRESSES, LINKS

SETTLE_S: Final = 0.5
"""The delay that merges a burst of netlink notifications into one read. Well below BGP's `ADDRESS_GRACE_S`."""

_RECEIVE_BYTES: Final = 65_536


@dataclass(frozen=True, slots=True)
class Subject[T]:
    """Kernel state that can be watched. `read` returns it, and is retried if it raises OSError.

    `is_outdated(last, datagram)` returns whether a netlink notification may have changed the last result of `read`.
    `last` is None before the first read.
    """

    read: Callable[[], T]
    is_outdated: Callable[[T | None, bytes], bool]


class _Followed[T]:
    def __init__(self, subject: Subject[T]) -> None:
        self.subject = subject
        self.subscribers: dict[Callable[[T], None], None] = {}
        self.last: T | None = None
        self.due = False

    def publish(self) -> None:
        try:
            present = self.subject.read()
            self.last = present
        except OSError:
            self.due = True
            return
        self.due = False
        for subscriber in list(self.subscribers):
            subscriber(present)


class _Monitor:
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.followed: Final[dict[Subject[Any], _Followed[Any]]] = {}
        self._loop = loop
        self._alarm: asyncio.TimerHandle | None = None
        self._socket = socket.socket(
            socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE
        )
        try:
            self._socket.bind((0, LINKS | ADDRESSES))
        except OSError:
            self._socket.close()
            raise
        loop.add_reader(self._socket, self._settle)

    def close(self) -> None:
        if self._alarm is not None:
            self._alarm.cancel()
        self._loop.remove_reader(self._socket)
        self._socket.close()

    def publish(self, followed: _Followed[Any]) -> None:
        followed.publish()
        if followed.due:
            self._settle()

    def _settle(self) -> None:
        if self._alarm is None:
            self._loop.remove_reader(self._socket)
            self._alarm = self._loop.call_later(SETTLE_S, self._handle_settled)

    def _handle_settled(self) -> None:
        self._alarm = None
        self._read_notices()
        self._loop.add_reader(self._socket, self._settle)
        for each in list(self.followed.values()):
            if each.due and each.subscribers:
                self.publish(each)

    def _read_notices(self) -> None:
        try:
            while True:
                datagram = self._socket.recv(_RECEIVE_BYTES)
                for each in self.followed.values():
                    each.due = each.due or each.subject.is_outdated(each.last, datagram)
        except BlockingIOError:
            pass
        except OSError:
            # The socket buffer has overflowed and notifications were lost, so read everything again.
            for each in self.followed.values():
                each.due = True


_monitors: Final[dict[asyncio.AbstractEventLoop, _Monitor]] = {}


def subscribe[T](subject: Subject[T], subscriber: Callable[[T], None], *, at_once: bool = False) -> None:
    """Call `subscriber` in the running event loop with the new state of `subject` after each change.

    With `at_once` it is also called now. If netlink is forbidden, it is never called.
    """
    loop = asyncio.get_running_loop()
    if loop not in _monitors:
        with suppress(OSError):
            _monitors[loop] = _Monitor(loop)
    if (monitor := _monitors.get(loop)) is not None:
        followed = monitor.followed.setdefault(subject, _Followed(subject))
        followed.subscribers[subscriber] = None
        if at_once:
            monitor.publish(followed)


def unsubscribe[T](subject: Subject[T], subscriber: Callable[[T], None]) -> None:
    """Stop calling `subscriber`. The netlink socket is closed when no subscriber is left."""
    for loop, monitor in list(_monitors.items()):
        if (followed := monitor.followed.get(subject)) is not None:
            followed.subscribers.pop(subscriber, None)
            if not followed.subscribers:
                del monitor.followed[subject]
        if not monitor.followed:
            _monitors.pop(loop).close()
