"""Which cases of chaos/relay/nodes.py are played under real kubelets, and which promises they broke."""

from collections.abc import Mapping
from typing import Final

from bench.facts import UNPUBLISHED
from bench.series import SINGLE_RUN_S, Facts, Series, Suite, slow_recoveries, to_repeat
from chaos.relay.nodes import CASES, CORDON_CASES, HEALTHY
from chaos.relay.play import Result, broken_promises
from chaos.relay.site import Variant

_CORDONS: Final = tuple(case.name for case in CORDON_CASES)
_OTHERS: Final = tuple(name for name in CASES if name not in (*_CORDONS, HEALTHY.name))
"""The healthy case gives no figure, so only MAIN plays it."""
SERIES: Final[Mapping[str, Series]] = {
    "first": Series(Variant(nodes=3, helm="helm4", proxy_mode="iptables"), _OTHERS),
    "second": Series(
        Variant(nodes=3, helm="helm3"),
        ("other-dies", "owner-dies", "node-returns", "helm-upgrade", "helm-rollback"),
    ),
    "drain": Series(Variant(nodes=3, helm="helm4", proxy_mode="iptables"), _CORDONS),
}
_LEFT_OUT: Final = (
    "restart",
    "other-dies",
    "upgrade-leader-down",
    "upgrade-standby-down",
    *set(_CORDONS) - {"cordon-flag", "all-cordoned"},
)
MAIN: Final = Series(SERIES["first"].variant, [case for case in CASES if case not in _LEFT_OUT])
"""What CI plays. Each case that it leaves out is much like another, or takes a minute."""


def broken(_: Variant, result: Result) -> list[str]:
    """The promises that one run broke."""
    found = broken_promises(CASES[result.case], result, recovery_s=SINGLE_RUN_S)
    return [f"{result.case}: {promise}" for promise in found]


def _broken_across_runs(found: Mapping[str, Facts]) -> list[str]:
    return slow_recoveries(MAIN.variant, (result for facts in found.values() for result in facts.results))


SUITE: Final = Suite(UNPUBLISHED / "nodes", SERIES, broken, _broken_across_runs, to_repeat=to_repeat)
