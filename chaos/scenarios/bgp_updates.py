"""Rolling updates and orderly reboots behind FRR.

Beside its echoes, the client opens TCP connections, so the relay runs.
"""

import signal
import time
from dataclasses import replace
from typing import Final

import anyio
import msgspec

from chaos import install
from chaos.errors import ChaosError
from chaos.instruments import running
from chaos.lab.apiserver.faults import Faults
from chaos.lab.plan import ROUTERS
from chaos.lab.settings import LabSettings
from chaos.rest import CALM_S, SETTLE_S
from chaos.routed import Routing, Way
from chaos.scenarios.acts.pods import speakers_rolled
from chaos.scenarios.bgp_power import FLOWS
from chaos.scenarios.model import ALWAYS, DETECTED_BY, Fault, Scenario, nothing
from chaos.scenarios.restart_speaker import roll, start_rollout
from chaos.stage import Stage, until
from cluster.errors import ClusterError

_SERVICE: Final = "echo-1"
_EXCLUDE_LABEL: Final = "node.kubernetes.io/exclude-from-external-load-balancers"
_SHUTDOWN_S: Final = 1.0
"""The time between the end of a node's containers and the end of its network."""
_TABLE: Final = "inet refuse_bgp"
_REFUSE: Final = (
    f"table {_TABLE} {{ chain input {{ type filter hook input priority 0; "
    "tcp dport 179 tcp flags syn reject with tcp reset; }; }"
)


def _way(stage: Stage) -> Way:
    assert stage.way is not None
    return stage.way


async def _serve_tcp(stage: Stage, _node: str) -> None:
    """Give a Service a TCP port, and wait until every relay has probe results for its neighbours."""
    ports = [{"name": each.lower(), "port": install.ECHO_PORT, "protocol": each} for each in ("UDP", "TCP")]
    path = f"/api/v1/namespaces/default/services/{_SERVICE}"
    await stage.lab.api.patch(path, {"spec": {"ports": ports}}, msgspec.Raw)

    async def decided() -> bool:
        return all(view.relay.decided for view in (await stage.statuses(stage.nodes)).values())

    await until("the relays do not judge their neighbours", decided, SETTLE_S)


def _with_requests(fault: Fault) -> Fault:
    """Wrap `fault`, so that a client opens 50 TCP connections a second and the failed ones are counted.

    The client starts before the fault, and stops `CALM_S` after the router has converged.
    """

    async def measured(stage: Stage, node: str) -> float:
        lab = stage.lab
        scene = stage.scene
        # Each run has its own source ports, because conntrack remembers those of the last one.
        first = 10_000 + scene.number % 4 * 5_000
        client = await running.start_traffic(
            lab.far_client_exec,
            lab.run_dir / "requests.jsonl",
            "requests",
            (await stage.services())[_SERVICE],
            install.ECHO_PORT,
            range(first, first + 5_000),
        )

        async def asking() -> bool:
            return bool(client.record().requests)

        async def at_rest() -> bool:
            return not await _way(stage).unrest(stage.nodes)

        try:
            await until("the client makes no request", asking, SETTLE_S)
            started = await fault(stage, node)
            await until("the router is not at rest", at_rest, SETTLE_S)
            await anyio.sleep(CALM_S)
            await client.stop()
            record = client.record()
        finally:
            client.kill()
        scene.facts["requests"] = len(record.requests)
        scene.facts["failed_requests"] = len(record.failed(0.0))
        return started

    return measured


async def _roll_with_lagging_watch(stage: Stage, node: str) -> float:
    """Roll the speakers while their watches of Pods deliver nothing. Their lists are still answered."""
    lagging = Faults(half_open_watches=True, users=("*:speaker",), resources=("pods",))
    await stage.lab.api.replace("/lab/faults", lagging, msgspec.Raw)
    try:
        return await roll(stage, node)
    finally:
        with anyio.CancelScope(shield=True):
            await stage.lab.api.replace("/lab/faults", Faults(), msgspec.Raw)


async def _drain(stage: Stage, node: str) -> None:
    """Cordon the node. The runner has already taken its backend out of service."""
    await _serve_tcp(stage, node)
    await stage.cordon(node, True)


async def _reboot(stage: Stage, node: str) -> float:
    """Reboot the node gracefully. Like systemd, this stops the speaker without deleting its Pod."""

    async def stopped() -> bool:
        try:
            await stage.status(node)
        except ClusterError:
            return True
        return False

    started = await stage.lab.kill(node, "speaker", signal.SIGTERM)
    await until(f"the speaker on {node} does not stop", stopped, SETTLE_S)
    await anyio.sleep(_SHUTDOWN_S)
    await stage.lab.power_off(node)
    await anyio.sleep(stage.scene.lasts_s)
    await stage.lab.power_on(node)
    await stage.ring_is(stage.nodes, SETTLE_S)
    return started


async def _uncordon(stage: Stage, node: str) -> None:
    await stage.cordon(node, False)


async def _exclude(stage: Stage, node: str, value: str | None) -> None:
    labels = {"metadata": {"labels": {_EXCLUDE_LABEL: value}}}
    await stage.lab.api.patch(f"/api/v1/nodes/{node}", labels, msgspec.Raw)


async def _unlist(stage: Stage, node: str) -> None:
    await _serve_tcp(stage, node)
    await _exclude(stage, node, "")
    await _way(stage).list_all_but({node})


async def _list_again(stage: Stage, node: str) -> None:
    await _exclude(stage, node, None)
    await _way(stage).list_all_but(set())


async def _nft(stage: Stage, command: str) -> None:
    code, said = await stage.lab.run(ROUTERS[_way(stage).routing.router].name, ["nft", command])
    if code:
        raise ChaosError(f"the router's firewall did not change: {said.strip()}")


async def _roll_without_sessions(stage: Stage, _node: str) -> float:
    """Start a rolling update while the router refuses new sessions.

    The update must wait at its first speaker, and finish once the router accepts sessions again.
    """
    scene = stage.scene
    old = {pod.metadata.uid for pod in (await stage.speaker_pods()).values()}

    async def renewed() -> list[str]:
        return [node for node, pod in (await stage.speaker_pods()).items() if pod.metadata.uid not in old]

    async def begun() -> bool:
        return bool(await stage.statuses(await renewed()))

    await _nft(stage, _REFUSE)
    try:
        started = time.monotonic()
        await start_rollout(stage)
        await until("no new speaker starts", begun, SETTLE_S)
        await anyio.sleep(scene.lasts_s)
        nodes = await renewed()
        views = await stage.statuses(nodes)
        sessions = await _way(stage).program.sessions()
        scene.facts["renewed_speakers"] = len(nodes)
        scene.facts["lost_sessions"] = len(stage.nodes) - sum(one.established for one in sessions.values())
        scene.require(
            not any(view.ready for view in views.values()), "a speaker without a session is unready"
        )
    finally:
        with anyio.CancelScope(shield=True):
            await _nft(stage, f"delete table {_TABLE}")
    await speakers_rolled(stage)
    return started


_LOSSLESS: Final = {**ALWAYS, "lost": 0, "failed_requests": 0}
_UPDATE = Scenario(
    name="bgp-update",
    summary="behind FRR with BFD all speakers are renewed, while the client also opens TCP connections",
    before=_serve_tcp,
    fault=_with_requests(roll),
    detected_by=DETECTED_BY,
    flows=FLOWS,
    routing=Routing(protected=False, bfd=True),
    # A stopped speaker must not start again before its node is off.
    settings=LabSettings(relay=True, restart_s=30.0),
    promise={**_LOSSLESS, "routes_changed": 0},
)
_REBOOT = replace(
    _UPDATE,
    name="bgp-reboot-drained",
    summary=(
        "behind FRR a drained node shuts down in order and boots again; "
        "speakers have their default flags, and there is no BFD"
    ),
    before=_drain,
    fault=_with_requests(_reboot),
    after=_uncordon,
    routing=Routing(protected=False),
    lasts_s=3.0,
    promise=_LOSSLESS,
)

SCENARIOS = (
    _UPDATE,
    replace(
        _UPDATE,
        name="bgp-update-unlisted",
        summary="the same while FRR refuses a node whose exclude label is honoured: the update has to end",
        before=_unlist,
        after=_list_again,
        speaker_flags=("--ignore-exclude-lb=false",),
    ),
    replace(
        _UPDATE,
        name="bgp-update-refused",
        summary="FRR keeps its sessions but refuses new ones for some time: an update has to wait at its first speaker",
        fault=_with_requests(_roll_without_sessions),
        lasts_s=15.0,
        promise={**_LOSSLESS, "renewed_speakers": 1, "lost_sessions": 1},
    ),
    replace(
        _UPDATE,
        name="bgp-update-lagging",
        summary=(
            "all speakers are renewed while their watches of Pods are silent, "
            "so none sees its Pod's deletion there"
        ),
        fault=_with_requests(_roll_with_lagging_watch),
    ),
    _REBOOT,
    replace(_REBOOT, name="bgp-reboot-drained-bfd", summary="the same with BFD", routing=_UPDATE.routing),
    replace(
        _REBOOT,
        name="bgp-reboot-undrained",
        summary="behind FRR a node shuts down in order without a drain or a cordon, and boots again; there is no BFD",
        before=_serve_tcp,
        after=nothing,
    ),
)
