"""docs/figures/cost.md: what the relay adds to traffic, and what Services add to an idle speaker."""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from bench import relay, speaker_rest
from bench.facts import ROOT
from bench.limits import exceeded
from bench.pages import marks
from bench.pages.marks import table, typical
from bench.relay_traffic import CONTROL, DEFAULT, NO_LISTS, SPREAD

PAGE: Final = ROOT / "docs" / "figures" / "cost.md"
_SIDES: Final = {DEFAULT: "Default", NO_LISTS: "Without client lists", SPREAD: "Spread", CONTROL: "Control"}


def traffic(found: Mapping[str, Any]) -> list[str]:
    """The percent of CPU time that the relay adds to a request."""
    facts = msgspec.convert(found, relay.Facts)
    rows = [
        [
            one.case,
            str(one.rounds),
            f"{one.off_us:.0f}",
            *(f"{one.added[side].median:+.1f} ({one.added[side].high:+.0f})" for side in _SIDES),
        ]
        for one in facts.traffic
    ]
    setup = (
        f"the reporter {'on' if facts.reporter else 'off'}",
        f"kube-proxy {facts.kube_proxy} in {facts.proxy_mode} mode",
    )
    return [
        *table(
            ["Traffic", "Rounds", "Without the relay, µs", *(f"{name}, %" for name in _SIDES.values())], rows
        ),
        *marks.origin_of("relay", found, *setup),
        *marks.failures(exceeded(facts.limits())),
    ]


def at_rest(found: Mapping[str, Any]) -> list[str]:
    """What each speaker needs beyond one of the smallest cluster."""
    facts = msgspec.convert(found, speaker_rest.Facts)
    smallest, *larger = facts.rows

    def added(row: speaker_rest.Row, figure: str, scale: int, form: str) -> str:
        # One speaker of a ring always needs more CPU time than the others, so speakers are paired by rank.
        few, many = (sorted(each.with_relay.by_node(figure)) for each in (smallest, row))
        return typical((scale * (more - base) for base, more in zip(few, many, strict=True)), form)

    rows = [
        [row.name, str(facts.nodes), added(row, "anon_mb", 1, "+.1f"), added(row, "core", 100, "+.2f")]
        for row in larger
    ]
    return [
        *table(["Services", "Speakers", "Anonymous memory, MB", "CPU, % of a core"], rows),
        *marks.origin_of("speaker_rest", found),
        *marks.failures(exceeded(limit for row in facts.rows for limit in row.limits)),
    ]


TABLES: Final = {
    "relay": lambda: traffic(marks.recorded("relay")),
    "speaker_rest": lambda: at_rest(marks.recorded("speaker_rest")),
}
