"""docs/figures/relay.md: failed requests and broken connections, beside those with `--relay=off`."""

import statistics
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from bench import dns_and_edit_series, interruption_series, series
from bench.facts import ROOT
from bench.pages.marks import busy, filled, short, table
from bench.series import FIREWALL, LARGE, MAIN, OFF, PAIRWISE, SECOND_NETWORKS, Facts
from chaos import released
from chaos.relay import dns, edits, interruptions
from chaos.relay.cases import CASES, Case
from chaos.relay.play import Figures, Result
from chaos.relay.site import CLOSED, LOCAL, Variant

PAGE: Final = ROOT / "docs" / "figures" / "relay.md"
_DEATHS: Final = ("owner-dies", "other-dies")
_ANNOUNCED: Final = {"layer2": "layer 2", "bgp": "BGP with BFD", "next-hops": "BGP with floating next hops"}
_NEW: Final = ("requests", "flows")
_OPEN: Final = ("connections", "download", "upload")

Found = Mapping[str, Facts]


def _label(variant: Variant) -> str:
    return f"{_ANNOUNCED[variant.announce]}, {variant.family.replace('ip', 'IP')}, {variant.proxy_mode}"


def _seconds(times: list[float]) -> str:
    if not times:
        return "-"
    shown = (statistics.median(times), max(times)) if len(times) > 1 else times
    return ", ".join(f"{one:.0f} s" if one > 10 else f"{one:.2f} s" for one in shown)


def fates(seen: Sequence[Figures]) -> str:
    """How many failed, and for connections how."""
    failed = sum(one.failed for one in seen)
    words = f"{failed} of {sum(one.total for one in seen)}"
    if not failed or any(one.failed and one.hung is None for one in seen):
        return words
    hung = sum(one.hung or 0 for one in seen)
    return f"{words} ({failed - hung} reset, {hung} hung)"


def _total(found: Found, variants: Iterable[Variant], case: str, *kinds: Sequence[str]) -> str:
    """The failures of each kind of client, in all runs and with both policies."""
    cells = []
    for modes in kinds:
        seen = [one for mode in modes for one in series.figures(found, variants, case, mode)]
        seen = [one for one in seen if one.service != CLOSED]
        cells.append(fates(seen) if seen else "-")
    return "; ".join(cells) if set(cells) != {"-"} else "-"


def _cases(found: Found, *, power_lost: bool) -> list[str]:
    played = {one.case for facts in found.values() for one in facts.results if one.power_lost == power_lost}
    return [case for case in CASES if case in played and not CASES[case].shuts_out]


def deaths(found: Found) -> list[str]:
    """When the last request failed after a node lost power, and how many connections broke that did not depend on it."""
    variants = (MAIN, OFF, *PAIRWISE)
    rows = []
    for case in _cases(found, power_lost=True):
        mode = CASES[case].clients[-1][0]
        times = [
            series.last_failures(found, each, case, mode if mode == "flows" else "requests")
            for each in variants
        ]
        rows.append([CASES[case].summary, *map(_seconds, times)])
    needless = []
    for variant in variants:
        seen = [
            one
            for case in _cases(found, power_lost=True)
            for one in series.figures(found, [variant], case, "connections")
        ]
        needless.append(
            f"{sum(one.needless for one in seen)} of {sum(one.total - one.doomed for one in seen)}"
        )
    rows.append(["broken connections that did not depend on the dead node", *needless])
    head = ["case", f"{_label(MAIN)}: median, maximum", "the same with `--relay=off`", *map(_label, PAIRWISE)]
    return table(head, rows)


def _counts(found: Found, *kinds: Sequence[str], power_lost: bool) -> list[str]:
    head = ["case", _label(MAIN), "the same with `--relay=off`", "other variants"]
    rows = [
        [CASES[case].summary, *(_total(found, each, case, *kinds) for each in ([MAIN], [OFF], PAIRWISE))]
        for case in _cases(found, power_lost=power_lost)
    ]
    return table(head, (row for row in rows if set(row[1:]) != {"-"}))


def losses(found: Found) -> list[str]:
    """What became of the open connections after a node lost power."""
    return _counts(found, _OPEN, power_lost=True)


def moves(found: Found) -> list[str]:
    """The counts of every case in which no node lost power."""
    return _counts(found, _NEW, _OPEN, power_lost=False)


def second_networks(found: Found) -> list[str]:
    """The main cases with clients on a network where no Node lists an address."""

    def cell(variant: Variant, case: str) -> str:
        if case in _DEATHS:
            return _seconds(series.last_failures(found, variant, case))
        return _total(found, [variant], case, _NEW, _OPEN)

    cases = dict.fromkeys(series.SERIES[str(SECOND_NETWORKS[0])].cases)
    rows = [[CASES[case].summary, *(cell(each, case) for each in SECOND_NETWORKS)] for case in cases]
    return table(["case", "the nodes have other addresses there", "they have none"], rows)


def firewall(found: Found) -> list[str]:
    """The main cases behind a stateful firewall."""
    rows = [
        [
            f"behind it, {CASES[case].summary}",
            _seconds(series.last_failures(found, FIREWALL, case) if case in _DEATHS else []),
            *(_total(found, [FIREWALL], case, kind) for kind in (_NEW, _OPEN)),
        ]
        for case in series.SERIES[str(FIREWALL)].cases
        if series.figures(found, [FIREWALL], case, "requests")
    ]
    return table(["case", "last failed request", "failed requests", "broken connections"], rows)


def large_cluster(found: Found) -> list[str]:
    """Each run in the largest cluster."""
    rows = [
        [
            CASES[result.case].summary,
            f"{result.seconds:.0f} s",
            _seconds([] if result.recovery_s is None else [result.recovery_s]),
            *(
                fates([one for one in result.figures if one.mode == mode and one.service != CLOSED])
                for mode in ("requests", "connections")
            ),
        ]
        for facts in found.values()
        for result in facts.results
        if result.variant == str(LARGE)
    ]
    return table(["case", "duration", "last failed request", "failed requests", "broken connections"], rows)


def _commits(some: Iterable[Facts]) -> str:
    return ", ".join(sorted({short(commit) for facts in some for commit in facts.commit.split()}))


def origin(found: Found) -> str:
    """What was measured, and how busy the machine was."""
    loads = [result.load for facts in found.values() for result in facts.results] or [0.0]
    versions = ", ".join(sorted({facts.kubernetes for facts in found.values()}))
    return f"Commit {_commits(found.values())}. Kubernetes {versions}. {busy(loads)}"


def record(suite: series.Suite, found: Found) -> list[str]:
    """Which series was played on which commit, which runs were played again, and what was not kept."""
    rows = []
    for name, (_, cases) in suite.series.items():
        if (facts := found.get(name)) and facts.results:
            played = f"{len(cases) - len(suite.missing(name, facts))} of {len(cases)}"
            load = statistics.median(one.load for one in facts.results)
            rows.append([name, played, str(len(facts.results)), _commits([facts]), f"{load:.0f}"])
        else:
            rows.append([name, f"0 of {len(cases)}", "0", "-", "-"])
    versions = ", ".join(sorted({facts.kubernetes for facts in found.values()}))
    lists = {
        "These runs broke a promise, and were played again. The tables have both runs:": suite.failures(
            found, repeated=True
        ),
        "Limits exceeded:": suite.failures(found) + suite.broken_across_runs(found),
    }
    lines = [
        f"**What was played**, with Kubernetes {versions}.",
        "",
        *table(["series", "cases", "runs", "commit", "median load average"], rows),
    ]
    for heading, items in lists.items():
        lines += ["", heading, "", *(f"* {item}" for item in items)] if items else []
    return lines


def measured(found: Found) -> list[str]:
    """The tables, where they come from, and what was not kept."""
    return [
        "**A node loses power.** The time from the fault to the start of the last failed request, with policy Cluster.",
        "",
        *deaths(found),
        "",
        "The connections that broke in these cases, summed over all runs:",
        "",
        *losses(found),
        "",
        "**No node is lost.** Failed requests; broken connections. Each is the sum over all runs and both traffic policies.",
        "",
        *moves(found),
        "",
        "**The pool is on a [second network](../relay.md#a-second-network).** The same figures, with layer 2, IPv4 and nftables.",
        "",
        *second_networks(found),
        "",
        "**The switch has a stateful firewall that drops invalid packets**, with three nodes, layer 2, IPv4 and nftables.",
        "",
        *firewall(found),
        "",
        f"**{LARGE.nodes} nodes**, with layer 2, IPv4 and nftables. Each row is one run.",
        "",
        *large_cluster(found),
        "",
        "In every run, `loadBalancerSourceRanges` and a FORWARD drop must refuse all their clients.",
        "",
        *record(series.SUITE, found),
    ]


def dns_and_edits(found: Found) -> list[str]:
    """The tables of bench/dns_and_edits.py. Each has a row for each lab that plays its cases."""

    def queries(variant: Variant, case: str) -> str:
        seen = [one for one in series.figures(found, [variant], case, "queries") if one.service != CLOSED]
        return f"{_seconds([one.last_failure_s for one in seen])} ({fates(seen)})" if seen else "-"

    def counts(variant: Variant, case: str) -> str:
        return _total(found, [variant], case, _NEW, _OPEN)

    def of(cases: Mapping[str, Case], cell: Callable[[Variant, str], str]) -> list[str]:
        rows = [
            [
                f"{each.nodes} nodes, {_label(each)}{', spread' * each.spread}",
                *(cell(each, case) for case in cases),
            ]
            for each, played in dns_and_edit_series.SERIES.values()
            if not cases.keys().isdisjoint(played)
        ]
        return table(["cluster", *(case.summary for case in cases.values())], rows)

    return [
        "**DNS queries.** The time from the power cut to the start of the last failed query, and how many failed.",
        "",
        *of(dns.CASES, queries),
        "",
        "**A change of the traffic policy.** Failed requests; broken connections.",
        "",
        *of(edits.CASES, counts),
        "",
        *record(dns_and_edit_series.SUITE, found),
    ]


def _cluster(variant: Variant, facts: Facts) -> str:
    label = f"{variant.nodes} nodes, {_label(variant)}{', spread' * variant.spread}"
    if variant.speakers == "latest":
        return f"{label}, **{' and '.join(released.VERSIONS[commit] for commit in facts.releases)}**"
    return label + f", grace period {variant.grace_s} s" * bool(variant.grace_s)


def _cells(result: Result) -> list[str]:
    """The last failed request; the broken connections by policy, those that need not have broken, and the last reset."""
    requests = [one.last_failure_s for one in result.figures if one.mode == "requests"]
    kept = [one for one in result.figures if one.hung is not None]
    by_policy = ([one for one in kept if (one.service == LOCAL) == local] for local in (False, True))
    resets = [one.last_reset_s for one in kept if one.reset]
    return [
        _seconds([max(requests)] if requests else []),
        *(fates(seen) if seen else "-" for seen in by_policy),
        f"{sum(one.needless for one in kept)} of {sum(one.total - one.doomed for one in kept)}",
        f"{max(resets):.1f} s" if resets else "-",
    ]


def interrupted(found: Found) -> list[str]:
    """The tables of bench/interruptions.py, with a row for each run."""
    suite = interruption_series.SUITE
    runs = [
        (_cluster(suite.series[name].variant, facts), result)
        for name, facts in found.items()
        for result in facts.results
    ]
    head = ["case", "cluster", "last failed request", "broken, Cluster", "broken, Local"]
    short_ones = [[f"`{one.case}`", cluster, *_cells(one)[:3]] for cluster, one in runs if not one.power_lost]
    deaths = [[f"`{one.case}`", cluster, *_cells(one)] for cluster, one in runs if one.power_lost]
    played = {one.case for _, one in runs}
    return [
        *table(
            ["case", "fault"],
            ([f"`{name}`", case.summary] for name, case in interruptions.CASES.items() if name in played),
        ),
        "",
        "**Every node returns.** No connection may break.",
        "",
        *table(head, short_ones),
        "",
        "**The owner loses power.** Connections through it or to its Pod must be reset, and all others must survive.",
        "",
        *table([*head, "broken among the others", "last reset"], deaths),
        *(line for _, one in runs for survey in one.surveys for line in ("", f"In `{one.case}`, {survey}.")),
        "",
        *record(suite, found),
    ]


def rendered(page: str) -> str:
    """The page with what was measured."""
    makers = {
        "bench.services": lambda: measured(series.SUITE.measured()),
        "bench.dns_and_edits": lambda: dns_and_edits(dns_and_edit_series.SUITE.measured()),
        "bench.interruptions": lambda: interrupted(interruption_series.SUITE.measured()),
    }
    return filled(page, makers)


def write() -> None:
    """Put the tables into the documentation."""
    PAGE.write_text(rendered(PAGE.read_text()))
