"""Refreshes this node's entries in its neighbours' client lists, and measures how full its own lists are.

A client list is an nftables set that records other nodes' TCP connections, so that they can be reset if their node
dies.

Limit: the refresh takes a client for a Pod of this node, and skips it, if the client is in the subnet of an
interface that has no relay group. Such a client gets no reset after its first 25 idle minutes. That happens
only if policy routing sends its replies elsewhere.
"""

import math
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import closing, suppress
from time import monotonic
from typing import Final

from announcer.layer2.process.kernelroutes import KernelRoutes
from announcer.relay.kernel import conntrack, nftables
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.messages import ClientListUsage, ListUsage
from announcer.relay.resetting import keepalives
from announcer.relay.resetting.jobs import Job, Jobs
from announcer.relay.ruleset import clientrules, resetrules
from announcer.relay.ruleset.unknown import TAGS
from announcer.relay.table import Table

FIRST_REFRESH_S: Final = 60.0
"""The delay from enabling the recording of TCP clients until this node first reports all its open connections.

Neighbours record them, to reset them if this node dies. Until that report, connections from before a start or an
upgrade might be recorded nowhere.
"""
MEASURE_S: Final = 10.0
MEASURE_SHARE: Final = 0.01
"""The largest fraction of time spent counting recorded TCP connections. Large sets are counted less often."""
_A_STEP: Final = 2000


class ListKeeper:
    """Schedules the refresh and the measurement of client lists, the nftables sets of other nodes' connections.

    Call `check` every few seconds.
    """

    def __init__(
        self, tables: Mapping[int, Table], report: Callable[[ClientListUsage], None], jobs: Jobs
    ) -> None:
        self._tables = tables
        self._report = report
        self._jobs = jobs
        self._refresh_at = math.inf
        """When to report this node's open connections to its neighbours again. Infinite while reporting is off."""
        self._measure_at = -math.inf
        self._reported = ClientListUsage()
        self._refused: dict[tuple[int, int], tuple[int, int, float]] = {}
        """The overflow state of each client list, by IP version and list number.

        Each value has the last overflow counter, the list's capacity, and the time until which the list counts as
        full.
        """

    def check(self, now: float, *, measure: bool) -> None:
        """Start the jobs that are due.

        One job reports this node's open connections to its neighbours again. With `measure`, another counts the
        connections that this node has recorded for other nodes.
        """
        tables = {
            version: table for version, table in self._tables.items() if table.works and table.client_lists
        }
        if not tables:
            self._refresh_at = math.inf
        elif self._refresh_at == math.inf:
            self._refresh_at = now + min(FIRST_REFRESH_S, clientrules.REFRESH_S)
        elif now >= self._refresh_at:
            self._refresh_at = now + clientrules.REFRESH_S
            for version, table in tables.items():
                self._jobs.start(keepalives.send_packets(version, _refreshes(version, table)))
        if measure and now >= self._measure_at and (tables or self._reported.lists):
            self._measure_at = math.inf
            self._jobs.start(self._measure(tables))

    def _measure(self, tables: Mapping[int, Table]) -> Job:
        started = monotonic()
        lists = []
        with suppress(OSError), closing(Netfilter()) as kernel:
            for version, table in tables.items():
                counters = table.update_counters()
                for number in sorted(table.client_lists):
                    name = clientrules.name(number)
                    clients = yield from _count(kernel, version, name)
                    overflowed = self._track_overflow((version, number), counters[name], table.list_size)
                    full = overflowed or clients >= table.list_size
                    lists.append(ListUsage(version, number, clients, table.list_size, full))
            if (usage := ClientListUsage(tuple(lists))) != self._reported:
                self._reported = usage
                self._report(usage)
        self._measure_at = started + max(MEASURE_S, (monotonic() - started) / MEASURE_SHARE)

    def _track_overflow(self, key: tuple[int, int], counter: int, size: int) -> bool:
        """Record a set's overflow count. Return whether it rose so recently that an open connection may be missing.

        `key` is the IP version and the set's number, `counter` its overflow count, and `size` its capacity. An
        overflow is remembered for a little over REFRESH_S, within which each open connection is reported again.
        """
        before, its_size, until = self._refused.get(key, (0, size, -math.inf))
        if size > its_size:
            until = -math.inf
        elif counter > before:
            until = monotonic() + 1.1 * clientrules.REFRESH_S
        self._refused[key] = counter, size, until
        return monotonic() < until


def _refreshes(version: int, table: Table) -> Iterator[tuple[bytes, list[bytes]] | None]:
    """For each open connection, yield the neighbour that records it and the packet that renews that record.

    Clients on this node or in its Pods are skipped, because they die with the node. None is yielded at times to let
    other jobs run.
    """
    next_hops = table.entries.next_hops()
    outside = {None, *table.entries.interfaces}
    with closing(KernelRoutes()) as routes:
        for ends in conntrack.waiting_clients(version, next_hops):
            if ends is None:
                yield None
            elif routes.attached_to(ends[0][:-4]) in outside:
                yield next_hops[ends[1][:-4]], [resetrules.refresh(*ends, table.tag - TAGS.start)]


def _count(kernel: Netfilter, version: int, name: str) -> Generator[None, None, int]:
    count = 0
    for count, _ in enumerate(nftables.undecoded_elements(kernel, version, name), 1):
        if not count % _A_STEP:
            yield None
    return count
