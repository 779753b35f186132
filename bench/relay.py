"""What the relay costs beside --relay=off: throughput, connection rate, memory, CPU time, and the time to apply a verdict.

`python -m bench.relay [--quick] [--json FILE]`, about 5 min. Three labs with Kubernetes' own kube-proxy run side by side: with
the relay, without it, and with the latest release. It needs Kubernetes' programs (`make kube-programs`). docs/figures/cost.md has the method.
"""

import argparse
import os
import sys
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from statistics import mean, median, stdev
from typing import Final, NamedTuple

import anyio
import msgspec

from bench import relay_client, relay_planning, relay_verdict
from bench.facts import commit
from bench.limits import Limit, failures
from bench.speaker_rest import RELAY_MB, Reading, usage
from bench.yard import compile_product, enter
from chaos import released
from chaos.errors import ChaosError
from chaos.instruments import backend
from chaos.lab.errors import LabError
from chaos.lab.plan import CLIENT
from chaos.relay.processes import speaker_processes
from chaos.relay.site import CLUSTER, LOCAL, PORT_SHIFT, Site, Variant, running_site
from chaos.results import to_json
from cluster.errors import ClusterError

NODES: Final = 3
VERDICT_MS: Final = 100.0
"""Half of what a failover of 0.7 s leaves after the 0.5 s of detection. It gets no margin."""
RELAY_CORE: Final = 0.004
"""The share of a core that the relay may add to a node at rest."""
LOSS: Final = 10.0
"""In percent. Every new connection passes the rules, which costs 4 to 8 in a loop that does nothing but connect."""
MAX_SPREAD: Final = 15.0
"""In percent. Pairs of runs that differ more among themselves show the machine, not the relay. A quiet one gives 7 to 12."""
SIDES: Final = {
    "off": Variant(relay="off", nodes=NODES),
    "auto": Variant(nodes=NODES),
    "release": Variant(nodes=NODES, speakers="latest"),
}
"""Their runs take turns in this order and back, so today's relay is next to both others."""
_TRAFFIC: Final = {"bulk": (LOCAL, backend.BULK_PORT), "connections": (CLUSTER, backend.LINE_PORT)}
"""The one connection of a download takes the same path each time only with policy Local."""


class Size(NamedTuple):
    """How much is measured."""

    settle_s: float = 10.0
    rest_s: float = 45.0
    runs: int = 20
    run_s: float = 0.7
    addresses: int = 5000
    verdicts: int = 9


QUICK: Final = Size(settle_s=0, rest_s=2, runs=2, run_s=0.2, addresses=50, verdicts=1)


class Side(msgspec.Struct, frozen=True):
    """One lab. Traffic has a figure for each run, and the rest one for each node, summed over its speaker's processes."""

    gbit_s: tuple[float, ...]
    connections_s: tuple[float, ...]
    pss_mb: tuple[float, ...]
    core: tuple[float, ...]
    connections_cpu_s: tuple[float, ...] = ()
    """For each second of the client's CPU time, which other load changes less than the rate."""


class Loss(NamedTuple):
    """How much lower a rate is with today's relay: the mean and the standard deviation of pairs of runs, in percent."""

    what: str
    percent: float
    spread: float

    @classmethod
    def of(cls, what: str, off: Sequence[float], on: Sequence[float]) -> "Loss":
        """Compare each run with its neighbour in time, so that a slow change of the machine's speed cancels out."""
        pairs = [200 * (a - b) / (a + b) for a, b in zip(off, on, strict=True)]
        return cls(what, mean(pairs), stdev(pairs))

    @property
    def conclusive(self) -> bool:
        """Whether the pairs agree well enough to show a loss."""
        return self.spread <= MAX_SPREAD


class Facts(msgspec.Struct, frozen=True):
    """The whole run. `load` is the machine's load average before it."""

    commit: str
    load: float
    rest_s: float
    off: Side
    on: Side
    verdicts: tuple[relay_verdict.Row, ...]
    release: Side | None = None
    version: str = ""
    """That of `release`."""

    def losses(self) -> list[Loss]:
        """What the relay costs in each rate."""
        rates = (
            ("throughput", self.off.gbit_s, self.on.gbit_s),
            ("connection rate", self.off.connections_s, self.on.connections_s),
            ("connections per CPU second", self.off.connections_cpu_s, self.on.connections_cpu_s),
        )
        if old := self.release:
            rates += (
                (f"connection rate beside {self.version}", old.connections_s, self.on.connections_s),
                (
                    f"connections per CPU second beside {self.version}",
                    old.connections_cpu_s,
                    self.on.connections_cpu_s,
                ),
            )
        return [Loss.of(*each) for each in rates if each[1]]

    def limits(self) -> list[Limit]:
        """What is asked of the figures. An inconclusive loss is not judged, and its spread breaks a limit."""
        off, on = self.off, self.on
        return [
            *(
                Limit(f"{one.what} lost", one.percent, LOSS, "%")
                if one.conclusive
                else Limit(f"{one.what} is inconclusive, spread", one.spread, MAX_SPREAD, "%")
                for one in self.losses()
            ),
            Limit("memory added", mean(on.pss_mb) - mean(off.pss_mb), RELAY_MB, "MB"),
            Limit("CPU added", 100 * (mean(on.core) - mean(off.core)), 100 * RELAY_CORE, "% of a core"),
            *(
                Limit(f"a node {what}, {row.nodes} nodes", median(times), VERDICT_MS, "ms", margin=False)
                for row in self.verdicts
                for what, times in (("dies", row.death_ms), ("returns", row.return_ms))
            ),
        ]


async def at_rest(sites: Mapping[str, Site], size: Size) -> dict[str, list[tuple[float, float]]]:
    """The memory and the share of a core of each node's speaker. The labs share one window."""
    await anyio.sleep(size.settle_s)
    before = {
        side: [{pid: Reading.of(pid) for pid in speaker_processes(site, node)} for node in site.up]
        for side, site in sites.items()
    }
    await anyio.sleep(size.rest_s)

    def summed(readings: Mapping[int, Reading]) -> tuple[float, float]:
        used = [usage(pid, reading, Reading.of(pid)) for pid, reading in readings.items()]
        return sum(one.pss_mb for one in used), sum(one.core for one in used)

    return {side: list(map(summed, nodes)) for side, nodes in before.items()}


async def rate(site: Site, mode: str, seconds: float) -> list[float]:
    """One run of the client: its rate by the clock, and by its CPU time."""
    service, port = _TRAFFIC[mode]
    arguments = [mode, site.addresses[service], str(port + PORT_SHIFT), str(seconds)]
    code, output = await site.lab.run(
        CLIENT.name, [sys.executable, "-I", "-S", relay_client.__file__, *arguments]
    )
    if code:
        raise ChaosError(f"the client failed: {output}")
    return list(map(float, output.split()))


async def in_labs(size: Size) -> Sequence[Side]:
    """The figures of each of the SIDES."""
    async with AsyncExitStack() as stack:
        sites = {}
        for side, variant in SIDES.items():
            print(f"starting the lab {variant}", flush=True)
            sites[side] = await stack.enter_async_context(running_site(variant))
        print(f"at rest, {size.settle_s + size.rest_s:g} s", flush=True)
        rest = await at_rest(sites, size)
        print(f"traffic, {size.runs} runs", flush=True)
        rates = {side: {mode: [] for mode in _TRAFFIC} for side in SIDES}
        for mode in _TRAFFIC:
            for run in range(size.runs):
                for side in list(SIDES)[:: -1 if run % 2 else 1]:
                    rates[side][mode].append(await rate(sites[side], mode, size.run_s))
        await sites["auto"].neighbours_are("proven")

    def figures(side: str) -> Side:
        gbit_s, _ = zip(*rates[side]["bulk"], strict=True)
        connections_s, connections_cpu_s = zip(*rates[side]["connections"], strict=True)
        pss_mb, core = zip(*rest[side], strict=True)
        return Side(gbit_s, connections_s, pss_mb, core, connections_cpu_s)

    return list(map(figures, SIDES))


def verdicts(size: Size) -> tuple[relay_verdict.Row, ...]:
    """Run bench.relay_verdict in namespaces of its own."""
    with tempfile.NamedTemporaryFile(prefix="vipring-bench-") as file:
        if code := enter(
            "bench.relay_verdict", [str(size.addresses), str(size.verdicts), file.name], timeout_s=600
        ):
            raise SystemExit(code)
        return msgspec.json.decode(file.read(), type=tuple[relay_verdict.Row, ...])


def main(argv: list[str] | None = None) -> int:
    """Measure; 1 when a limit is broken or a lab fails."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.relay", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--quick", action="store_true", help="only show that it works, and judge no figure")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the facts to FILE as well")
    args = parser.parse_args(argv)
    size, measured, load = QUICK if args.quick else Size(), commit(), os.getloadavg()[0]
    compile_product()
    rows = verdicts(size)
    try:
        off, on, release = anyio.run(in_labs, size)
    except (ChaosError, LabError, ClusterError) as error:
        print(f"failed: {error}", file=sys.stderr)
        return 1
    facts = Facts(measured, load, size.rest_s, off, on, rows, release, released.VERSIONS[released.LATEST])
    if args.json:
        args.json.write_text(to_json(facts))
    code = failures([*facts.limits(), *relay_planning.limits(size.addresses, size.verdicts)])
    return 0 if args.quick else code


if __name__ == "__main__":
    sys.exit(main())
