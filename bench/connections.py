"""The cases of chaos/relay that docs/figures/relay.md publishes, with Kubernetes' own kube-proxy.

`python -m bench.connections [--json FILE]`, about 14 minutes, as root. Each run has a new lab, and is judged by
the suite that its cases belong to. Exits with 1 if a promise was broken or a run is missing.
"""

import argparse
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from bench import dns_and_edit_series, facts, interruption_series, series, services, spread_series
from chaos.relay.play import Result
from chaos.relay.site import Variant

RUNS: Final = 3


class Lab(NamedTuple):
    """Cases that share a lab, with the page's name for each. `broken` lists the promises that a run broke."""

    variant: Variant
    broken: Callable[[Variant, Result], list[str]]
    cases: dict[str, str]


LABS: Final = (
    Lab(
        series.MAIN,
        series.broken,
        {
            "restart": "The owner's speaker restarts",
            "other-dies": "Another node than the owner loses power",
            "owner-dies": "The owner loses power",
            "node-returns": "The owner boots, and takes its address back",
        },
    ),
    Lab(interruption_series.MAIN, interruption_series.broken, {"pause-4": "The owner pauses for 4 s"}),
    Lab(Variant(nodes=3), dns_and_edit_series.broken, {"dns-owner-dies": "DNS: the owner loses power"}),
    Lab(
        Variant(announce="bgp", proxy_mode="iptables"),
        series.broken,
        {
            "maintenance": "BGP: a node enters maintenance",
            "rolling-update": "BGP: all speakers are replaced",
            "owner-dies": "BGP: a node loses power",
        },
    ),
    Lab(
        Variant(spread=True),
        spread_series.broken,
        {
            "spread-owner-dies": "Spread: the owner loses power",
            "spread-links": "With spreading",
            "spread-links-off": "Without spreading",
        },
    ),
)


class Facts(msgspec.Struct, frozen=True):
    """All runs that came to their end."""

    kubernetes: str
    runs: list[Result]


def results(runs: Sequence[Result], lab: Lab, case: str) -> list[Result]:
    """Every result of one case in one of LABS."""
    return [run for run in runs if (run.variant, run.case) == (str(lab.variant), case)]


def complaints(runs: Sequence[Result]) -> Iterator[str]:
    """Every promise that was broken or not measured, a line each."""
    for lab in LABS:
        for case, title in lab.cases.items():
            found = results(runs, lab, case)
            lines = [line for result in found for line in lab.broken(lab.variant, result)]
            lines += series.slow_recoveries(lab.variant, found)
            if len(found) < RUNS:
                lines.append(f"{len(found)} of {RUNS} runs were measured")
            yield from (f"{title}: {line}" for line in lines)


def main(argv: list[str] | None = None) -> int:
    """Play the labs in turn, and judge all runs."""
    parser = argparse.ArgumentParser(prog="python -m bench.connections", description=__doc__.splitlines()[0])
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the results to FILE as well")
    args = parser.parse_args(argv)
    fresh = services.fresh_facts()
    runs = [
        result for lab in LABS * RUNS for result in services.play(str(lab.variant), lab.variant, lab.cases)
    ]
    if args.json:
        facts.write(args.json, fresh.commit, msgspec.to_builtins(Facts(fresh.kubernetes, runs)))
    broken = list(complaints(runs))
    print("\n".join(broken) or "every promise was kept")
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(main())
