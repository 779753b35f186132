"""docs/figures/cost.md: memory, processor time and latencies."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from statistics import median
from typing import Final

import msgspec

from bench import (
    arp,
    bgp,
    controlplane,
    decide,
    new_service,
    other_services,
    relay,
    relay_sync,
    relay_traffic,
    relay_verdict,
    resets,
    speaker_rest,
    spread_maps,
    spread_sync,
    status,
)
from bench.facts import RESULTS, ROOT
from bench.limits import Limit
from bench.pages.marks import Make, filled, origin, table
from chaos.released import VERSIONS
from chaos.results import Figure

PAGE: Final = ROOT / "docs" / "figures" / "cost.md"

ANSWERS: Final = ("target", "n", "answered", "p50", "p90", "p99", "highest")
"""Columns of the tables of answers."""


def extremes(values: Iterable[float], form: str = "{:.1f}") -> str:
    """The median, and the range of several values in brackets."""
    ordered = sorted(values)
    middle, low, high = (form.format(value) for value in (median(ordered), ordered[0], ordered[-1]))
    return f"{middle} ({low}-{high})" if len(ordered) > 1 else middle


def exceeded(limits: Iterable[Limit]) -> list[str]:
    """A line that names the exceeded limits and their figures, if there are any."""
    broken = "; ".join(
        f"{one.what} ({one.found:.4g} instead of {one.bound:g} {one.unit}".rstrip() + ")"
        for one in limits
        if not one.kept
    )
    return [f"Limits exceeded: {broken}."] if broken else []


def numbers(found: Figure, form: str = "{:.0f}") -> list[str]:
    """Count, median, 90th percentile and highest."""
    return [str(found.n), *(form.format(value) for value in (found.p50, found.p90, found.max))]


def memory(found: Sequence[speaker_rest.Usage]) -> tuple[str, str]:
    """All of it and what is private and written to."""
    if not found:
        return "-", "-"
    return extremes(one.rss_mb for one in found), extremes(one.private_dirty_mb for one in found)


def speaker_rest_table(text: bytes) -> list[str]:
    """Memory and processor time of a speaker at rest."""
    facts = msgspec.json.decode(text, type=speaker_rest.Facts)
    rows = []
    for one in facts.rows:
        cells = [cell for found in (one.speakers, one.responders, one.ndp) for cell in memory(found)]
        core = extremes((100 * share for share in one.cores()), "{:.2f}") + " %"
        rows.append([one.name, *cells, core])
    head = [
        "Services",
        "speaker RSS",
        "its private dirty",
        "ARP responder RSS",
        "its private dirty",
        "NDP responder RSS",
        "its private dirty",
        "CPU, share of a core",
    ]
    shares = [
        [
            one.name,
            *memory(on.speakers),
            *memory(on.relays),
            f"{one.added('pss_mb'):.1f}",
            f"{100 * one.added('core'):.2f} %",
        ]
        for one in facts.rows
        if (on := one.with_relay) is not None
    ]
    added = ["Services, with the relay", *head[1:3], "relay RSS", head[2], "added PSS", "added CPU"]
    return [
        *table(head, rows),
        "",
        *([*table(added, shares), ""] if shares else []),
        *baseline_table([each for one in facts.rows for each in one.comparisons]),
        f"{origin(text)}, windows of {facts.seconds:g} s after {facts.settle_s:g} s, n = {facts.nodes} speakers.",
        *exceeded(limit for one in facts.rows for limit in one.limits),
    ]


def baseline_table(comparisons: Sequence[speaker_rest.Comparison]) -> list[str]:
    """The ratios to the baseline release, and an empty line. Nothing if the run has none."""
    rows = [
        [
            f"{what}, {unit}",
            str(one.nodes),
            *(f"{value:.2f}" for value in (today, baseline, today / baseline, most)),
        ]
        for one in comparisons
        for what, unit, today, baseline, most in one.figures()
    ]
    head = [
        f"{speaker_rest.SERVICES[0]} Services",
        "nodes",
        "this commit",
        VERSIONS[speaker_rest.BASELINE],
        "ratio",
        "limit",
    ]
    return [*table(head, rows), ""] if rows else []


def relay_table(text: bytes) -> list[str]:
    """The relay beside --relay=off, and its time for a verdict."""
    facts = msgspec.json.decode(text, type=relay.Facts)
    return [
        *traffic_table(facts.traffic),
        *(sync_table(facts.sync) if facts.sync else []),
        *(rest_table(facts.rest) if facts.rest else []),
        *verdict_table(facts.verdicts),
        f"{origin(text)}, kube-proxy {facts.kube_proxy} in {facts.proxy_mode} mode.",
        *exceeded(facts.limits()),
    ]


def traffic_table(found: Sequence[relay_traffic.Row]) -> list[str]:
    """What the relay adds to the CPU time of a request."""
    sides = {
        relay_traffic.DEFAULT: "added by default",
        relay_traffic.NO_LISTS: "without client lists",
        relay_traffic.SPREAD: "with spreading",
        relay_traffic.CONTROL: "control",
    }
    rows = [
        [one.case, str(one.rounds), f"{one.off_us:.0f}", *(str(one.added[side]) for side in sides)]
        for one in found
    ]
    return [*table(["CPU time of traffic", "rounds", "`--relay=off`, µs", *sides.values()], rows), ""]


def sync_table(facts: relay_sync.Facts) -> list[str]:
    """kube-proxy's delay beside many connections."""
    rows = [
        [one.name, extremes(one.off_s, "{:.2f}"), extremes(one.on_s, "{:.2f}"), f"{one.listed:,}"]
        for one in facts.nodes
    ]
    head = ["kube-proxy's delay", "`--relay=off`, s", "with the relay, s", "listed clients"]
    lists = "No speaker reported a full list."
    if facts.full:
        named = len(facts.full.intersection(facts.named))
        lists = f"The lists of {len(facts.full)} namespaces were full, and `vipring status` named {named} of them."
    changes = len(facts.nodes[0].on_s)
    note = f"Each lab had {facts.connections:,} open connections and {changes} changes. {lists}"
    return [*table(head, rows), "", note, ""]


def rest_table(rest: relay.Rest) -> list[str]:
    """A speaker with the relay and without."""
    rows = [
        [name, extremes(side.pss_mb), extremes((100 * share for share in side.core), "{:.2f}") + " %"]
        for name, side in (("`--relay=off`", rest.off), ("with the relay", rest.on))
    ]
    return [*table([f"{rest.seconds:g} s at rest", "PSS, MB", "CPU, share of a core"], rows), ""]


def verdict_table(found: Sequence[relay_verdict.Row]) -> list[str]:
    """The time from a verdict to the kernel's rules."""
    rows = [
        [
            *map(str, (one.nodes, one.addresses, one.replicas, len(one.death_ms))),
            extremes(one.death_ms, "{:.0f}"),
            extremes(one.return_ms, "{:.0f}"),
            f"{one.first_ms:.0f}",
        ]
        for one in found
    ]
    head = ["nodes", "addresses", "replicas", "verdicts", "a node dies, ms", "it returns, ms"]
    return [*table([*head, "first rules, ms"], rows), ""]


def arp_table(text: bytes) -> list[str]:
    """Answers to ARP requests."""
    facts = msgspec.json.decode(text, type=arp.Facts)
    rows = [answers(one) for one in facts.rows]
    return [*table(ANSWERS, rows), "", f"{origin(text)}. Microseconds.", *exceeded(facts.limits)]


def answers(row: arp.Row) -> list[str]:
    """The cells below ANSWERS."""
    spread = [f"{value:.0f}" for value in (row.p50, row.p90, row.p99, row.most)]
    return [row.target, str(row.sent), str(row.answered), *spread]


def other_services_table(text: bytes) -> list[str]:
    """A speaker in a small cluster, and in a large one."""
    facts = msgspec.json.decode(text, type=other_services.Facts)
    head = ["Nodes", "other Services", "changes a second", "private dirty, MB", "CPU, share of a core"]
    rows = [
        [
            str(row.nodes),
            str(row.others),
            f"{row.changes_per_s:.0f}",
            extremes(each.private_dirty_mb for each in row.speakers),
            extremes((100 * each.core for each in row.speakers), "{:.2f}") + " %",
        ]
        for row in facts.rows
    ]
    return [
        *table(head, rows),
        "",
        f"{origin(text)}, windows of {facts.seconds:g} s.",
        *exceeded(facts.limits),
    ]


def resets_table(text: bytes) -> list[str]:
    """The resets of a speaker with a large conntrack table."""
    facts = msgspec.json.decode(text, type=resets.Facts)
    rows = [
        [
            f"{run.entries:,}",
            f"{run.reset:,} of {facts.doomed:,}",
            f"{run.first_s:.1f} to {run.last_s:.1f} s",
            str(run.wrongly_reset),
            str(run.accusations),
            f"{run.relay_mb:.1f} MB",
        ]
        for run in facts.runs
    ]
    head = [
        "conntrack entries",
        "reset",
        "after the grace period",
        "others reset",
        "speaker suspected",
        "highest relay RSS",
    ]
    return [*table(head, rows), "", f"{origin(text)}.", *exceeded(facts.limits)]


def new_service_table(text: bytes) -> list[str]:
    """From a new Service to its announcement."""
    facts = msgspec.json.decode(text, type=new_service.Facts)
    rows = [
        ["address until announced", *numbers(facts.after_address)],
        ["creation until announced", *numbers(facts.after_creation)],
    ]
    head = ["ms", "n", "p50", "p90", "highest"]
    return [
        *table(head, rows),
        "",
        f"{origin(text)}, {facts.nodes} nodes, {facts.services} Services.",
        *exceeded(facts.limits),
    ]


def controlplane_table(text: bytes) -> list[str]:
    """A Service's address on a real API server, and many at once."""
    facts = msgspec.json.decode(text, type=controlplane.Facts)
    rows = []
    names = {"metallb-controller": "MetalLB 0.12.1"}
    for one in reversed(facts.rows):
        asked = [f"{count / one.address.n:.2g} {what}" for what, count in sorted(one.requests.items())]
        rows.append([names.get(one.who, one.who), *numbers(one.address, "{:.1f}"), ", ".join(asked)])
    head = ["controller", "n", "p50 ms", "p90", "highest", "requests per Service"]
    lines = [*table(head, rows), "", f"{origin(text)}."]
    if (burst := facts.burst) is not None:
        addresses, events = (
            "not all" if found is None else f"after {found:.0f} s"
            for found in (burst.addresses_s, burst.events_s)
        )
        lines[-1] += (
            f" {burst.services} Services created within {burst.created_in_s:.0f} s: all have their address {addresses}, "
            f"their Event {events}; {burst.without_event} without one."
        )
    if facts.restart is not None:
        limits = [
            [one.what, f"{one.found:.3g} {one.unit}", f"{one.bound:g} {one.unit}"] for one in facts.limits
        ]
        lines += ["", *table(["", "measured", "limit"], limits)]
        lines += ["", f"The slowest of {facts.restart.n} restarts took {facts.restart.max:.2f} s."]
    return lines


def decide_table(text: bytes) -> list[str]:
    """Changes of members."""
    facts = msgspec.json.decode(text, type=decide.Facts)
    rows = [
        [
            one.change,
            *numbers(one.decided_ms, "{:.1f}"),
            f"{one.longest_batch_ms.max:.1f}",
            f"{one.moved.p50:.0f}",
        ]
        for one in facts.rows
    ]
    head = ["change", "n", "p50", "p90", "highest", "longest batch", "addresses that moved"]
    note = f"{origin(text)}, {facts.addresses} addresses, {facts.members} members. Milliseconds."
    return [*table(head, rows), "", note, *exceeded(facts.limits)]


def bgp_table(text: bytes) -> list[str]:
    """Many routes to three routers, beside other announcers."""
    facts = msgspec.json.decode(text, type=bgp.Facts)
    rows = []
    for name in dict.fromkeys(row.announcer for row in facts.rows):
        of = [row for row in facts.rows if row.announcer == name]
        times = [
            extremes((getattr(row, field) for row in of), "{:.2f}")
            for field in ("first_s", "one_more_s", "again_s")
        ]
        cost = [
            extremes((row.core_s for row in of), "{:.1f}"),
            extremes((row.peak_mb for row in of), "{:.0f}"),
        ]
        rows.append([name, str(len(of)), *times, *cost])
    head = ["announcer", "n", "all routes", "one more", "all again", "CPU time", "memory, MB"]
    note = (
        f"{origin(text)}, {facts.routes} routes. Seconds. BFD went down {facts.bfd_downs} times while the Services were "
        f"relisted {facts.relisted} times."
    )
    return [*table(head, rows), "", note]


def status_table(text: bytes) -> list[str]:
    """Time and memory of `vipring status`, and the forms of a speaker's /status."""
    facts = msgspec.json.decode(text, type=status.Facts)
    rows = [
        [
            one.cluster,
            extremes(one.wall_s, "{:.2f}"),
            extremes(one.core_s, "{:.2f}"),
            f"{max(one.peak_mb):.0f}",
        ]
        for one in facts.rows
    ]
    pages = [[one.view, one.protocol, f"{one.core_ms:.0f}", f"{one.kilobytes:.0f}"] for one in facts.pages]
    return [
        *table(["cluster", "seconds", "CPU seconds", "peak memory, MB"], rows),
        "",
        *table(["form of `/status`", "protocol", "the speaker's CPU time, ms", "kB"], pages),
        "",
        f"{origin(text)}, {len(facts.rows[0].wall_s)} runs each.",
        *exceeded(facts.limits),
    ]


def spread_maps_table(text: bytes) -> list[str]:
    """What a death costs with spread addresses."""
    facts = msgspec.json.decode(text, type=spread_maps.Facts)
    rows = [
        [
            f"{one.addresses}, " + (f"Local on {one.hosts}" if one.hosts else "Cluster"),
            str(one.nodes),
            str(one.maps),
            extremes(one.cut_off_ms, "{:.0f}"),
            extremes(one.death_ms, "{:.0f}"),
            f"{100 * median(one.rewritten):.0f} %",
            *(f"{figure:.0f}" for figure in (one.first_ms, one.slice_ms, one.peak_mb)),
        ]
        for one in facts.rows
    ]
    head = ["addresses", "nodes", "maps", "cut off, ms", "all maps, ms", "buckets rewritten"]
    return [
        *table([*head, "first rules, ms", "longest slice, ms", "relay's peak RSS, MB"], rows),
        "",
        f"{origin(text)}, {len(facts.rows[0].death_ms)} deaths each.",
        *exceeded(facts.limits()),
    ]


def spread_sync_table(text: bytes) -> list[str]:
    """What spreading costs a kube-proxy that lists all sets."""
    facts = msgspec.json.decode(text, type=spread_sync.Facts)
    changes = [
        ["none", extremes(facts.plain_s, "{:.2f}")],
        [str(facts.services), extremes(facts.spread_s, "{:.2f}")],
    ]
    listings = [[str(one.hosts), str(one.elements), f"{one.cpu_ms:.0f}"] for one in facts.listings]
    return [
        *table(["spread Services", f"until kube-proxy {facts.kube_proxy} has the rule, s"], changes),
        "",
        *table(["nodes with Pods of each Service", "elements", "CPU time of one listing, ms"], listings),
        "",
        f"{origin(text)}, {len(facts.plain_s)} changes each.",
        *exceeded(facts.limits()),
    ]


def _of(name: str, make: Callable[[bytes], list[str]]) -> Make:
    return lambda: make((RESULTS / f"{name}.json").read_bytes())


TABLES: Final[Mapping[str, Make]] = {
    f"bench.{name}": _of(name, make)
    for name, make in (
        ("speaker_rest", speaker_rest_table),
        ("other_services", other_services_table),
        ("relay", relay_table),
        ("resets", resets_table),
        ("spread_maps", spread_maps_table),
        ("spread_sync", spread_sync_table),
        ("arp", arp_table),
        ("controlplane", controlplane_table),
        ("new_service", new_service_table),
        ("decide", decide_table),
        ("status", status_table),
        ("bgp", bgp_table),
    )
}


def rendered(page: str) -> str:
    """The page with what was measured."""
    return filled(page, TABLES)


def write() -> None:
    """Put the tables into the page."""
    PAGE.write_text(rendered(PAGE.read_text()))
