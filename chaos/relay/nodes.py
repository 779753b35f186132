"""The cases that need real kubelets and the chart.

They play reboots, drains, restarts of a node's daemons, and Helm's commands.
"""

import contextlib
import itertools
import re
import signal
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Sequence
from functools import partial
from typing import Final

import anyio
import msgspec
from anyio.abc import TaskStatus

from chaos import install, released
from chaos.errors import ChaosError
from chaos.lab.network import awkward
from chaos.lab.network.switch import SWITCH
from chaos.relay import cases, drain
from chaos.relay.cases import Case
from chaos.relay.site import CLUSTER, LOCAL, WITHIN_S, Site
from chaos.relay.surveys import Diagnosis, Wait
from chaos.scenarios.acts.pods import roll, speakers_rolled
from chaos.stage import until
from cluster.objects import EndpointSlice, Node, Pod

ROUTES_AFTER_S: Final = 25.0
ADDRESS_WITHIN_S: Final = 30.0
SETTLED_WITHIN_S: Final = 30.0
_KUBE_PROXY: Final = "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy"
_NAMESPACE: Final = f"namespaces/{install.NAMESPACE}"
_POOLS: Final = f"/apis/metallb.io/v1beta1/{_NAMESPACE}/ipaddresspools"
_SERVICES: Final = "/api/v1/namespaces/default/services"
_SLICES: Final = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"

_numbers: Final = itertools.count()


# -- nothing is wrong ---------------------------------------------------------------------------------------


async def _diagnosis(site: Site) -> Diagnosis:
    """It is asked again for a while, because a new installation has notes that pass."""
    command = [sys.executable, "-P", "-m", "vipring", "doctor", f"--kubeconfig={site.lab.kubeconfig}"]
    end = time.monotonic() + SETTLED_WITHIN_S
    while True:
        done = await anyio.run_process(command, stderr=subprocess.STDOUT, check=False)
        said = Diagnosis(done.returncode, tuple(done.stdout.decode().splitlines()))
        if said.kept or time.monotonic() > end:
            return said


# -- a node boots -------------------------------------------------------------------------------------------


@contextlib.asynccontextmanager
async def _owner_just_died(site: Site) -> AsyncIterator[None]:
    """Kubernetes has not noticed it, so the owner's Pod still counts as ready."""
    await site.arrange()
    await site.power_off(site.owner)
    await site.stage.ring_is(site.up, WITHIN_S)
    yield


async def _boot(site: Site) -> None:
    await site.power_on(site.owner)
    await site.settled()


async def _boot_without_pod_routes(site: Site) -> None:
    """Until its routes come, the node's packets to other nodes' Pods follow the default route and vanish."""
    owner = site.lab.plan.node(site.owner)
    others = [node for node in site.lab.plan.nodes if node != owner]

    async def change(routes: str, rules: str) -> None:
        for other in others:
            pods = str(other.pod_network)
            await awkward.run(
                site.lab, SWITCH, ["ip", "rule", rules, "iif", "br-data", "to", pods, "blackhole"]
            )
            await awkward.run(site.lab, owner.name, ["ip", "route", routes, pods, "via", str(other.address)])

    await site.power_on(site.owner)
    due = anyio.current_time() + ROUTES_AFTER_S
    await change(routes="del", rules="add")
    await anyio.sleep_until(due)
    await change(routes="add", rules="del")
    await site.settled()


# -- a node's daemons restart -------------------------------------------------------------------------------


class _SliceEvent(msgspec.Struct):
    object: EndpointSlice


async def _note_unready(site: Site, *, task_status: TaskStatus[None]) -> None:
    """Add the nodes to `site.unready` on which an endpoint that exists now stops being ready. A poll could miss it."""
    api = site.lab.api
    selector = f"kubernetes.io/service-name={LOCAL}"
    slices, version = await api.list(_SLICES, EndpointSlice, label_selector=selector)
    known = [one.addresses for piece in slices for one in piece.endpoints or ()]
    async with api.watch(_SLICES, {"labelSelector": selector, "resourceVersion": version}) as chunks:
        task_status.started()
        rest = b""
        async for chunk in chunks:
            lines, _, rest = (rest + chunk).rpartition(b"\n")
            for event in msgspec.json.Decoder(_SliceEvent).decode_lines(lines):
                site.unready.update(
                    one.node_name or ""
                    for one in event.object.endpoints or ()
                    if one.addresses in known and one.conditions.ready is False
                )


async def _restart(site: Site, *, daemon: str) -> None:
    """Before Kubernetes 1.35, a restarted kubelet may report a Pod as not ready until it has probed it (KEP-4781)."""
    before = list(site.pods)
    async with anyio.create_task_group() as tasks:
        await tasks.start(_note_unready, site)
        for node in site.up:
            await site.lab.kill(node, daemon, signal.SIGTERM)
        # A kubelet starts a Pod only after it has dealt with those that it found running.
        await site.add_pods(site.up)
        await site.settled()
        tasks.cancel_scope.cancel()
    for name in site.pods.keys() - before:
        await site.remove_pod(name, grace_s=600)
    await site.settled()


async def _restart_kube_proxy(site: Site) -> None:
    await roll(site.stage, _KUBE_PROXY)


# -- Helm ---------------------------------------------------------------------------------------------------


async def _rolled(site: Site) -> None:
    # Helm's --wait returns before the last speaker is ready.
    await speakers_rolled(site.stage)
    await site.settled()


async def _upgrade(site: Site) -> None:
    await site.helm.upgrade("--wait")
    await _rolled(site)


async def _roll_back(site: Site) -> None:
    await site.helm.roll_back()
    await _rolled(site)


async def _unused_chains(site: Site) -> int:
    """The relay's chains without a rule."""
    tables = [await site.lab.run(node, ["nft", "--terse", "list table ip vipring_relay"]) for node in site.up]
    return sum(len(re.findall(r"chain \w+ \{\s*(?:type .*;\s*)?\}", text)) for _, text in tables)


async def _address_conflicts(site: Site) -> int:
    """The Events by which speakers report another machine, as which they see one whose signature they cannot verify."""
    events, _ = await site.lab.api.list("/api/v1/events", msgspec.Raw, field_selector="reason=foreignAnswer")
    return len(events)


_NEVER_IN_AN_UPGRADE: Final = {"unused chains": _unused_chains, "address conflicts": _address_conflicts}


@contextlib.asynccontextmanager
async def _on_release(site: Site) -> AsyncIterator[None]:
    await site.arrange()
    if site.helm.revisions[-1] != released.LATEST:
        await _install_release(site)
    yield


async def _install_release(site: Site) -> None:
    """As in a cluster that never ran today's vipring."""
    await site.helm.uninstall()

    async def gone() -> bool:
        pods, _ = await site.lab.api.list(f"/api/v1/{_NAMESPACE}/pods", Pod)
        return not pods

    await until("vipring's Pods do not end", gone, WITHIN_S)
    await cases.delete_relay_tables(site)
    await site.helm.install(released.LATEST)
    await site.arrange()


@contextlib.asynccontextmanager
async def _upgraded_from_release(site: Site) -> AsyncIterator[None]:
    if site.helm.revisions[-2:] != [released.LATEST, None]:
        async with _on_release(site):
            await _upgrade(site)
    await site.arrange()
    yield


class _Holder(msgspec.Struct, rename="camel"):
    holder_identity: str


class _Lease(msgspec.Struct):
    spec: _Holder


async def _controller_dies(site: Site, *, leader: bool) -> str:
    api = site.lab.api
    lease = await api.get(f"/apis/coordination.k8s.io/v1/{_NAMESPACE}/leases/vipring-controller", _Lease)
    pods, _ = await api.list(f"/api/v1/{_NAMESPACE}/pods", Pod, label_selector="component=controller")
    leads = {pod.spec.node_name: lease.spec.holder_identity.startswith(pod.metadata.name) for pod in pods}
    node = next((node for node in leads if leads[node] == leader), None)
    if node is None:
        raise ChaosError(f"no node has the {'leading' if leader else 'other'} controller alone")
    await site.power_off(node)
    return node


async def _leader_dies(site: Site) -> None:
    await _controller_dies(site, leader=True)


async def _power_off_standby(site: Site) -> None:
    node = await _controller_dies(site, leader=False)

    async def noticed() -> bool:
        conditions = (await site.lab.api.get(f"/api/v1/nodes/{node}", Node)).status.conditions
        return any((one.type, one.status) == ("Ready", "Unknown") for one in conditions)

    await until(f"{node} stays Ready", noticed, WITHIN_S)


async def _upgrade_and_time_services(site: Site, *, options: Sequence[str] = ()) -> Wait:
    """Services are created for a while, because a controller may serve the first one and then be deleted."""
    await site.helm.upgrade(f"--set-string=controller.podAnnotations.restarted={next(_numbers)}", *options)
    longest_s = 0.0
    end = time.monotonic() + ADDRESS_WITHIN_S
    while (began := time.monotonic()) < end:
        name = f"new-{next(_numbers)}"
        await site.lab.apply(install.echo_service(name))
        with contextlib.suppress(ChaosError):
            await site.stage.external_ips([name], 2 * ADDRESS_WITHIN_S)
        longest_s = max(longest_s, time.monotonic() - began)
        await site.lab.api.delete(f"{_SERVICES}/{name}")
        await anyio.sleep(1)
    return Wait("a new Service's address", longest_s, ADDRESS_WITHIN_S)


# -- a cold start with an invalid pool ----------------------------------------------------------------------


@contextlib.asynccontextmanager
async def _pools_overlap(site: Site) -> AsyncIterator[None]:
    await site.arrange()
    pool, _ = install.resources(*site.variant.family.wide_pool)
    await site.lab.apply({**pool, "metadata": {"name": "overlapping", "namespace": install.NAMESPACE}})
    yield
    await site.lab.api.delete(f"{_POOLS}/overlapping")


async def _cold_start(site: Site) -> Wait:
    for node in site.up:
        await site.power_off(node)
    for node in site.stage.nodes:
        await site.power_on(node)
    began = time.monotonic()
    with contextlib.ExitStack() as stack:
        clients = [await site.start_client("requests", service, 1000) for service in (CLUSTER, LOCAL)]
        for client in clients:
            stack.callback(client.kill)

        async def answering() -> bool:
            return all(client.record().clean_s(began) >= 1.5 for client in clients)

        try:
            await until("the addresses do not answer", answering, WITHIN_S)
        except ChaosError:
            for service, client in zip((CLUSTER, LOCAL), clients, strict=True):
                print(f"  the last requests to {service}: {client.record().requests[-5:]}", flush=True)
    return Wait("every address after the boot", time.monotonic() - began, WITHIN_S)


async def _nothing(_: Site) -> None:
    """The survey acts itself."""


def _drain(name: str, whose: str, place: int, *, spread: bool = False) -> Case:
    """Only long connections under policy Local are judged.

    Those under policy Cluster end with the node that accepted them.
    """
    return Case(
        name=name,
        summary=f"with the flag{' and spreading' * spread}, {whose} is drained, rebooted and uncordoned",
        setting=partial(drain.with_flag, spread=spread),
        act=partial(drain.drain_and_reboot, place=place),
        clients=(("requests", CLUSTER), ("requests", LOCAL), ("connections", LOCAL), ("arrivals", LOCAL)),
        never={"broken downloads": drain.broken_downloads},
    )


HEALTHY: Final = Case(
    name="healthy",
    summary="`vipring doctor` examines a new installation",
    act=_nothing,
    clients=(),
    surveys=[_diagnosis],
)
CORDON_CASES: Final = (
    Case(
        name="cordon-flag",
        summary="`helm upgrade` turns on `--cordon-is-maintenance` while the owner is cordoned",
        setting=drain.owner_cordoned,
        act=drain.turn_flag_on,
    ),
    Case(
        name="all-cordoned",
        summary="with the flag, all nodes are cordoned",
        setting=drain.with_flag,
        act=drain.cordon_all,
    ),
    _drain("drain-owner", "the owner", 0),
    _drain("drain-second", "the second node", 1),
    _drain("drain-third", "the third node", 2),
    _drain("drain-spread-owner", "the owner", 0, spread=True),
    _drain("drain-spread-second", "the second node", 1, spread=True),
    Case(
        name="cordon-flag-upgrade",
        summary="`helm upgrade` from the previous release turns on the flag while the owner is cordoned",
        setting=partial(drain.owner_cordoned, setting=_on_release),
        act=drain.turn_flag_on,
    ),
)
_ALL: Final = (
    HEALTHY,
    *(cases.CASES[name] for name in ("maintenance", "maintenance-ends", "restart", "rolling-update")),
    *(
        Case(
            name=f"restart-{name}",
            summary=f"{name} restarts on every node",
            act=partial(_restart, daemon=name),
        )
        for name in ("kubelet", "containerd")
    ),
    Case(name="restart-kube-proxy", summary="kube-proxy restarts on every node", act=_restart_kube_proxy),
    *(cases.CASES[name] for name in ("other-dies", "owner-dies", "node-returns")),
    Case(
        name="reboot",
        summary="the owner returns before Kubernetes has noticed its death",
        setting=_owner_just_died,
        act=_boot,
    ),
    Case(
        name="late-pod-routes",
        summary=f"the same, and its routes to Pods come {ROUTES_AFTER_S:g} s after the boot",
        setting=_owner_just_died,
        act=_boot_without_pod_routes,
    ),
    Case(
        name="invalid-pool",
        summary="two pools overlap, and then all nodes start cold",
        setting=_pools_overlap,
        act=_nothing,
        clients=(),
        surveys=[_cold_start],
    ),
    Case(
        name="upgrade-leader-down",
        summary="`helm upgrade --no-hooks` changes the controllers just after the leader's node has lost power",
        act=_leader_dies,
        clients=(),
        # The node still counts as Ready. If the hook's Job went there, Helm would wait and change nothing.
        surveys=[partial(_upgrade_and_time_services, options=["--no-hooks"])],
    ),
    *CORDON_CASES,
    Case(
        name="helm-upgrade",
        summary="`helm upgrade` from the previous release",
        setting=_on_release,
        act=_upgrade,
        never=_NEVER_IN_AN_UPGRADE,
    ),
    Case(
        name="helm-rollback",
        summary="`helm rollback` of that",
        setting=_upgraded_from_release,
        act=_roll_back,
        never=_NEVER_IN_AN_UPGRADE,
    ),
    Case(
        name="upgrade-standby-down",
        summary="`helm upgrade` from the previous release while the other controller's node is down",
        setting=_on_release,
        act=_power_off_standby,
        clients=(),
        surveys=[_upgrade_and_time_services],
    ),
)
CASES: Final = {case.name: case for case in _ALL}
"""With the relay's main cases, in an order in which each leaves little to do for the next.

`helm-rollback` leaves the release installed, and only the cases of Helm replace it."""
