"""One case in one lab: install MetalLB, and follow the manual there and back while a client sends requests."""

import contextlib
import itertools
import json
import time
from collections.abc import AsyncIterator
from typing import Any, Final

import anyio

from bench.switch import objects, router
from bench.switch.cases import WAYS, Case
from bench.switch.results import Command, Leg, State, Trip
from bench.switch.shell import Shell
from chaos.errors import ChaosError
from chaos.install import NAMESPACE
from chaos.instruments import running
from chaos.instruments.webclient import Client
from chaos.lab.lab import Lab
from chaos.lab.plan import FAR_CLIENT
from chaos.lab.settings import LabSettings
from chaos.stage import until
from chaos.website import clients

SETTINGS: Final = LabSettings(kubernetes="real", kubelet=True, ipv6=False, routers=("frr",), webhooks=True)
_CALM_S: Final = 5.0
_REST_WITHIN_S: Final = 180.0
_COMMAND_WITHIN_S: Final = 600.0
_KEPT_PORTS: Final = 1000
_FIRST_KEPT_PORT: Final = 47000
"""Above the ports of the clients that send requests."""
_KINDS: Final = "daemonsets,deployments,pods,validatingwebhookconfigurations,events"
_FRR_KINDS: Final = "frrconfigurations,bgpsessionstates,frrnodestates"


async def play(lab: Lab, shell: Shell, case: Case, trip: Trip, *, pause: bool) -> None:
    """Fill `trip`. Raises ChaosError, LabError or ClusterError."""
    await _install(lab, shell, case)
    trip.before = await router.state(lab)
    await _keep_objects(shell, "before")
    ports = itertools.count(_FIRST_KEPT_PORT, _KEPT_PORTS)
    for name, lines in WAYS[case.way].items():
        if pause:
            await shell.pause(f"before the way {name}")
        leg = await _play_leg(lab, shell, name, lines, trip.before, ports)
        trip.legs[name] = leg
        await _keep_objects(shell, name)
        if any(command.status for command in leg.commands):
            return


async def _install(lab: Lab, shell: Shell, case: Case) -> None:
    (lab.run_dir / "values.yaml").write_text(case.values)
    resources = {"apiVersion": "v1", "kind": "List", "items": objects.resources(case)}
    (lab.run_dir / "resources.json").write_text(json.dumps(resources))
    await router.set_neighbours(lab, objects.node_asn(case))
    await lab.apply(objects.workloads())
    await shell.require(
        f"helm install metallb $METALLB -n {NAMESPACE} --create-namespace -f values.yaml --wait"
    )

    async def try_to_apply() -> bool:
        status = await shell.run("kubectl apply -f resources.json")
        return status == 0

    await until("MetalLB's webhooks refuse the resources", try_to_apply, 30)
    _, unrest = await _wait_for_rest(lab)
    if unrest:
        raise ChaosError(f"MetalLB does not come to rest: {unrest}")


async def _keep_objects(shell: Shell, when: str) -> None:
    get = f"kubectl get -n {NAMESPACE} -o yaml --show-managed-fields"
    await shell.run(f"{get} {_KINDS} > objects-{when}.out; {get} {_FRR_KINDS} > frr-k8s-{when}.out")


async def _play_leg(
    lab: Lab,
    shell: Shell,
    direction: str,
    lines: tuple[str, ...],
    before: State,
    ports: itertools.count[int],
) -> Leg:
    senders = [Client(name, address) for name, address in before.addresses.items()]
    commands = []
    async with (
        clients.running(lab.run_dir, {direction: (lab.entrance(FAR_CLIENT.name), senders)}) as sent,
        _holding_connections(lab, before, ports) as connections,
    ):
        now = time.monotonic()
        if not await sent.clean_for(1.0, since=now, until=now + 30):
            raise ChaosError("requests fail before the move")
        async with router.watching(lab, list(before.addresses.values())) as changes:
            began = time.monotonic()
            for line in lines:
                at = round(time.monotonic() - began, 1)
                print(f"  $ {line}", flush=True)
                status = -1
                with anyio.move_on_after(_COMMAND_WITHIN_S):
                    status = await shell.run(line)
                commands.append(Command(line, at, round(time.monotonic() - began, 1), status))
                if status:
                    break
            rested, unrest = await _wait_for_rest(lab)
        requests = [request for request in sent.requests() if request.started >= began]
    errors = {name: [request.error for request in requests if request.client == name] for name in sent.names}
    return Leg(
        commands=commands,
        seconds=round(rested - began, 1),
        changes=changes,
        requests={name: _count(found) for name, found in errors.items()},
        connections=connections,
        after=await router.state(lab),
        unrest=unrest,
    )


def _count(errors: list[str]) -> tuple[int, int]:
    return sum(map(bool, errors)), len(errors)


@contextlib.asynccontextmanager
async def _holding_connections(
    lab: Lab, before: State, ports: itertools.count[int]
) -> AsyncIterator[dict[str, tuple[int, int]]]:
    """Hold connections to a Service of each policy. At the end, the result gets the broken ones and all."""
    kept: dict[str, running.Traffic] = {}
    fates: dict[str, tuple[int, int]] = {}

    async def opened() -> bool:
        return all(client.record().ready for client in kept.values())

    with contextlib.ExitStack() as stack:
        for name in ("cluster", "local"):
            first = next(ports)
            file = lab.run_dir / f"connections-{first}.jsonl"
            sources = range(first, first + _KEPT_PORTS)
            kept[name] = await running.start_traffic(
                lab.far_client_exec, file, "connections", before.addresses[name], 80, sources, http=True
            )
            stack.callback(kept[name].kill)
        await until("the connections do not open", opened, 60)
        yield fates
        async with anyio.create_task_group() as tasks:
            for client in kept.values():
                tasks.start_soon(client.stop)
    for name, client in kept.items():
        fates[name] = _count([connection.error for connection in client.record().connections])


async def _wait_for_rest(lab: Lab) -> tuple[float, str]:
    """Wait until nothing has been missing for _CALM_S. Returns since when, or else what is still missing."""
    since = time.monotonic()
    deadline = since + _REST_WITHIN_S
    while True:
        unrest = await _unrest(lab)
        if unrest:
            since = time.monotonic()
            if since > deadline:
                return since, unrest
        elif time.monotonic() >= since + _CALM_S:
            return since, ""
        await anyio.sleep(1)


async def _unrest(lab: Lab) -> str:
    for kind in ("daemonsets", "deployments"):
        listed = await lab.api.get(f"/apis/apps/v1/namespaces/{NAMESPACE}/{kind}", dict[str, Any])
        for workload in listed["items"]:
            if not _rolled_out(workload):
                return f"{workload['metadata']['name']} is not rolled out"
    now = await router.state(lab)
    for name, wanted in objects.NEXT_HOPS.items():
        paths = now.paths.get(f"{now.addresses.get(name)}/32", {})
        if len(paths) != wanted or any(path.endswith("stale") for path in paths.values()):
            return f"the router's paths to the Service {name} are {paths}"
    return "" if now.bfd == list(lab.nodes) else f"BFD is up only with {now.bfd}"


def _rolled_out(workload: dict[str, Any]) -> bool:
    status = workload["status"]
    wanted = workload["spec"].get("replicas", status.get("desiredNumberScheduled"))
    counts = (
        ("replicas", "updatedReplicas", "readyReplicas")
        if "replicas" in workload["spec"]
        else ("updatedNumberScheduled", "numberReady")
    )
    seen = status.get("observedGeneration") == workload["metadata"]["generation"]
    return seen and all(status.get(name, 0) == wanted for name in counts)
