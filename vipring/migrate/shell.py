"""Reads the cluster for a move, and takes its steps, with the user's own rights. Everything raises MigrateError or ClusterError."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Final

import anyio
import msgspec

from cluster.client import ApiClient
from cluster.config.resources.kinds import CONFIGURING
from cluster.errors import ApiError, UnreachableError
from cluster.objects import Service
from cluster.text import few
from vipring.live import read_cluster
from vipring.migrate import checks, planner
from vipring.migrate.errors import MigrateError
from vipring.migrate.metallb import CRDS, workloads
from vipring.migrate.objects import CRD, WEBHOOKS, Ref, Store, Tree, at, covers, ref_of, stored
from vipring.migrate.steps import Action, Delete, End, Move, Observed, Patch, Pods, Put, Ready, Right, rights
from vipring.migrate.workloads import Workload
from vipring.plan import plan
from vipring.pods import RunningPod
from vipring.source import NO_SERVICE, SourceError, Where, ask

_POLL_S: Final = 0.25
_REVIEWS: Final = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
_IN_NAMESPACE: Final = (
    *("DaemonSet", "Deployment", "Pod", "Service", "ConfigMap", "Secret", "Role", "RoleBinding", "Lease"),
    *("AddressPool", *(kind.name for kind in CONFIGURING)),
)
_EVERYWHERE: Final = ("Node", "ClusterRole", "ClusterRoleBinding", WEBHOOKS, "FRRConfiguration")
_FOR_PLAN: Final = ("Service", "EndpointSlice", "Namespace")


class Cluster:
    """One cluster. No action takes longer than `timeout_s`, and `tell` hears of each step before it begins."""

    def __init__(
        self, client: ApiClient, namespace: str, timeout_s: float, tell: Callable[[str], None]
    ) -> None:
        self._client = client
        self._namespace = namespace
        self._timeout_s = timeout_s
        self._tell = tell

    async def look(self, shipped: Store, image: str | None, *, back: bool, skipped: Collection[str]) -> Move:
        """The move, with all reasons against it. Changes nothing."""
        lists = [*(Ref(kind, self._namespace) for kind in _IN_NAMESPACE), *map(Ref, _EVERYWHERE)]
        needed = [Right("get", Ref(CRD)), *(Right("list", ref) for ref in (*lists, *map(Ref, _FOR_PLAN)))]
        if lacking := await self._lacking(needed):
            return Move(refusals=lacking)
        cluster = await self._read(lists)
        if back:
            move = planner.back(cluster, self._namespace, shipped, skipped)
        else:
            move = planner.forward(cluster, self._namespace, shipped, image, skipped)
            speaker, _ = workloads(cluster, self._namespace)
            objects = await read_cluster(self._client, self._namespace)
            planned = plan(objects, namespace=self._namespace, lb_class=speaker.setting("lb-class"))
            move.refusals += checks.of_kubernetes(await self._client.get("/version", Tree))
            move.refusals += checks.of_configuration(planned)
            move.notes += [line for line in planned.errors + planned.remarks if line not in move.refusals]
        move.refusals += await self._lacking(right for action in move.actions for right in rights(action))
        if not move.refusals:
            move.refusals += await self._rehearse(move)
        return move

    async def take(self, move: Move, done: list[str]) -> None:
        """Take the steps, and add the title of each to `done`."""
        before = await self._addresses()
        for number, step in enumerate(move.steps, 1):
            self._tell(f"{number}/{len(move.steps)} {step.title}")
            for action in step.actions:
                await self._until(partial(self._act, action))
            replaced = any(isinstance(action, Ready) for action in step.actions)
            if replaced and (lost := checks.lost(before, await self._addresses())):
                raise MigrateError(lost)
            done.append(step.title)

    async def _read(self, lists: Iterable[Ref]) -> Store:
        trees = [tree for ref in CRDS if (tree := await self._get(ref))]
        for ref in lists:
            with _if_there():
                # A record of Helm can have a megabyte.
                items, _ = await self._client.list(ref.path, Tree, limit=40)
                trees += [{"apiVersion": ref.api_version, "kind": ref.kind, **item} for item in items]
        return stored(trees)

    async def _lacking(self, needed: Iterable[Right]) -> list[str]:
        lines = []
        for right in dict.fromkeys(needed):
            resource, _, group = right.on.resource.partition(".")
            asked = {"verb": right.verb, "group": group, "resource": resource}
            asked |= {"subresource": right.subresource, "namespace": right.on.namespace}
            review = await self._client.create(_REVIEWS, {"spec": {"resourceAttributes": asked}}, Tree)
            if not at(review, "status").get("allowed"):
                lines.append(f"your kubeconfig lacks a right: {right}")
        return lines

    async def _rehearse(self, move: Move) -> list[str]:
        """What validation and the cluster's admission policies say against the objects."""
        lines, seen = [], set()
        for action in move.actions:
            if isinstance(action, Put) and (ref := ref_of(action.tree)) not in seen:
                seen.add(ref)
                try:
                    await self._put(action, dryRun="All")
                except ApiError as error:
                    if not error.conflict:
                        lines.append(f"the API server would refuse {ref}: {error.message}")
        return lines

    async def _until(self, attempt: Callable[[], Awaitable[str]]) -> None:
        """Repeat an attempt until it names nothing to wait for. The API server may be behind an address that just moves."""
        deadline = anyio.current_time() + self._timeout_s
        while True:
            try:
                pending = await attempt()
            except (ApiError, UnreachableError) as error:
                if isinstance(error, ApiError) and not (error.transient or error.conflict):
                    raise
                pending = str(error)
            if not pending:
                return
            if anyio.current_time() > deadline:
                raise MigrateError(f"after {self._timeout_s:g} s: {pending}")
            await anyio.sleep(_POLL_S)

    async def _act(self, action: Action) -> str:
        """One attempt. Returns what is still to wait for."""
        match action:
            case Put():
                await self._put(action)
            case Patch(ref, body):
                patched = await self._client.patch(ref.path, body, Tree)
                # For a moment after a CRD has changed, the API server still drops the new fields.
                return "" if covers(patched, body) else f"{ref} does not take the change"
            case Delete(ref, orphan, wait):
                with _if_there():
                    await self._client.delete(
                        ref.path, propagationPolicy="Orphan" if orphan else "Background"
                    )
                return f"{ref} is still there" if wait and await self._get(ref) else ""
            case Observed(ref):
                return checks.unobserved(Workload(await self._client.get(ref.path, Tree)), action)
            case End(pods):
                for pod in await self._pods(pods):
                    await self._until(
                        partial(self._act, Delete(Ref("Pod", pods.namespace, pod.metadata.name)))
                    )
            case Ready():
                return await self._ready(action)
        return ""

    async def _put(self, put: Put, **params: str) -> None:
        ref = ref_of(put.tree)
        if live := await self._get(ref):
            metadata = put.tree["metadata"] | {"resourceVersion": live["metadata"]["resourceVersion"]}
            await self._client.replace(ref.path, put.tree | {"metadata": metadata}, msgspec.Raw, **params)
        else:
            await self._client.create(ref.collection.path, put.tree, msgspec.Raw, **params)

    async def _ready(self, wanted: Ready) -> str:
        pods = await self._pods(wanted.pods)
        ready = [pod for pod in pods if pod.ready]
        if not pods:
            return f"there is no new Pod: see `kubectl get events -n {self._namespace}`"
        if not ready:
            if why := checks.hopeless(pods):
                raise MigrateError(why)
            name = pods[0].metadata.name
            return f"Pod {name} is not ready: see `kubectl describe pod -n {self._namespace} {name}`, and its log"
        if not wanted.ring:
            return ""
        try:
            status = await ask(
                self._client, Where(namespace=self._namespace), ready, NO_SERVICE, lambda _: None
            )
        except SourceError as error:
            self._tell(f"the speaker is ready, but its ring is not checked: {error}")
            return ""
        missing = set(wanted.ring) - {each.name for each in status.ring.members if each.state == "alive"}
        return f"the ring of the speaker on {status.node} lacks {few(sorted(missing))}" if missing else ""

    async def _get(self, ref: Ref) -> Tree:
        """Empty where there is no such object."""
        try:
            return await self._client.get(ref.path, Tree)
        except ApiError as error:
            if error.not_found:
                return {}
            raise

    async def _pods(self, pods: Pods) -> list[RunningPod]:
        path = Ref("Pod", pods.namespace).path
        found, _ = await self._client.list(
            path, RunningPod, label_selector=pods.labels, field_selector=pods.fields
        )
        return found

    async def _addresses(self) -> dict[str, set[str]]:
        services, _ = await self._client.list(Ref("Service").path, Service)
        return {
            service.metadata.key: {each.ip for each in service.status.load_balancer.ingress}
            for service in services
            if service.spec.type == "LoadBalancer"
        }


@contextmanager
def _if_there() -> Iterator[None]:
    try:
        yield
    except ApiError as error:
        if not error.not_found:
            raise
