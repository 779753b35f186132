"""What one run of a case leaves."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum

import msgspec

from chaos.website.clients import THROUGH_TRAEFIK, TO_CLUSTER_IP, WITH_AFFINITY, Outage


class Time(StrEnum):
    """Seconds from the fault, unless the name says otherwise."""

    TRAEFIK = "requests through Traefik fail"
    CLUSTER_IP = "requests to a ClusterIP fail"
    AFFINITY = "requests with affinity fail"
    FIRST_SLICE = "first endpoint withdrawn"
    FIRST_MARK = "first mark"
    LAST_SLICE = "last endpoint withdrawn"
    LAST_MARK = "last mark"
    READY = "all ready after the link's return"
    ROLLOUT = "a rollout takes"


class Count(StrEnum):
    """Numbers of Pods, unless the name says otherwise."""

    MARKED = "marked"
    UNMARKED = "left without a mark"
    WRONGED = "wrongly marked or withdrawn"
    RESTARTED = "restarted or deleted"
    CROWDED = "rollouts that left a node without a reporter"
    CUT_SHORT = "runs that ended before the recovery"


def worst(outages: Mapping[str, Outage]) -> dict[Time, Outage]:
    """The longest outage of each kind of client."""
    return {
        Time.TRAEFIK: max((outages[name] for name in THROUGH_TRAEFIK), key=lambda one: one.seconds),
        Time.CLUSTER_IP: outages[TO_CLUSTER_IP],
        Time.AFFINITY: outages[WITH_AFFINITY],
    }


class Result(msgspec.Struct, frozen=True, omit_defaults=True):
    """`outages` are by client. A run that could not be measured has only an `error`."""

    times: dict[Time, float] = {}
    counts: dict[Count, int] = {}
    outages: dict[str, Outage] = {}
    error: str = ""

    def lines(self) -> list[str]:
        """For people."""
        clients = (
            f"{name}: {one.seconds:.2f} s, {one.failed} of {one.sent} failed {one.errors or ''}"
            for name, one in self.outages.items()
        )
        times = (f"{name}: {seconds:.2f} s" for name, seconds in self.times.items())
        counts = ", ".join(f"{count} {name}" for name, count in self.counts.items())
        return [line for line in (*clients, *times, counts, self.error) if line]
