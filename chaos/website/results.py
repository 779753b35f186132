"""What one run of a case leaves."""

from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import Final

import msgspec

from chaos.website.clients import THROUGH_TRAEFIK, TO_CLUSTER_IP, WITH_AFFINITY, Outage

_HANG_S: Final = 15.0
"""No busy machine explains a longer wait, so it counts in each run, and not only in the median."""


class Time(StrEnum):
    """Seconds from the fault, unless the name says otherwise."""

    TRAEFIK = "requests through Traefik fail"
    CLUSTER_IP = "requests to a ClusterIP fail"
    AFFINITY = "requests with affinity fail"
    SITES = "the nine plain sites fail"
    LONGEST_WAIT = "a patient client's longest wait"
    FORECAST = "the forecast allows the plain sites"
    BEYOND_FORECAST = "a plain site exceeds its forecast by"
    TWO_TIERS = "the site of two tiers fails"
    FRESH_PORTS = "a client with fresh ports fails"
    REUSED_PORTS = "a client with 100 ports fails longer by"
    GRPC = "a gRPC call hangs"
    POOLED = "a pooled connection hangs"
    WEBSOCKET = "a silent WebSocket hangs"
    SILENT = "a silent client of a living owner hangs"
    OWNERS_BUSY = "busy clients of the dead owner hang"
    OWNERS_IDLE = "idle clients of the dead owner hang"
    COOKIE_SESSIONS = "all sessions with a cookie have an answer"
    AFFINITY_SESSIONS = "all sessions with affinity have an answer"
    FIRST_SLICE = "first endpoint withdrawn"
    FIRST_MARK = "first mark"
    LAST_SLICE = "last endpoint withdrawn"
    LAST_MARK = "last mark"
    READY = "all ready after the link's return"
    SERVED = "its Pod answers after the link's return"
    ROLLOUT = "a rollout takes"


class Count(StrEnum):
    """Numbers of Pods, unless the name says otherwise."""

    MARKED = "marked"
    UNMARKED = "left without a mark"
    WRONGED = "wrongly marked or withdrawn"
    UNMARKED_EARLY = "marks removed while the node was dead"
    ERRORS = "errors of a patient client"
    HUNG = "patient clients that waited for over 15 s"
    MOVED = "sticky sessions that changed their Pod"
    RESTARTED = "restarted or deleted"
    CROWDED = "rollouts that left a node without a reporter"
    IDLE = "idle connections"
    OPEN = "open connections"
    BROKEN = "broken connections"
    RESET_PODS = "broken to the node's Pods of a Deployment"
    RESET_API = "broken to its API server"
    RESET_OTHERS = "other connections broken"
    LEFT_OPEN = "connections to its marked Pods or API server left open"
    COUNTED = "resets in the speakers' metric"
    UNRECORDED = "deaths whose resets are missing in the metric or the timeline"
    OWN_RESETS = "resets by the node's own speaker"
    CUT_SHORT = "runs that ended before the recovery"


def worst(outages: Mapping[str, Outage]) -> dict[Time, Outage]:
    """The longest outage of each kind of client."""
    return {
        Time.TRAEFIK: max((outages[name] for name in THROUGH_TRAEFIK), key=lambda one: one.seconds),
        Time.CLUSTER_IP: outages[TO_CLUSTER_IP],
        Time.AFFINITY: outages[WITH_AFFINITY],
    }


def patient(outages: Iterable[Outage]) -> Result:
    """What these patient clients got together."""
    found = list(outages)
    waits = [one.longest_wait_s or 0.0 for one in found]
    return Result(
        {Time.LONGEST_WAIT: max(waits)},
        {
            Count.ERRORS: sum(one.patient_failed for one in found),
            Count.HUNG: sum(wait_s > _HANG_S for wait_s in waits),
        },
    )


class Result(msgspec.Struct, frozen=True, omit_defaults=True):
    """`outages` are by client. A run that could not be measured has only an `error`."""

    times: dict[Time, float] = {}
    counts: dict[Count, int] = {}
    outages: dict[str, Outage] = {}
    error: str = ""
    note: str = ""
    """What the node had when it died, or what its pause has broken."""

    def lines(self) -> list[str]:
        """For people."""
        clients = (
            f"{name}: {one.seconds:.2f} s, {one.failed} of {one.sent} failed {one.errors or ''}"
            for name, one in self.outages.items()
        )
        times = (f"{name}: {seconds:.2f} s" for name, seconds in self.times.items())
        counts = ", ".join(f"{count} {name}" for name, count in self.counts.items())
        return [line for line in (self.note, *clients, *times, counts, self.error) if line]
