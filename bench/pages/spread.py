"""docs/figures/spread.md: shares, broken connections and throughput of spread Services, beside those without the annotation."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from statistics import median
from typing import Final

from bench import spread_series
from bench.facts import ROOT
from bench.pages.marks import filled, table
from bench.pages.services import Found, fates, record
from chaos.relay.play import Figures, Result
from chaos.relay.site import LOCAL, Variant
from chaos.relay.spread import CASES
from chaos.relay.surveys import Affinity, PacketCost, Shares, Throughput

PAGE: Final = ROOT / "docs" / "figures" / "spread.md"

Cells = Callable[[Sequence[Result]], Mapping[str, str]]
"""Makes one lab's column: a cell for each row's heading."""


def _label(variant: Variant) -> str:
    words = f"{variant.family.replace('ip', 'IP')}, {variant.proxy_mode}, {variant.nodes} nodes"
    return words if variant.spread else "without the annotation"


def _table(found: Found, announce: str, corner: str, cells: Cells) -> list[str]:
    """A column for each lab that has something to say."""
    columns = {
        _label(variant): column
        for name, (variant, _) in spread_series.SERIES.items()
        if variant.announce == announce and name in found and (column := cells(found[name].results))
    }
    headings = dict.fromkeys(heading for column in columns.values() for heading in column)
    rows = ([heading, *(column.get(heading, "-") for column in columns.values())] for heading in headings)
    return [*table([corner, *columns], rows), ""]


def _grouped(pairs: Iterable[tuple[str, object]], cell: Callable[[list], str]) -> dict[str, str]:
    """One cell for all runs that have the same heading."""
    groups = defaultdict(list)
    for heading, value in pairs:
        groups[heading].append(value)
    return {heading: cell(values) for heading, values in groups.items()}


def _surveys(results: Iterable[Result], kind: type) -> Iterator:
    return (one for result in results for one in result.surveys if isinstance(one, kind))


def _broken(seen: Sequence[Figures]) -> str:
    kept = [one for one in seen if one.mode != "requests"]
    return f"{sum(one.needless for one in kept)} of {sum(one.total - one.doomed for one in kept)}"


def shares(results: Sequence[Result]) -> dict[str, str]:
    """The censuses of a cluster at rest."""

    def counts(seen: Sequence[Shares]) -> str:
        worst = max(seen, key=lambda one: one.deviation)
        numbers = [worst.counts.get(name, 0) for name in worst.expected]
        return f"{min(numbers)} to {max(numbers)} ({worst.deviation:.0%})"

    def affine(seen: Sequence[Affinity]) -> str:
        return f"{sum(one.split for one in seen)} of {sum(one.clients for one in seen)}"

    censuses = list(_surveys((result for result in results if not result.figures), Shares))
    local = [one for one in censuses if one.service == LOCAL]
    return {
        **_grouped(
            (
                (f"{sum(one.expected.values()):.0f} {one.what}, {one.service.title()}", one)
                for one in censuses
            ),
            counts,
        ),
        "failed": str(sum(one.failed for one in censuses)),
        "Local: the Pod did not see the client's address": str(sum(one.masqueraded for one in local)),
        **_grouped(
            (
                ("ClientIP affinity: clients that reached several Pods", one)
                for one in _surveys(results, Affinity)
            ),
            affine,
        ),
    }


def deaths(results: Sequence[Result]) -> dict[str, str]:
    """For each run the time of the last failed request, and the sums of the connections."""

    def cell(seen: Sequence[Figures]) -> str:
        times = ", ".join(f"{one.last_failure_s:.2f} s" for one in seen if one.mode == "requests")
        kept = [one for one in seen if one.mode == "connections"]
        return f"{times}; {fates(kept)}; {_broken(seen)}"

    pairs = (
        (f"{CASES[result.case].summary}, {one.service.title()}", one)
        for result in results
        if result.power_lost
        for one in result.figures
    )
    return _grouped(pairs, cell)


def changes(results: Sequence[Result]) -> dict[str, str]:
    """Failed requests and broken connections where no node is lost."""

    def cell(seen: Sequence[Figures]) -> str:
        requests = [one for one in seen if one.mode == "requests"]
        return (
            f"{sum(one.failed for one in requests)} of {sum(one.total for one in requests)}; {_broken(seen)}"
        )

    pairs = (
        (CASES[result.case].summary, one)
        for result in results
        if not result.power_lost
        for one in result.figures
    )
    return _grouped(pairs, cell)


def links(results: Sequence[Result]) -> dict[str, str]:
    """The medians of throughput and of the cost of a packet."""

    def which(one: Throughput | PacketCost) -> str:
        return "spread" if one.spread else "without the annotation"

    def rate(seen: Sequence[Throughput]) -> str:
        return (
            f"{median(one.mbit_s for one in seen):.0f} Mbit/s, {median(one.links for one in seen):.1f} links"
        )

    rates = sorted(_surveys(results, Throughput), key=lambda one: one.service != LOCAL)
    costs = list(_surveys(results, PacketCost))
    handed_on = [one for one in costs if one.handed_on_us is not None]
    times = [
        *((f"a packet to the owner's Pod, {which(one)}", one.own_us) for one in costs),
        *(("a packet to another node's Pod", one.handed_on_us) for one in handed_on),
        *(("the owner's cost of handing it on", one.handed_on_us - one.own_us) for one in handed_on),
    ]
    return {
        **_grouped(((f"downloads, {one.service.title()}, {which(one)}", one) for one in rates), rate),
        **_grouped(times, lambda seen: f"{median(seen):.1f} µs"),
    }


def measured(found: Found) -> list[str]:
    """All tables, where they come from, and what was not kept."""
    return [
        "**Shares.** The fewest and the most that a Pod got under Local, or a node under Cluster. In brackets is the largest "
        "difference from an equal share.",
        "",
        *_table(found, "layer2", "layer 2", shares),
        *_table(found, "next-hops", "BGP", shares),
        "**A node loses power.** The time to the start of the last failed request; broken connections; broken ones among "
        "those that did not depend on that node.",
        "",
        *_table(found, "layer2", "layer 2", deaths),
        *_table(found, "next-hops", "BGP", deaths),
        "**No node is lost.** Failed requests; broken connections, of those whose Pod still runs. Both policies are added up.",
        "",
        *_table(found, "layer2", "layer 2", changes),
        "**Throughput and CPU time.**",
        "",
        *_table(found, "layer2", "layer 2", links),
        *record(spread_series.SUITE, found),
    ]


def rendered(page: str) -> str:
    """The page with what was measured."""
    return filled(page, {"bench.spread": lambda: measured(spread_series.SUITE.measured())})


def write() -> None:
    """Put the tables into the documentation."""
    PAGE.write_text(rendered(PAGE.read_text()))
