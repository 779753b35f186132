"""Under policy Local, the owner's node is drained while its backend keeps serving for a few seconds.

The node is then uncordoned, and gets a new backend.
"""

import time
from typing import Final

import anyio
import msgspec

from chaos import install
from chaos.scenarios.model import ALWAYS, Scenario
from chaos.stage import Stage, until

_SERVES_ON_S: Final = 3
"""The backend keeps answering for this many seconds after SIGTERM."""
_MOVED_WITHIN_S: Final = 10.0


def _patient(node: str, name: str) -> dict[str, object]:
    """Return an echo Pod that ignores SIGTERM, and so serves until its grace period ends."""
    container = {
        "name": "echo",
        "image": install.ECHO_IMAGE,
        "command": ["sh", "-c", "trap : TERM; python3 -P -m chaos.lab.echo & wait; wait"],
        "ports": [{"containerPort": install.ECHO_PORT, "protocol": "UDP"}],
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "labels": {install.BACKEND_LABEL: "yes"}},
        "spec": {
            "nodeName": node,
            "terminationGracePeriodSeconds": _SERVES_ON_S,
            "containers": [container],
        },
    }


async def _serve_locally(stage: Stage, node: str) -> None:
    """Set all Services to policy Local, and give the node a backend that terminates slowly."""
    for service in await stage.services():
        policy = {"spec": {"externalTrafficPolicy": "Local"}}
        await stage.lab.api.patch(f"/api/v1/namespaces/default/services/{service}", policy, msgspec.Raw)
    await stage.lab.apply([_patient(node, f"first-{stage.scene.number}")])

    async def ready() -> bool:
        return set(stage.nodes) <= set(await stage.ready_nodes())

    await until(f"{node} has no backend", ready, 30)


async def _owned(stage: Stage, node: str, *, owned: bool) -> None:
    """Wait until all speakers agree on whether the node owns the client's address."""

    async def agreed() -> bool:
        views = await stage.statuses(stage.nodes)
        return all((view.owner(stage.scene.vip) == node) is owned for view in views.values())

    await until(f"{node} does not {'get' if owned else 'let go of'} its address", agreed, _MOVED_WITHIN_S)


async def _drain(stage: Stage, node: str) -> float:
    """Cordon the node and delete its backend, like `kubectl drain`. Then uncordon it, and start a new one."""
    pods = "/api/v1/namespaces/default/pods"
    number = stage.scene.number
    await stage.cordon(node, True)
    started = time.monotonic()
    await stage.lab.api.delete(f"{pods}/first-{number}")
    await _owned(stage, node, owned=False)
    stage.scene.facts["cleared_s"] = time.monotonic() - started
    await anyio.sleep(_SERVES_ON_S)
    await stage.cordon(node, False)
    await stage.lab.apply([_patient(node, f"second-{number}")])
    await _owned(stage, node, owned=True)
    return started


async def _end(stage: Stage, node: str) -> None:
    """Delete the scenario's backend. The runner then restores the usual one."""
    await stage.cordon(node, False)
    await stage.lab.api.delete(f"/api/v1/namespaces/default/pods/second-{stage.scene.number}")


SCENARIO = Scenario(
    name="drain",
    summary=(
        "the owner's node is drained under policy Local; "
        f"its backend serves for {_SERVES_ON_S} s yet; then it gets a new one"
    ),
    before=_serve_locally,
    fault=_drain,
    after=_end,
    detected_by=frozenset({"ownerChanged"}),
    rate=1000.0,
    promise={**ALWAYS, "lost": 0, "no_owner_s": 0.1},
    in_tests=True,
)
