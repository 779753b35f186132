"""The relay's process under the virtual clock. Its real loop runs in this process, and returns where it would wait.

Set elements expire by that clock too. So no result depends on the machine's speed.
"""

import math
import re
import select
import socket
import sys
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from types import SimpleNamespace
from unittest.mock import patch

from announcer.child.channel import Channel
from announcer.relay import shell
from announcer.relay.kernel import nftables
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.messages import Command, Commit
from announcer.relay.protocol import COMMANDS, EVENTS
from announcer.relay.ruleset.elements import Change
from tests.lab.support.relay.relay_hosts import Node

_FOR_EVER_S = 3600
_SHORT_TIMEOUT = re.compile(r"(set (\w+) \{[^}]* timeout )(\d+)s;")
_write = nftables.write
_run_script = nftables.run_script


class _WouldWaitError(Exception):
    pass


class Process:
    """Takes the place of a simulated kernel. `heard` gets its events."""

    running: Process

    def __init__(self, node: Node, clock: Callable[[], float], heard: Callable[[object], None]) -> None:
        self._node = node
        self.clock = clock
        self._heard = heard
        self._links = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK)
        self._channel = Channel(self._links[0], COMMANDS, EVENTS)
        self._shell = shell._Shell(self._links[1])
        self._due = math.inf
        self._timeouts: dict[str, int] = {}
        """Those that the rules give the elements of a set."""
        self._expiry: dict[tuple[int, str], float] = {}
        """By IP version and set: when its latest element expires."""

    def apply(self, command) -> None:
        """A Commit has its effect at once, and any other command in the next `run`. Other outputs are ignored."""
        if isinstance(command, Command):
            self._channel.send(command)
            self._due = -math.inf
        if isinstance(command, Commit):
            self.run()

    def run(self) -> None:
        """Do all work that is due."""
        now = self.clock()
        for key in [key for key, until in self._expiry.items() if until <= now]:
            del self._expiry[key]
            with self._node.entered(), closing(Netfilter()) as kernel, suppress(FileNotFoundError):
                _write(kernel, key[0], [Change(key[1], True, [], [])], {})
        if self._due <= now:
            Process.running = self
            with self._node.entered(), suppress(_WouldWaitError):
                self._shell.run()
            while events := self._channel.read():
                for event in events:
                    self._heard(event)

    def close(self) -> None:
        for link in self._links:
            link.close()

    # What the loop calls instead of the real functions

    def register(self, *_) -> None:
        pass

    def poll(self, timeout_ms: float | None) -> None:
        self._channel.flush()
        if timeout_ms != 0 and not select.select([self._links[1]], [], [], 0)[0]:
            self._due = math.inf if timeout_ms is None else self.clock() + timeout_ms / 1000
            raise _WouldWaitError

    def run_script(self, script: str) -> None:
        self._timeouts |= {name: int(seconds) for _, name, seconds in _SHORT_TIMEOUT.findall(script)}
        _run_script(_SHORT_TIMEOUT.sub(rf"\g<1>{_FOR_EVER_S}s;", script))

    def write(self, kernel: Netfilter, version: int, changes, timeouts) -> None:
        changes = list(changes)
        _write(kernel, version, changes, dict.fromkeys(timeouts, _FOR_EVER_S))
        added = {each.name for each in changes if isinstance(each, Change) and each.add}
        of_rules = {name: seconds for name, seconds in self._timeouts.items() if name in added}
        for name, seconds in {**timeouts, **of_rules}.items():
            self._expiry[version, name] = self.clock() + seconds


def virtual_clock() -> ExitStack:
    """Until this is closed, the modules of the relay's process use the clock of the running `Process`."""
    stack = ExitStack()
    for name, module in list(sys.modules.items()):
        if name.startswith("announcer.relay.") and hasattr(module, "monotonic"):
            stack.enter_context(patch.object(module, "monotonic", lambda: _running().clock()))
    stack.enter_context(patch.object(shell, "select", SimpleNamespace(**vars(select) | {"poll": _running})))
    stack.enter_context(patch.object(nftables, "write", lambda *words: _running().write(*words)))
    stack.enter_context(patch.object(nftables, "run_script", lambda script: _running().run_script(script)))
    return stack


def _running() -> Process:
    return Process.running
