"""The classes of outages, and the risks from which a forecast is made.

docs/reference/forecast.md explains each cause.
"""

import math
from collections.abc import Set as AbstractSet
from enum import StrEnum
from typing import Final, NamedTuple

import msgspec


class Outage(StrEnum):
    """For how long requests can fail after a death, in rising order.

    UNKNOWN ranks above every limit, so that missing data never gives a good result.
    """

    NONE = "none"
    TWO_S = "2s"
    TEN_S = "10s"
    THIRTY_S = "30s"
    NINETY_S = "90s"
    SEVEN_MIN = "7m"
    FIFTEEN_MIN = "15m"
    UNKNOWN = "unknown"
    UNTIL_REPAIR = "untilRepair"


RANK: Final = {outage: rank for rank, outage in enumerate(Outage)}
LIMITS_S: Final = {
    Outage.NONE: 0,
    Outage.TWO_S: 2,
    Outage.TEN_S: 10,
    Outage.THIRTY_S: 30,
    Outage.NINETY_S: 90,
    Outage.SEVEN_MIN: 420,
    Outage.FIFTEEN_MIN: 900,
    Outage.UNTIL_REPAIR: math.inf,
}
DOWN_S: Final = 10
"""A site or Service counts as down if its outage can last longer than this."""
NOT_FOLLOWED: Final = "notFollowed"
"""The cause code for a site whose route the forecast cannot follow, for example through a plugin of Traefik."""


def within(seconds: float) -> Outage:
    """Return the shortest class of outage whose limit is at least `seconds`."""
    return next(outage for outage, limit in LIMITS_S.items() if seconds <= limit)


class Step(msgspec.Struct, frozen=True):
    """A change that the forecast suggests to shorten an outage."""

    id: str
    """The kind of step: `replicas`, `toleration`, `spread`, `reporter`, `repairReporter`, `optIn`, `holdTime`, `bfd`,
    `localPolicy` or `apiServers`.
    """
    text: str
    """What to do, and on which condition."""
    command: str = ""
    """A line for a shell that does it, or empty."""
    workload: str = ""
    """The workload that it changes, if any."""
    nodes: tuple[str, ...] = ()
    """Where the forecast assumes that workload's Pods afterwards."""
    gain: int = 0
    """By how much this step alone lowers the sum of all nodes' counts, with vipring."""
    worse_today: bool = False
    """Whether that sum rises with the load balancer that runs now."""
    service: str = ""
    """The Service that it gives policy Local, if any."""


class Risk(NamedTuple):
    """What the death of any one of `nodes` does to a request. `cause` is a code, and `because` its sentence."""

    outage: Outage
    nodes: AbstractSet[str]
    cause: str
    because: str
    step: Step | None = None
    at_least: Outage = Outage.NONE
    """If `outage` is unknown, the shortest class that it can have."""
    through: str = ""
    """The Service of the ingress controller or login service through which this risk affects a site, if any."""
    volume: bool = False
    """Whether a volume keeps the only Pod on its node."""
    alternatives: tuple[Step, ...] = ()
    """Other steps against the same risk."""

    @property
    def steps(self) -> tuple[Step, ...]:
        """All steps against this risk."""
        return (self.step, *self.alternatives) if self.step else self.alternatives

    @property
    def is_down(self) -> bool:
        """Whether the outage counts, because it can last longer than DOWN_S."""
        return LIMITS_S[self.known] > DOWN_S

    @property
    def known(self) -> Outage:
        """The class of the outage, or its lower bound if the class is unknown."""
        return self.at_least if self.outage is Outage.UNKNOWN else self.outage


def unknown(nodes: AbstractSet[str], because: str, at_least: Outage = Outage.NONE) -> Risk:
    """Return a risk whose outage has an unknown length, for the reason `because`."""
    return Risk(Outage.UNKNOWN, nodes, "unknown", because, at_least=at_least)


def undetected(nodes: AbstractSet[str]) -> Risk:
    """Return the risk for an outage that lasts until the speakers detect the death, if that time is unknown."""
    return unknown(nodes, "memberlist is off, or uses its timers for a WAN")
