"""What the relay costs beside --relay=off.

It measures CPU time for traffic, kube-proxy's delay, a speaker at rest, and a verdict's time.

`python -m bench.relay [--quick] [--only PART] [--proxy-mode MODE] [--json FILE]`, about 8 min, as root. It needs wrk
and conntrack (`tools/setup-tools.sh bench`), and Kubernetes' programs. kube-proxy 1.34.3 reads the client lists at
each sync, and 1.35.4 does not. So use 1.34.3, which `make kube-programs` installs with micromamba.
docs/figures/cost.md has the method of the part `traffic`.
"""

import argparse
import os
import shutil
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from statistics import mean, median
from typing import Final, NamedTuple

import anyio
import msgspec

from bench import relay_planning, relay_sync, relay_traffic, relay_verdict
from bench.facts import commit
from bench.limits import Limit, report_limits
from bench.processes import Reading, usage
from bench.relay_traffic import CONTROL, DEFAULT, NO_LISTS, OFF, SPREAD
from bench.speaker_rest import RELAY_MB
from bench.yard import compile_product, enter
from chaos.errors import ChaosError
from chaos.lab.errors import LabError
from chaos.lab.tools import tool_environment
from chaos.relay.processes import speaker_processes
from chaos.relay.site import Site, Variant, running_site
from chaos.results import to_json
from cluster.errors import ClusterError

NODES: Final = 3
VERDICT_MS: Final = 100.0
"""Half of what a failover of 0.7 s leaves after the 0.5 s of detection. It gets no margin."""
RELAY_CORE: Final = 0.004
"""The share of a core that the relay may add to a node at rest."""
PARTS: Final = ("verdicts", "rest", "traffic", "sync")
SIDES: Final = {
    OFF: Variant(nodes=NODES, relay="off"),
    DEFAULT: Variant(nodes=NODES, reporter=True),
    NO_LISTS: Variant(nodes=NODES, reporter=True, client_lists=False),
    SPREAD: Variant(nodes=NODES, reporter=True, spread=True),
    CONTROL: Variant(nodes=NODES, relay="off"),
}
"""The first two labs serve all parts.

The others run only for the traffic. The relay has the reporter, as in the README.
"""


class Size(NamedTuple):
    """How much is measured."""

    settle_s: float = 10.0
    rest_s: float = 45.0
    blocks: int = 10
    rounds: int = 25
    connections: int = 50_000
    changes: int = 7
    refresh_s: float = 120.0
    addresses: int = 5000
    verdicts: int = 9


QUICK: Final = Size(
    settle_s=0,
    rest_s=2,
    blocks=1,
    rounds=2,
    connections=300,
    changes=1,
    refresh_s=0,
    addresses=50,
    verdicts=1,
)


class Side(msgspec.Struct, frozen=True):
    """One lab at rest. Each node has a figure, summed over its speaker's processes."""

    pss_mb: tuple[float, ...]
    core: tuple[float, ...]


class Rest(msgspec.Struct, frozen=True):
    """Both labs in the same window."""

    seconds: float
    off: Side
    on: Side

    def limits(self) -> list[Limit]:
        """What the relay may add to the average node."""
        off = self.off
        on = self.on
        return [
            Limit("memory added", mean(on.pss_mb) - mean(off.pss_mb), RELAY_MB, "MB"),
            Limit("CPU added", 100 * (mean(on.core) - mean(off.core)), 100 * RELAY_CORE, "% of a core"),
        ]


class Facts(msgspec.Struct, frozen=True):
    """The whole run. `load` is the machine's load average before it. A part that was left out is empty."""

    commit: str
    load: float
    kube_proxy: str = ""
    proxy_mode: str = ""
    traffic: tuple[relay_traffic.Row, ...] = ()
    sync: relay_sync.Facts | None = None
    rest: Rest | None = None
    verdicts: tuple[relay_verdict.Row, ...] = ()
    reporter: bool = False

    def limits(self) -> list[Limit]:
        """The limits of the figures."""
        return [
            *(limit for part in (*self.traffic, self.sync, self.rest) if part for limit in part.limits()),
            *(
                Limit(f"a node {what}, {row.nodes} nodes", median(times), VERDICT_MS, "ms", margin=False)
                for row in self.verdicts
                for what, times in (("dies", row.death_ms), ("returns", row.return_ms))
            ),
        ]


def say(text: str) -> None:
    """Print the next step."""
    print(time.strftime("%H:%M:%S"), text, flush=True)


async def at_rest(off: Site, on: Site, size: Size) -> Rest:
    """The memory and the share of a core of each node's speaker."""
    await anyio.sleep(size.settle_s)
    before = [
        [{pid: Reading.of(pid) for pid in speaker_processes(site, node)} for node in site.up]
        for site in (off, on)
    ]
    await anyio.sleep(size.rest_s)

    def summed(readings: Mapping[int, Reading]) -> tuple[float, float]:
        used = [usage(pid, reading, Reading.of(pid)) for pid, reading in readings.items()]
        return sum(one.pss_mb for one in used), sum(one.core for one in used)

    return Rest(size.rest_s, *(Side(*zip(*map(summed, nodes), strict=True)) for nodes in before))


@asynccontextmanager
async def labs(sides: Sequence[str], proxy_mode: str) -> AsyncIterator[dict[str, Site]]:
    """Start these together, since a start mostly waits. Errors are raised in a group."""
    sites: dict[str, Site] = {}
    started = anyio.Event()
    done = anyio.Event()

    async def keep(side: str) -> None:
        async with running_site(replace(SIDES[side], proxy_mode=proxy_mode)) as sites[side]:
            if len(sites) == len(sides):
                started.set()
            await done.wait()

    say(f"starting the labs: {', '.join(sides)}")
    async with anyio.create_task_group() as tasks:
        for side in sides:
            tasks.start_soon(keep, side)
        await started.wait()
        yield {side: sites[side] for side in sides}
        done.set()


async def in_labs(parts: Collection[str], size: Size, proxy_mode: str) -> dict[str, object]:
    """The fields of Facts that need labs."""
    async with labs((OFF, DEFAULT), proxy_mode) as sites:
        off, on = sites.values()
        version, mode = await relay_sync.kube_proxy(on)
        found: dict[str, object] = {"kube_proxy": version, "proxy_mode": mode}
        if "rest" in parts:
            say(f"at rest, {size.settle_s + size.rest_s:g} s")
            found["rest"] = await at_rest(off, on, size)
        if "traffic" in parts:
            async with labs((NO_LISTS, SPREAD, CONTROL), proxy_mode) as further:
                say(f"traffic, {size.blocks * size.rounds} rounds")
                found["traffic"] = await relay_traffic.measure(sites | further, size.blocks, size.rounds)
        if "sync" in parts:
            say(f"kube-proxy {version} in {mode} mode, {size.connections} connections")
            found["sync"] = await relay_sync.measure(off, on, size.connections, size.changes, size.refresh_s)
    return found


def measure_verdicts(size: Size) -> tuple[relay_verdict.Row, ...]:
    """Run bench.relay_verdict in namespaces of its own."""
    with tempfile.NamedTemporaryFile(prefix="vipring-bench-") as file:
        if code := enter(
            "bench.relay_verdict", [str(size.addresses), str(size.verdicts), file.name], timeout_s=600
        ):
            raise SystemExit(code)
        return msgspec.json.decode(file.read(), type=tuple[relay_verdict.Row, ...])


def show(facts: Facts) -> None:
    """Print the figures that no limit names."""
    for row in facts.traffic:
        print(f"{row.case}: {row.off_us:.1f} us with --relay=off")
        for side, added in row.added.items():
            print(f"    {side:9} {added}")
    if sync := facts.sync:
        for node in sync.nodes:
            times = f"{median(node.on_s):.2f} s, and {median(node.off_s):.2f} s with --relay=off"
            print(f"{node.name}: a change takes {times}; {node.listed} clients are listed")
        print(f"full lists: {sorted(sync.full)}; named by vipring status: {sorted(sync.named)}")


def main(argv: list[str] | None = None) -> int:
    """Measure. Returns 1 if a limit is broken or a lab fails."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.relay", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--quick", action="store_true", help="only show that it works, and judge no figure")
    parser.add_argument("--only", action="append", choices=PARTS, help="measure this part; may be repeated")
    parser.add_argument(
        "--proxy-mode", choices=("nftables", "iptables"), default="nftables", help="kube-proxy's mode"
    )
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the facts to FILE as well")
    args = parser.parse_args(argv)
    parts = set(args.only or PARTS)
    for program in ("wrk", "conntrack") if "traffic" in parts else ():
        if not shutil.which(program, path=tool_environment()["PATH"]):
            parser.error(f"{program} is missing; `tools/setup-tools.sh bench` installs it")
    size = QUICK if args.quick else Size()
    measured = commit()
    load = os.getloadavg()[0]
    compile_product()
    rows = ()
    if "verdicts" in parts:
        rows = measure_verdicts(size)
    found = {}
    try:
        if parts != {"verdicts"}:
            found = anyio.run(in_labs, parts, size, args.proxy_mode)
    except ExceptionGroup as group:
        error = group
        while isinstance(error, ExceptionGroup):
            error = error.exceptions[0]
        if not isinstance(error, ChaosError | LabError | ClusterError):
            raise
        print(f"failed: {error}", file=sys.stderr)
        return 1
    facts = Facts(measured, load, verdicts=rows, reporter=SIDES[DEFAULT].reporter, **found)
    if args.json:
        args.json.write_text(to_json(facts))
    show(facts)
    code = report_limits(
        [*facts.limits(), *(relay_planning.limits(size.addresses, size.verdicts) if rows else ())]
    )
    return 0 if args.quick else code


if __name__ == "__main__":
    sys.exit(main())
