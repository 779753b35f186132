"""Times `vipring forecast` and `vipring doctor` in turn, against a generated cluster on loopback."""

import subprocess
import sys
import time
from pathlib import Path
from typing import Final

from chaos.errors import ChaosError
from tests.applications import Applications
from tests.clusterapi import served
from tests.clusters import Cluster

NODES: Final = 100
SERVICES: Final = 1000
_SITES: Final = 200
_RUNS: Final = 7
_SCREEN: Final = 30
_SINGLE: Final = range(199, SERVICES, 200)
"""The Services with one replica. All others have three."""


def measure(scratch: Path) -> dict[str, list[float]]:
    """The seconds of each run, by command.

    Raises ChaosError if one reads too little, or the forecast exceeds a screen.
    """
    cluster = Cluster(NODES, SERVICES, routed=4, reporters=("n1", "n2"))
    applications = Applications(cluster)
    nodes = list(cluster.nodes)
    for number, row in enumerate(cluster.rows):
        places = [nodes[(number + each) % NODES] for each in range(1 if number in _SINGLE else 3)]
        applications.add(row.services[0], *places, address=row.address)
    for number, row in enumerate(cluster.rows[-_SITES:]):
        applications.add_ingress(f"site-{number}.test", row.services[0], cluster.rows[1].address)
    seconds: dict[str, list[float]] = {"doctor": [], "forecast": []}
    said = {}
    with served(cluster, scratch) as api:
        applications.serve_by(api)
        for name in [*seconds] * _RUNS:
            began = time.monotonic()
            command = [sys.executable, "-m", "vipring", name, f"--kubeconfig={api.kubeconfig}"]
            said[name] = subprocess.run(command, capture_output=True, text=True, check=False).stdout
            seconds[name].append(round(time.monotonic() - began, 2))
    print(*said.values(), sep="\n")
    if (
        "SingleNodeService" not in said["doctor"]
        or "NotChecked" in said["doctor"]
        or "unknown" in said["forecast"]
    ):
        raise ChaosError("a command has not read the whole cluster")
    if len(said["forecast"].splitlines()) > _SCREEN or "one Pod" not in said["forecast"]:
        raise ChaosError("the first screen is too long, or lacks the Services with one replica")
    return seconds
