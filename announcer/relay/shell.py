"""The relay's process, the only one that keeps NET_ADMIN. It applies the speaker's commands to netfilter.

It changes nothing before its first command. It exits when the speaker closes the channel or dies, and leaves the rules
in place.
"""

import math
import select
from collections import deque
from collections.abc import Collection, Generator, Iterable
from itertools import groupby
from time import monotonic
from typing import Final, cast

from announcer.child.channel import Channel, Link
from announcer.child.heap import Heap
from announcer.child.setup import inherited_link, setup
from announcer.relay.kernel import conntrack
from announcer.relay.kernel.hostchanges import HostChanges
from announcer.relay.kernel.otherproxy import OtherProxies
from announcer.relay.listkeeper import ListKeeper
from announcer.relay.messages import (
    Applied,
    BucketMap,
    ClientListSize,
    Command,
    Commit,
    CountConnections,
    Counters,
    DeleteClosed,
    DeleteFlows,
    Entry,
    Event,
    OwnNumber,
    ProbeClients,
    ReadCounters,
    Remove,
    ResetCommand,
)
from announcer.relay.protocol import COMMANDS, EVENTS
from announcer.relay.resetting.clientprober import ClientProber
from announcer.relay.resetting.refuser import Refuser
from announcer.relay.resetting.resetter import Resetter
from announcer.relay.ruleset.elements import version_of_entry
from announcer.relay.table import Table

CHECK_S: Final = 4.0
"""How often the node's rules and interfaces are checked for a change.

Derived: a flushed table must be back within 5 s.
"""
WAITING_CHECK_S: Final = 2.0
"""The interval between checks of the node's netfilter rules while the relay has no working IPv4 or IPv6 table.

A higher value delays a starting speaker, which waits for these checks to find kube-proxy's rules.
"""
PROXY_CHECK_S: Final = 0.25
"""The interval between checks for kube-proxy's netfilter rules just after they have disappeared.

It is short, because the speaker gives up this node's addresses unless it soon learns that the rules are back.
"""
COUNTERS_GAP_S: Final = 1.0
"""The minimum interval between two periodic reads of the nftables counters for the speaker.

Derived: added to CHECK_S, it keeps the speaker's values at most 5 s old.
"""
QUICK_COUNT_S: Final = 0.3
COUNT_SHARE: Final = 0.1
"""The largest fraction of its time that the relay spends counting conntrack's connections for the speaker.

After a count that took longer than QUICK_COUNT_S, further requests are ignored for long enough to keep this limit.
"""


def main(link: Link | None = None) -> None:
    """Run the relay's process until the speaker closes the channel between them.

    `link` is this process's end of the channel, if it was forked. Otherwise an inherited one is used.
    """
    link = link or inherited_link()
    setup(link, name="vipring-relay", capabilities={"NET_ADMIN", "NET_RAW"})
    shell = _Shell(link)
    try:
        shell.run()
    except EOFError:
        shell.renew()


class _Shell:
    def __init__(self, link: Link) -> None:
        self._channel = Channel(link, EVENTS, COMMANDS)
        others = OtherProxies()
        self._tables = {version: Table(version, self._channel.send, others) for version in (4, 6)}
        self._check_at: float | None = None
        """When to check the node's rules and interfaces next. None before the first Commit, and after Remove."""
        self._changes = HostChanges()
        self._has_worked = False
        """Whether a command or background job has run since the heap was last trimmed, so that another trim is due."""
        self._heap = Heap()
        self._counters_at = math.inf
        """The earliest time at which the nftables counters are next read for the speaker.

        It is infinite until the speaker has requested regular updates of them.
        """
        self._sent_counters = Counters()
        self._staged: set[int] = set()
        """The IP versions that the next Commit changes."""
        self._deletions: dict[tuple[bytes, bytes], DeleteFlows] = {}
        """The pending DeleteFlows commands, by Service address and endpoint."""
        self._deleting: Generator[None, None, Event] | None = None
        """The most recently started job that executes DeleteFlows commands."""
        self._count_at = -math.inf
        """CountConnections requests are ignored before this time. Infinite while a count is running."""
        self._jobs: deque[Generator[None, None, Event]] = deque()
        self._resetter = Resetter(self._channel.send, self._working_versions, self._prepare_resets)
        self._refuser = Refuser(self._resetter.jobs, self._prepare_refusals)
        self._prober = ClientProber(self._channel.send, self._resetter.jobs)
        self._lists = ListKeeper(self._tables, self._channel.send, self._resetter.jobs)

    def run(self) -> None:
        poll = select.poll()
        while True:
            flushed = self._channel.flush()
            poll.register(self._channel, select.POLLIN | (0 if flushed else select.POLLOUT))
            if self._jobs or self._deletions:
                self._step()
            else:
                due = min(
                    self._resetter.next_deadline(), math.inf if self._check_at is None else self._check_at
                )
                poll.poll(None if due == math.inf else max(due - monotonic(), 0) * 1000)
            self._resetter.step()
            while commands := self._channel.read():
                self._has_worked = True
                # The commands from one read all have the same type, so checking the first is enough. `Entry` commands
                # (nftables set elements) arrive in thousands, so they are staged in bulk.
                if isinstance(commands[0], Entry):
                    self._stage(cast("Iterable[Entry]", commands))
                else:
                    for command in commands:
                        self._obey(command)
            if self._check_at is not None and monotonic() >= self._check_at:
                self._check()

    def renew(self) -> None:
        """Renew the rules' expiry timers before exit, so that the next speaker has as long as possible to start."""
        if self._check_at is not None:
            for table in self._tables.values():
                table.sync(monotonic(), renew=True)

    def _stage(self, entries: Iterable[Entry]) -> None:
        for version, same in groupby(entries, version_of_entry):
            if version is not None:
                self._tables[version].entries.stage(*same)
                self._staged.add(version)

    def _obey(self, command: Command) -> None:
        match command:
            case Commit(serial, replace):
                started = monotonic()
                self._commit(replace=replace)
                self._channel.send(Applied(serial, monotonic() - started))
            case Remove(serial):
                started = monotonic()
                self._check_at = None
                for table in self._tables.values():
                    table.remove()
                self._channel.send(Applied(serial, monotonic() - started))
            case DeleteFlows():
                key = command.address, command.endpoint
                waiting = self._deletions.get(key)
                self._deletions[key] = command.merged(waiting) if waiting else command
            case DeleteClosed():
                self._jobs.appendleft(conntrack.delete_closed(self._tables))
            case ProbeClients():
                self._prober.obey(
                    command,
                    {version: self._tables[version].client_lists for version in self._working_versions()},
                )
            case OwnNumber() | ClientListSize():
                for table in self._tables.values():
                    table.configure(command)
                self._staged.update(self._tables)
            case ReadCounters():
                self._counters_at = monotonic() if command.follow else self._counters_at
                self._send_counters(if_changed=False)
            case CountConnections(serial):
                if monotonic() >= self._count_at:
                    self._count_at = math.inf
                    self._jobs.append(self._count(serial))
            case BucketMap():
                self._tables[command.version].maps.stage(command)
                self._staged.add(command.version)
            case _ if isinstance(command, ResetCommand):
                self._refuser.obey(command)
                self._resetter.obey(command)
            case _:
                self._stage([command])

    def _commit(self, *, replace: bool) -> None:
        for table in self._tables.values():
            table.commit(replace=replace)
        staged = self._staged
        self._staged = set()
        if len(staged) == 1 and not replace and self._check_at is not None:
            # A node failure causes several Commits in a row, so sync only the changed IP version. The other one can
            # wait for its periodic check.
            (version,) = staged
            self._sync([self._tables[version]])
        else:
            self._check_at = math.inf
            self._sync(self._tables.values())

    def _check(self) -> None:
        tables = self._tables.values()
        now = monotonic()
        # Do not poll nftables for changes while both the IPv4 and the IPv6 table have failed. The kernel module
        # nf_tables may be missing, and then each query would run modprobe.
        may_ask = not all(table.has_failed for table in tables)
        changed = False
        if may_ask:
            changed = self._changes.take(sum(table.element_writes for table in tables))
        self._check_at = math.inf
        self._sync([table for table in tables if changed or now >= table.sync_at])
        self._lists.check(now, measure=self._counters_at < math.inf)
        if self._has_worked:
            self._has_worked = bool(self._jobs) or self._resetter.next_deadline() < math.inf
            self._heap.trim(now)

    def _sync(self, tables: Iterable[Table]) -> None:
        """Write these tables' changes to the kernel, and schedule the next check of the node's rules.

        Also send the packet counters to the speaker, if it has requested updates and one is due.
        """
        for table in tables:
            table.sync(monotonic())
        interval_s = CHECK_S if self._working_versions() else WAITING_CHECK_S
        awaits_proxy = any(table.awaits_proxy for table in self._tables.values())
        due = monotonic() + (PROXY_CHECK_S if awaits_proxy else interval_s)
        self._check_at = due if self._check_at is None else min(self._check_at, due)
        if monotonic() >= self._counters_at:
            self._counters_at = monotonic() + COUNTERS_GAP_S
            self._send_counters(if_changed=True)

    def _send_counters(self, *, if_changed: bool) -> None:
        ipv4_table, ipv6_table = self._tables.values()
        ipv4 = ipv4_table.update_counters()
        ipv6 = ipv6_table.update_counters()
        total = Counters._make(ipv4[name] + ipv6[name] for name in Counters._fields)
        if not if_changed or total != self._sent_counters:
            self._sent_counters = total
            self._channel.send(total)

    def _count(self, serial: int) -> Generator[None, None, Event]:
        started = monotonic()
        addresses = {version: known for version, known in self._addresses().items() if known}
        counted = yield from conntrack.count_connections(serial, addresses)
        took = monotonic() - started
        self._count_at = started + took / COUNT_SHARE if took > QUICK_COUNT_S else started
        return counted

    def _step(self) -> None:
        """Run one step of the current background scan of conntrack. Deleting entries has priority over counting them.

        A scan for DeleteFlows commands ends before the next such scan begins. Otherwise a Service whose endpoints keep
        changing would delay the deletion of other Services' entries.
        """
        if self._deletions and self._deleting not in self._jobs:
            asked = self._deletions
            self._deletions = {}
            self._deleting = conntrack.delete_flows(asked, self._addresses(), self._resetter.reset)
            self._jobs.appendleft(self._deleting)
        try:
            next(self._jobs[0])
        except StopIteration as done:
            job = self._jobs.popleft()
            if job is self._deleting:
                self._resetter.report_deletions(done.value)
            else:
                self._channel.send(done.value)

    def _prepare_resets(self, version: int) -> None:
        self._tables[version].prepare_resets(monotonic())

    def _prepare_refusals(self, version: int, seconds: float) -> None:
        self._tables[version].prepare_resets(monotonic(), seconds)

    def _working_versions(self) -> list[int]:
        return [version for version, table in self._tables.items() if table.works]

    def _addresses(self) -> dict[int, Collection[bytes]]:
        return {version: table.entries.addresses for version, table in self._tables.items()}
