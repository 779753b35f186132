"""The shell of the relay's process in the case's own process, on the real kernel but under a virtual clock."""

import socket

from announcer.child.channel import Channel
from announcer.relay import shell
from announcer.relay.messages import Commit, ReadCounters
from announcer.relay.protocol import COMMANDS, EVENTS


class Stepped:
    """It begins with these entries as its whole state. `events` are those of that beginning."""

    def __init__(self, *entries) -> None:
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK)
        self.now = 0.0
        shell.monotonic = lambda: self.now
        self._channel = Channel(ours, COMMANDS, EVENTS)
        self._shell = shell._Shell(theirs)
        self.obey(ReadCounters(follow=True), *entries, Commit(0, replace=True))
        self.events = self.run_checks(2)

    def obey(self, *commands) -> None:
        for command in commands:
            self._shell._obey(command)

    def run_checks(self, times: int = 1) -> list:
        """Go on to the next checks, and return the events."""
        for _ in range(times):
            self.now = self._shell._check_at
            self._shell._check()
        return [event for frame in iter(self._channel.read, ()) for event in frame]
