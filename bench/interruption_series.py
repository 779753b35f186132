"""Which cases of chaos/relay/interruptions.py are played in which labs, and which promises they broke."""

import statistics
from collections.abc import Mapping
from typing import Final

from bench.facts import UNPUBLISHED
from bench.limits import MARGIN
from bench.series import Facts, Series, Suite, figures, single_run_s
from chaos.family import Family
from chaos.relay.interruptions import CASES, LONG_GRACE_S, PAUSES_S
from chaos.relay.play import Result, broken_promises
from chaos.relay.site import Variant

MAIN: Final = Variant(nodes=3)
RELEASE: Final = Variant(nodes=3, speakers="latest")
_UNPROMISED: Final = (RELEASE, Variant(nodes=2), Variant(nodes=3, announce="bgp"))
"""These variants have no limits, so their figures are only printed."""
_PAUSES: Final = tuple(f"pause-{seconds}" for seconds in PAUSES_S)
_DEATH: Final = ("power-cut",)
_WITHOUT_RELAY: Final = (*(f"no-relay-{pause}" for pause in _PAUSES), "no-relay-power-cut")
WAITED_S: Final = 5.0
"""How long requests may fail where the takeover waits, because there is no relay."""
_UNMARKED_S: Final = 5.0
"""How long they may fail after the owner's return, until the reporter's marks are gone."""

SHORT: Final[Mapping[str, Series]] = {
    "pauses": Series(MAIN, (*_PAUSES, *_DEATH)),
    "pauses-release": Series(RELEASE, (*_PAUSES, *_DEATH)),
    "switch": Series(MAIN, ("switch-restarts",)),
    "switch-no-carrier": Series(MAIN, ("switch-restarts-no-carrier",)),
    "modes": Series(MAIN, ("mode-changes", "slow-mode-changes")),
    "flood": Series(MAIN, ("syn-flood",)),
    "long-grace": Series(Variant(nodes=3, grace_s=LONG_GRACE_S), ("pause-20", f"power-cut-{LONG_GRACE_S}")),
}
SERIES: Final[Mapping[str, Series]] = {
    **SHORT,
    "pauses-spread": Series(
        Variant(nodes=3, spread=True, family=Family.IPV6, proxy_mode="iptables"), (*_PAUSES, *_DEATH)
    ),
    "no-relay": Series(Variant(nodes=3, relay="off", waits=True), _WITHOUT_RELAY),
    "no-relay-reporter": Series(Variant(nodes=3, relay="off", waits=True, reporter=True), _WITHOUT_RELAY),
    "six": Series(Variant(nodes=6), _DEATH),
    "six-spread": Series(Variant(nodes=6, spread=True), _DEATH),
    "two": Series(_UNPROMISED[1], _DEATH),
    "bgp": Series(_UNPROMISED[2], _DEATH),
}


def broken(variant: Variant, result: Result) -> list[str]:
    """The promises that one run broke."""
    if variant in _UNPROMISED:
        return []
    recovery_s = WAITED_S if variant.waits else single_run_s(variant)
    if variant.waits and variant.reporter and not result.power_lost:
        recovery_s = max(PAUSES_S) + _UNMARKED_S
    found = broken_promises(CASES[result.case], result, recovery_s=recovery_s)
    return [f"{result.case}: {promise}" for promise in found]


def _slower_than_the_release(found: Mapping[str, Facts]) -> list[str]:
    times = [
        [one.last_failure_s for case in _PAUSES for one in figures(found, [variant], case, "requests")]
        for variant in (MAIN, RELEASE)
    ]
    today, release = map(statistics.median, times) if all(times) else (0.0, 0.0)
    line = (
        f"pauses: requests failed for {today:.2f} s at the median, and for {release:.2f} s with the release"
    )
    return [line] * (today > MARGIN * release)


SUITE: Final = Suite(UNPUBLISHED / "interruptions", SERIES, broken, _slower_than_the_release, SHORT)
