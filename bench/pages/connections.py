"""docs/figures/relay.md: failed requests, broken connections and the throughput of spread Services."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec

from bench import connections
from bench.facts import ROOT
from bench.pages import marks
from bench.pages.marks import table, typical
from chaos.relay.play import Figures, Result
from chaos.relay.site import CLOSED, CLUSTER, LOCAL
from chaos.relay.surveys import Throughput

PAGE: Final = ROOT / "docs" / "figures" / "relay.md"
_HEAD: Final = (
    "Event",
    "Nodes",
    "Runs",
    "Requests fail for, s",
    "Open connections",
    "Broken",
    "Needlessly",
    "Hung",
)


def _clients(result: Result, *modes: str) -> list[Figures]:
    return [one for one in result.figures if one.mode in modes and one.service != CLOSED]


def _effects(results: Sequence[Result]) -> list[str]:
    requests = [_clients(result, "requests", "queries") for result in results]
    held = [some for result in results if (some := _clients(result, "connections"))]
    failing = typical((max(one.last_failure_s for one in some) for some in requests), ".2f")
    return [
        failing if any(one.failed for some in requests for one in some) else "none failed",
        str(sum(one.total for one in held[0])) if held else "-",
        *(
            typical((sum(getattr(one, name) for one in some) for some in held), "g")
            for name in ("failed", "needless", "hung")
        ),
    ]


def _rates(results: Sequence[Result]) -> list[str]:
    rates = [one for result in results for one in result.surveys if isinstance(one, Throughput)]
    return [
        typical((one.mbit_s for one in rates if one.service == policy), ".0f", min)
        for policy in (LOCAL, CLUSTER)
    ]


def measured(found: Mapping[str, Any]) -> list[str]:
    """The table of events, and that of downloads."""
    facts = msgspec.convert(found, connections.Facts)
    runs = facts.runs
    events = []
    downloads = []
    for lab in connections.LABS:
        for case, title in lab.cases.items():
            results = connections.results(runs, lab, case)
            first = [title, str(lab.variant.nodes), str(len(results))]
            if any(result.figures for result in results):
                events.append([*first, *_effects(results)])
            elif results:
                downloads.append([*first, *_rates(results)])
    return [
        *table(_HEAD, events),
        "",
        *table(["Downloads", "Nodes", "Runs", "Policy Local, Mbit/s", "Policy Cluster, Mbit/s"], downloads),
        *marks.origin_of("connections", found, f"Kubernetes {facts.kubernetes}"),
        *marks.failures(connections.complaints(runs)),
    ]


TABLES: Final = {"connections": lambda: measured(marks.recorded("connections"))}
