"""Resets the connections that the speaker names, by the rules of announcer/relay/ruleset/resetrules.py.

The work is done by the jobs of announcer/relay/resetting/jobs.py, so a Commit never waits for it.
"""

import itertools
import math
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing, suppress
from time import monotonic
from typing import Final, NamedTuple

from announcer.relay.kernel import conntrack, nftables
from announcer.relay.kernel.conntrack import Connection
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.messages import (
    ConnectionsReset,
    DeleteUnanswered,
    FlowsDeleted,
    ListConnections,
    ResetCommand,
    ResetConnections,
    StopResets,
)
from announcer.relay.resetting import keepalives
from announcer.relay.resetting.jobs import Job, Jobs
from announcer.relay.ruleset import resetrules
from announcer.relay.ruleset.elements import Change

WAITS_S: Final = (0.1, 0.5, 0.6, 0.6)
"""The wait for clients' ACKs after each successive TCP keepalive probe. Linux acknowledges only two a second."""
BATCH: Final = 1000
"""The most connections in one nftables transaction. A higher value delays the first reset of a batch."""
MAX_UNDER_WAY: Final = 30_000
"""The number of resets in progress at which further connections must wait.

Each reset takes an element in an nftables set that has room for 65,535.
"""
MAX_LISTINGS: Final = 4
"""The most snapshots of the conntrack table that are kept at once.

Further node failures reuse the latest snapshot, and so miss the connections opened since.
"""
SWEEP_SHARE: Final = 0.25
"""The largest fraction of time spent scanning for unreplied conntrack entries.

Before Linux 5.15, each scan reads the whole table.
"""
_A_STEP: Final = 200


class _Origin(NamedTuple):
    """The command for which a connection is reset. These are the first fields of ConnectionsReset."""

    death: int
    endpoint: bytes
    port: int


class Resetter:
    """Resets the TCP connections to a dead node's endpoints. Call `step` whenever `next_deadline` is reached.

    `versions` returns the IP versions whose rules are in the kernel. `prepare` is called with an IP version before
    connections are added to its nftables set.
    """

    def __init__(
        self,
        report: Callable[..., None],
        versions: Callable[[], Iterable[int]],
        prepare: Callable[[int], None] = lambda _version: None,
    ) -> None:
        self._report = report
        self._prepare = prepare
        self._versions = versions
        self.jobs: Final = Jobs()
        self._running: set[str] = set()
        self._listings: dict[int, conntrack.ConnectionSnapshot | None] = {}
        """The conntrack snapshot for each node failure ID. A value is None until its scan has finished."""
        self._orders: dict[_Origin, frozenset[int]] = {}
        """The ResetConnections commands that await their conntrack snapshot, each with the client ports to exclude."""
        self._scanning: dict[_Origin, frozenset[int]] = {}
        """The commands that the current scan serves. One that is stopped and then repeated needs another scan."""
        self._unanswered: set[tuple[bytes, int]] = set()
        self._waiting: dict[Connection, _Origin] = {}
        self._under_way: dict[Connection, _Origin] = {}
        self._passed: list[Connection] = []

    def obey(self, command: ResetCommand) -> None:
        """Queue the work of a command. RefuseConnections is ignored, because `refuser.Refuser` handles it."""
        match command:
            case ListConnections(death):
                self._listings[death] = None
                self._keep_running(self._list)
            case ResetConnections(death, endpoint, port, except_ports):
                if death in self._listings:
                    self._orders[_Origin(death, endpoint, port)] = frozenset(except_ports)
                    self._keep_running(self._select)
            case DeleteUnanswered(endpoint, port):
                self._unanswered.add((endpoint, port))
                self._keep_running(self._sweep)
            case StopResets():
                self._stop(command)
            case _:
                pass

    def reset(self, connection: Connection) -> None:
        """Reset a connection that a DeleteFlows has found."""
        self._passed.append(connection)
        self._add(connection, _Origin(0, connection.endpoint[:-4], 0))

    def report_deletions(self, event: FlowsDeleted) -> None:
        """Report the end of a DeleteFlows, once the connections that it has passed to `reset` are deleted too."""
        passed = self._passed
        self._passed = []

        def job() -> Job:
            for connection in passed:
                while connection in self._waiting or connection in self._under_way:
                    yield WAITS_S[0]
            self._report(event)

        if passed:
            self.jobs.start(job())
        else:
            self._report(event)

    def next_deadline(self) -> float:
        """When `step` is due, in monotonic seconds. Infinite if no job is queued."""
        return self.jobs.next_deadline()

    def step(self) -> None:
        """Do a little of the work that is due. Never raises."""
        self.jobs.step()

    def _keep_running(self, work: Callable[[], Job]) -> None:
        """Start `work` as a job unless it is already running. `work` must loop until its queue is empty."""

        def job() -> Job:
            yield from work()
            self._running.remove(work.__name__)

        if work.__name__ not in self._running:
            self._running.add(work.__name__)
            self.jobs.start(job())

    def _add(self, connection: Connection, origin: _Origin) -> None:
        if connection not in self._under_way:
            self._waiting.setdefault(connection, origin)
            self._keep_running(self._begin_batches)

    def _stop(self, command: StopResets) -> None:
        if not command.endpoint:
            self._listings.pop(command.death, None)
        # Discard all pending DeleteUnanswered commands. The speaker repeats those that it still needs.
        self._unanswered.clear()
        self._orders = {origin: ports for origin, ports in self._orders.items() if not command.covers(origin)}
        self._scanning = {origin: ports for origin, ports in self._scanning.items() if origin in self._orders}
        for connection in [found for found, origin in self._waiting.items() if command.covers(origin)]:
            del self._waiting[connection]
        stopped = [connection for connection, origin in self._under_way.items() if command.covers(origin)]
        for connection in stopped:
            del self._under_way[connection]
        for version in {connection.version for connection in stopped}:
            # Add each set element before deleting it. The rules may have removed it already, and deleting a missing
            # element would fail the transaction.
            added = _addition(connection for connection in stopped if connection.version == version)
            deleted = Change(resetrules.SET, False, [key for key, _ in added.add], [])
            with suppress(OSError), closing(Netfilter()) as kernel:
                nftables.write(kernel, version, [added, deleted], {})

    # The methods below do the slow work as generators, which yield often to let other jobs run.

    def _list(self) -> Job:
        """Take the conntrack snapshots that were requested. Node failures that are reported together share one scan."""
        while deaths := [death for death, listing in self._listings.items() if listing is None]:
            kept = [*dict.fromkeys(filter(None, self._listings.values()))]
            if len(kept) < MAX_LISTINGS:
                listing = yield from conntrack.list_connections(self._versions())
            else:
                listing = kept[-1]
            self._listings.update({death: listing for death in deaths if death in self._listings})
            self._keep_running(self._select)

    def _select(self) -> Job:
        while death := next((order.death for order in self._orders if self._listings[order.death]), 0):
            self._scanning = {
                origin: ports for origin, ports in self._orders.items() if origin.death == death
            }
            listing = self._listings[death]
            assert listing is not None
            for connection in listing.leading_to({origin.endpoint for origin in self._scanning}):
                if connection is None:
                    yield None
                    continue
                for port in (0, connection.endpoint_port):
                    origin = _Origin(death, connection.endpoint[:-4], port)
                    if origin in self._scanning and connection.client_port not in self._orders[origin]:
                        self._add(connection, origin)
            done = self._scanning
            self._scanning = {}
            self._orders = {key: ports for key, ports in self._orders.items() if done.get(key) != ports}

    def _sweep(self) -> Job:
        while self._unanswered:
            started = monotonic()
            endpoints = self._unanswered
            self._unanswered = set()
            yield from conntrack.delete_unanswered(endpoints)
            yield (monotonic() - started) * (1 / SWEEP_SHARE - 1)

    def _begin_batches(self) -> Job:
        while self._waiting:
            if len(self._under_way) >= MAX_UNDER_WAY:
                yield WAITS_S[0]
                continue
            version = next(iter(self._waiting)).version
            batch = [
                waiting for waiting in itertools.islice(self._waiting, BATCH) if waiting.version == version
            ]
            for connection in batch:
                self._under_way[connection] = self._waiting.pop(connection)
            self.jobs.start(self._reset(version, batch))
            yield None

    def _reset(self, version: int, batch: list[Connection]) -> Job:
        """Reset a batch of connections by probing their clients.

        Each conntrack entry is deleted once its client has sent a packet, or after the last attempt.
        """
        replies: dict[Connection, resetrules.Ends] = {}
        with suppress(OSError), closing(Netfilter()) as kernel:
            for connection in self._unstopped(batch):
                if connection is None:
                    yield None
                elif reply := conntrack.reply_if_open(kernel, connection):
                    replies[connection] = reply
                else:
                    del self._under_way[connection]
            with suppress(OSError):
                yield from self._attempt(kernel, version, replies)
            yield from self._finish(kernel, batch, were_reset=False)
        for connection in batch:
            self._under_way.pop(connection, None)

    def _attempt(self, kernel: Netfilter, version: int, replies: Mapping[Connection, resetrules.Ends]) -> Job:
        expires = -math.inf
        for attempt, wait_s in enumerate(WAITS_S):
            if not (left := [connection for connection in replies if connection in self._under_way]):
                return
            if monotonic() >= expires:
                self._prepare(version)
                expires = monotonic() + resetrules.TIMEOUT_S
                nftables.write(kernel, version, [_addition(left)], {})
            ends = (
                connection and (connection.client, connection.server, replies[connection])
                for connection in self._unstopped(left)
            )
            yield from keepalives.send_tracked(version, ends, attempt)
            yield wait_s
            answered = []
            for connection in self._unstopped(left):
                if connection is None:
                    yield None
                elif not nftables.has_element(kernel, version, resetrules.SET, connection.key):
                    # The rules delete a connection's set element when they reset the connection. So a missing element
                    # proves a reset, unless the element's timeout has passed.
                    answered += [connection] if monotonic() < expires else []
            yield from self._finish(kernel, answered, were_reset=True)

    def _finish(self, kernel: Netfilter, connections: list[Connection], *, were_reset: bool) -> Job:
        counts = Counter(filter(None, map(self._under_way.get, connections))).items()
        self._report(
            *(
                ConnectionsReset(*origin, *((count, 0) if were_reset else (0, count)))
                for origin, count in counts
            )
        )
        for connection in self._unstopped(connections):
            if connection is None:
                yield None
            else:
                del self._under_way[connection]
                conntrack.delete(kernel, connection)

    def _unstopped(self, connections: list[Connection]) -> Iterator[Connection | None]:
        """Yield the connections whose reset is still in progress, and None at times to let other jobs run."""
        for number, connection in enumerate(connections, 1):
            if not number % _A_STEP:
                yield None
            if connection in self._under_way:
                yield connection


def _addition(connections: Iterable[Connection]) -> Change:
    return Change(
        resetrules.SET, False, [], [(key, b"") for key in {connection.key for connection in connections}]
    )
