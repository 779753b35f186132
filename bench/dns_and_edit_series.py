"""Which cases of chaos/relay/dns.py and edits.py are played in which labs, and which promises they broke."""

from collections.abc import Mapping
from typing import Final

from bench.facts import UNPUBLISHED
from bench.series import Series, Suite
from chaos.family import Family
from chaos.relay import dns, edits
from chaos.relay.play import Result, broken_promises
from chaos.relay.site import Variant

CASES: Final = edits.CASES | dns.CASES
RECOVERY_S: Final = 1.0
"""In every run, the last failed query must start within this time of a loss of power."""

_ALL: Final = (
    Series(Variant(nodes=3), tuple(CASES)),
    Series(Variant(nodes=3, family=Family.IPV6, proxy_mode="iptables"), tuple(CASES)),
    Series(Variant(nodes=3, spread=True, proxy_mode="iptables"), tuple(CASES)),
    Series(Variant(nodes=3, spread=True, family=Family.IPV6), tuple(CASES)),
    # Here the former owner is a member only because the speakers remember it.
    Series(Variant(nodes=6), tuple(edits.CASES)),
    Series(Variant(nodes=2), ("dns-other-dies",)),
)
SERIES: Final[Mapping[str, Series]] = {str(one.variant): one for one in _ALL}


def broken(variant: Variant, result: Result) -> list[str]:
    """The promises that one run broke. With two nodes there is none, because the survivor has no neighbour."""
    found = broken_promises(CASES[result.case], result, recovery_s=RECOVERY_S) if variant.nodes > 2 else []
    return [f"{result.case}: {promise}" for promise in found]


SUITE: Final = Suite(UNPUBLISHED / "dns_and_edits", SERIES, broken, short={str(_ALL[0].variant): _ALL[0]})
