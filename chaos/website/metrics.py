"""How many connections the speakers say that they have reset."""

import json
import sys
import time
from collections.abc import Collection, Iterable, Mapping
from typing import Final, NamedTuple

import anyio
from prometheus_client.parser import text_string_to_metric_families

from chaos.errors import ChaosError
from chaos.stage import read_page
from chaos.website.site import Site

METRIC: Final = "vipring_relay_reset_connections"
BEYOND_LOAD_BALANCERS: Final = ("apiServer", "markedPod")
_RECORDED_WITHIN_S: Final = 20.0


class Series(NamedTuple):
    """The counter of one speaker's Pod for one kind of target."""

    node: str
    pod: str
    target: str


def parse(text: str) -> dict[str, int]:
    """The counter of each target in a speaker's metrics. Raises ChaosError without that metric."""
    for family in text_string_to_metric_families(text):
        if family.name == METRIC:
            return {
                one.labels["target"]: int(one.value) for one in family.samples if one.name.endswith("_total")
            }
    raise ChaosError(f"a speaker has no metric {METRIC}_total")


async def resets(site: Site, nodes: Iterable[str]) -> dict[Series, int]:
    """The counters of the speakers on these nodes. Raises ChaosError or ClusterError."""
    pods = await site.stage.speaker_pods()
    found: dict[Series, int] = {}
    for node in nodes:
        pod = pods[node].metadata.name
        counters = parse((await read_page(site.lab, pods[node], "metrics")).decode())
        found |= {Series(node, pod, target): count for target, count in counters.items()}
    return found


async def in_timeline(site: Site, node: str, count: int) -> bool:
    """Whether `vipring timeline` comes to show so many resets, and at least one, for the node's last death."""
    command = [
        sys.executable,
        "-m",
        "vipring",
        "timeline",
        f"--kubeconfig={site.lab.kubeconfig}",
        "--output=json",
    ]
    deadline = time.monotonic() + _RECORDED_WITHIN_S
    while count and time.monotonic() < deadline:
        done = await anyio.run_process(command, check=False)
        entries = [] if done.returncode else json.loads(done.stdout)["resets"]
        if [sum(entry["connections"].values()) for entry in entries if entry["node"] == node][-1:] == [count]:
            return True
    return False


def increase(
    before: Mapping[Series, int],
    after: Mapping[Series, int],
    *,
    node: str = "",
    targets: Collection[str] = (),
) -> int:
    """The sum over one node or all, and over some targets or all. A counter that has fallen began at zero again."""
    return sum(
        count - before.get(series, 0) if count >= before.get(series, 0) else count
        for series, count in after.items()
        if node in {"", series.node} and (not targets or series.target in targets)
    )
