"""Renews this node's connections in its neighbours' client lists, and measures the lists that this node keeps."""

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
"""After the rules have got their lists. Connections from before a start or an upgrade may be in no list until then."""
MEASURE_S: Final = 10.0
MEASURE_SHARE: Final = 0.01
"""Long lists are counted less often, so that counting takes at most this share of the time."""
_A_STEP: Final = 2000


class ListKeeper:
    """Call `check` every few seconds."""

    def __init__(
        self, tables: Mapping[int, Table], report: Callable[[ClientListUsage], None], jobs: Jobs
    ) -> None:
        self._tables = tables
        self._report = report
        self._jobs = jobs
        self._refresh_at = math.inf
        """Infinite without lists."""
        self._measure_at = -math.inf
        self._reported = ClientListUsage()
        self._refused: dict[tuple[int, int], tuple[int, int, float]] = {}
        """By IP version and list: its counter, its size, and until when a connection that it has refused may be missing."""

    def check(self, now: float, *, measure: bool) -> None:
        """Start the work that is due."""
        tables = {version: each for version, each in self._tables.items() if each.works and each.client_lists}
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
        started, lists = monotonic(), []
        with suppress(OSError), closing(Netfilter()) as kernel:
            for version, table in tables.items():
                counters = table.counters()
                for number in sorted(table.client_lists):
                    name = clientrules.name(number)
                    clients = yield from _count(kernel, version, name)
                    full = (
                        self._has_refused((version, number), counters[name], table.list_size)
                        or clients >= table.list_size
                    )
                    lists.append(ListUsage(version, number, clients, table.list_size, full))
            if (usage := ClientListUsage(tuple(lists))) != self._reported:
                self._reported = usage
                self._report(usage)
        self._measure_at = started + max(MEASURE_S, (monotonic() - started) / MEASURE_SHARE)

    def _has_refused(self, key: tuple[int, int], counter: int, size: int) -> bool:
        """A refused connection that is still open is listed, or refused again, at its node's next refresh."""
        before, its_size, until = self._refused.get(key, (0, size, -math.inf))
        if size > its_size:
            until = -math.inf
        elif counter > before:
            until = monotonic() + 1.1 * clientrules.REFRESH_S
        self._refused[key] = counter, size, until
        return monotonic() < until


def _refreshes(version: int, table: Table) -> Iterator[tuple[bytes, list[bytes]] | None]:
    """Each open connection's next hop and note, and None for each pause. This node and its Pods die with it, so they need none."""
    next_hops, outside = table.entries.next_hops(), {None, *table.entries.interfaces}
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
