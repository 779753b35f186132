"""Which cases of chaos/relay/spread.py are played in which labs, and which promises they broke."""

from collections.abc import Mapping
from typing import Final

from bench.facts import UNPUBLISHED
from bench.series import Series, Suite
from chaos.family import Family
from chaos.relay.play import Result, broken_promises
from chaos.relay.site import Variant
from chaos.relay.spread import CASES, cases_for

RECOVERY_S: Final = {"layer2": 0.7, "next-hops": 0.8}
"""In every run, the last failed request must start within this time of a loss of power."""
PROBING_S: Final = 0.2
"""The allowance for more than four nodes, where the new owner may not have watched the dead one's heartbeats.

It then starts its five probes only at the ring's verdict. They take 0.1 s, and up to twice that while all speakers
share two cores.
"""


def _spread(**settings) -> Series:
    variant = Variant(spread=True, **settings)
    # The links are compared on four nodes.
    return Series(variant, [case for case in cases_for(variant) if variant.nodes == 4 or "links" not in case])


_SIX: Final = _spread(family=Family.IPV6, proxy_mode="iptables", nodes=6)
_BASELINE: Final = Series(Variant(), ("spread-shares", "spread-owner-dies"))
_BGP_BASELINE: Final = Series(Variant(announce="next-hops"), ("spread-bgp-shares", "spread-holder-dies"))


def _by_name(*series: Series) -> dict[str, Series]:
    return {str(one.variant): one for one in series}


SERIES: Final[Mapping[str, Series]] = _by_name(
    _spread(),
    _SIX,
    _BASELINE,
    _spread(announce="next-hops"),
    _spread(announce="next-hops", family=Family.IPV6, proxy_mode="iptables"),
    _BGP_BASELINE,
)
"""A variant without the annotation is a baseline."""
SHORT: Final[Mapping[str, Series]] = _by_name(
    _spread(), _SIX._replace(cases=_BASELINE.cases), _BASELINE, _spread(announce="next-hops"), _BGP_BASELINE
)


def broken(variant: Variant, result: Result) -> list[str]:
    """The promises that one run broke. A baseline must break some, or the case would prove nothing."""
    recovery_s = RECOVERY_S[variant.announce] + PROBING_S * (variant.nodes > 4)
    found = broken_promises(CASES[result.case], result, recovery_s=recovery_s)
    if not variant.spread:
        found = [] if found else ["the case passes without the annotation"]
    return [f"{result.case}: {promise}" for promise in found]


SUITE: Final = Suite(UNPUBLISHED / "spread", SERIES, broken, short=SHORT)
