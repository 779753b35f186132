"""What the steps of docs/guide/start-cautiously.md cost a Service's clients, under three real kubelets.

`python -m bench.cautious` runs the page's commands as they are written, with the checkout's chart. It installs the
first stage, cuts a node's power and pauses it, turns each part on, and turns each off again. It needs root, and takes
about six minutes. It exits with 1 if the page's promises were broken.
"""

import argparse
import re
import sys
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Final

import anyio
import anyio.to_thread

from bench.facts import ROOT
from bench.interruption_series import WAITED_S
from bench.series import SINGLE_RUN_S
from bench.valuesfile import merge_values
from chaos import install
from chaos.errors import ChaosError
from chaos.helm import RELEASE
from chaos.lab.errors import LabError
from chaos.lab.kubernetes.programs import tool
from chaos.lab.tools import run_tool, tool_environment
from chaos.relay import cases
from chaos.relay.cases import Case
from chaos.relay.play import Figures, Result, describe, play
from chaos.relay.processes import speaker_processes
from chaos.relay.site import CLUSTER, Site, Variant, running_site
from cluster.errors import ClusterError
from cluster.objects import Pod
from vipring import __version__

PAGE: Final = ROOT / "docs/guide/start-cautiously.md"
KUBERNETES_NOTICES_S: Final = 65.0
"""Kubernetes takes a dead node's Pods out of their Services after 40 to 50 s, and later on a busy machine."""
UNDER_WAY: Final = 2
"""Without the relay, a move also resets a request whose connection has just opened. One step may reset so many."""
_BLOCK: Final = re.compile(r"<!-- tested: (\S+) -->\n```yaml\n(.*?)```\n\n```sh\n(.*?)```", re.DOTALL)
_CAPABILITIES: Final = {12: "NET_ADMIN", 13: "NET_RAW"}
_PROGRAMS: Final = "programs"
_PAUSE_S: Final = 3.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Parts:
    """What vipring runs, and what it may do on a node."""

    capabilities: frozenset[str] = frozenset({"NET_RAW"})
    """The bounding sets of the speaker's processes, which none of them can extend."""
    tables: bool = False
    """Whether the node's nftables ruleset has anything of vipring's."""
    reporters: int = 0
    yields: bool = False


@dataclass(frozen=True, slots=True)
class Step:
    """One block of the page's commands, or a fault, and what must run afterwards."""

    case: Case
    leaves: Parts


def commands() -> Mapping[str, tuple[str, str]]:
    """The values and the commands of each of the page's steps, by the name in the comment before it."""
    steps = _BLOCK.findall(PAGE.read_text(encoding="utf-8"))
    return {name: (values, script) for name, values, script in steps}


async def _run_shell(site: Site, script: str) -> None:
    """Run commands beside the values file, with the variables that the guide sets for a chart from the checkout."""
    home = site.lab.run_dir
    environment = (
        f"PATH={home / _PROGRAMS}:{tool_environment()['PATH']}",
        f"HOME={home}",
        f"KUBECONFIG={site.lab.kubeconfig}",
        f"RELEASE={RELEASE}",
        f"CHART={home}/vipring-{__version__}.tgz",
        f"VERSION={__version__}",
    )
    await run_tool(["env", "-i", f"--chdir={home}", *environment, "sh", "-ec", script])


async def _follow_page(site: Site, block: str) -> None:
    values, script = commands()[block]
    merge_values(site.lab.run_dir, values)
    await _run_shell(site, script)


async def _install(site: Site) -> None:
    programs = site.lab.run_dir / _PROGRAMS
    programs.mkdir()
    for name, version in (("helm", site.variant.helm or "helm4"), ("kubectl", "kubectl")):
        program = await anyio.to_thread.run_sync(tool, version)
        (programs / name).symlink_to(program)
    (site.lab.run_dir / "manifests").symlink_to(ROOT / "manifests")
    await _run_shell(site, "helm package manifests/chart")
    await _follow_page(site, "install")


async def _change(site: Site, *, block: str) -> None:
    await _follow_page(site, block)
    await site.settled()


async def _pause_owner(site: Site) -> float:
    began = await site.lab.pause(site.owner, _PAUSE_S)
    await site.settled()
    return began


def _pasted(block: str, leaves: Parts, *, keeps_connections: bool) -> Step:
    case = Case(
        name=block,
        summary=f"the page's commands for {block}",
        act=partial(_change, block=block),
        keeps_connections=keeps_connections,
    )
    return Step(case, leaves)


FIRST_STAGE: Final = Parts()
_NET_ADMIN: Final = Parts(capabilities=frozenset({"NET_ADMIN", "NET_RAW"}))
_RELAY: Final = replace(_NET_ADMIN, tables=True)
_REPORTER: Final = replace(_RELAY, reporters=2)
_POWER_CUT: Final = Case(
    name="power-cut", summary="the owner loses power", act=cases.owner_dies, keeps_connections=False
)
_PAUSE: Final = Case(
    name="pause",
    summary=f"the owner pauses for {_PAUSE_S:g} s",
    act=_pause_owner,
    pauses=True,
)
STEPS: Final = (
    Step(_POWER_CUT, FIRST_STAGE),
    Step(_PAUSE, FIRST_STAGE),
    _pasted("relay-on", _RELAY, keeps_connections=False),
    _pasted("reporter-on", _REPORTER, keeps_connections=True),
    _pasted("yield-on", replace(_REPORTER, yields=True), keeps_connections=True),
    _pasted("yield-off", _REPORTER, keeps_connections=True),
    _pasted("reporter-off", _RELAY, keeps_connections=True),
    _pasted("relay-off", _NET_ADMIN, keeps_connections=False),
    _pasted("net-admin-off", FIRST_STAGE, keeps_connections=False),
)


def _bounding_set(pid: int) -> set[str]:
    (digits,) = re.findall(r"CapBnd:\s*(\w+)", Path(f"/proc/{pid}/status").read_text(encoding="ascii"))
    mask = int(digits, 16)
    return {_CAPABILITIES.get(bit, str(bit)) for bit in range(mask.bit_length()) if mask >> bit & 1}


async def _parts(site: Site, node: str, *, relay: bool) -> Parts:
    code, ruleset = await site.lab.run(node, ["nft", "--terse", "list ruleset"])
    if code:
        raise ChaosError(f"the ruleset of {node} cannot be read: {ruleset.strip()}")
    capabilities: set[str] = set()
    for pid in speaker_processes(site, node, relay=relay):
        with suppress(FileNotFoundError):
            capabilities |= _bounding_set(pid)
    pods, _ = await site.lab.api.list(f"/api/v1/namespaces/{install.NAMESPACE}/pods", Pod)
    speaker = (await site.stage.speaker_pods())[node]
    return Parts(
        capabilities=frozenset(capabilities),
        tables="vipring" in ruleset,
        reporters=sum("-reporter-" in pod.metadata.name for pod in pods),
        yields="--yield-on-loss=false" not in speaker.spec.containers[0].args,
    )


async def _wrong_parts(site: Site, expected: Parts) -> list[str]:
    found = {node: await _parts(site, node, relay=expected.tables) for node in site.up}
    return [f"{node} has {parts}, and not {expected}" for node, parts in found.items() if parts != expected]


def _kept(case: Case, result: Result, figures: Figures) -> bool:
    if figures.mode != "requests":
        return not (case.keeps_connections and figures.failed)
    if result.power_lost:
        within_s = KUBERNETES_NOTICES_S if figures.service == CLUSTER else WAITED_S
        return figures.last_failure_s <= within_s
    if case.pauses:
        return figures.last_failure_s <= _PAUSE_S + SINGLE_RUN_S
    # Only a connection that has opened gets ECONNRESET. One that cannot open is refused, or times out.
    under_way = 0 if case.keeps_connections else min(figures.errors.get("ECONNRESET", 0), UNDER_WAY)
    return figures.failed == under_way


def broken_promises(case: Case, result: Result) -> Iterator[str]:
    """The figures of a step that contradict the page."""
    for figures in result.figures:
        if not figures.total or not _kept(case, result, figures):
            yield describe(figures)


async def _play_steps(variant: Variant) -> list[str]:
    async with running_site(variant, install_chart=_install) as site:
        print(f"{variant}: the owner is {site.owner}, the logs are in {site.lab.run_dir}", flush=True)
        broken = [f"install: {wrong}" for wrong in await _wrong_parts(site, FIRST_STAGE)]
        for step in STEPS:
            result = await play(site, step.case)
            print(f"{result.case} ({result.seconds:.0f} s, load {result.load:.1f})")
            print("".join(f"  {describe(figures)}\n" for figures in result.figures), end="", flush=True)
            complaints = [*broken_promises(step.case, result), *await _wrong_parts(site, step.leaves)]
            broken += [f"{result.case}: {complaint}" for complaint in complaints]
    return broken


def parse(argv: list[str] | None = None) -> argparse.Namespace:
    """The arguments. Exits with 2 if they are invalid."""
    parser = argparse.ArgumentParser(prog="python -m bench.cautious", description=__doc__.splitlines()[0])
    parser.add_argument("--helm", choices=["helm3", "helm4"], default="helm4")
    parser.add_argument("--proxy-mode", choices=["iptables", "nftables"], default="iptables")
    return parser.parse_args(argv)


def main(argv: list[str] | None = None) -> int:
    """Play all steps in one lab. Returns 1 if a promise was broken, or a step could not be carried out."""
    args = parse(argv)
    print("building the image unless it is up to date, and booting the nodes; some minutes", flush=True)
    try:
        broken = anyio.run(_play_steps, Variant(nodes=3, helm=args.helm, proxy_mode=args.proxy_mode))
    except (ChaosError, LabError, ClusterError) as error:
        print(f"failed: {error}", file=sys.stderr)
        return 1
    print("\n".join(broken) or "every promise was kept")
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(main())
