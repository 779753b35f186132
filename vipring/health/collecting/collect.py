"""Fills snapshots: asks the API server, and through it every speaker, controller and reporter. A shell.

Each question runs as a task of its own and leaves its answer behind. A snapshot starts the questions that are due, waits
a moment for them, and takes whatever answers there are. So a question that hangs holds up no later snapshot.
"""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final

import anyio
from anyio.abc import TaskGroup
from msgspec.structs import replace

from cluster.errors import ClusterError
from cluster.services.inventory import VIEW, Inventory
from cluster.times import timestamp
from controller.status import ControllerStatus
from reporter.status import ReporterStatus
from speaker.status import BRIEF, TABLE, SpeakerStatus
from vipring.health.checks.installation import check_sight
from vipring.health.checks.speakers import down_nodes
from vipring.health.collecting import objects
from vipring.health.collecting.answers import as_brief, as_table, current_pods, has_changed, teller
from vipring.health.collecting.comparison import compare
from vipring.health.collecting.resources import read_resources
from vipring.health.snapshot import (
    INVENTORY,
    RESOURCES,
    Comparison,
    Controller,
    EndpointFacts,
    NodeFacts,
    PodFacts,
    Reporter,
    ResourceFacts,
    ServiceFacts,
    Snapshot,
    Speaker,
)
from vipring.kube import pods
from vipring.kube.apitypes import DetailedService, PodSlice, Workload
from vipring.kube.client import (
    FORBIDDEN,
    NO_SERVICE,
    SourceError,
    Where,
    fetch_status,
    load_balancers,
    proxied,
)
from vipring.kube.fanout import AT_ONCE, WAIT_S, Fanout, Silence
from vipring.kube.objects import Ref
from vipring.kube.scale import Progress, is_large, no_progress
from vipring.kube.scheduling import PlacedNode

if TYPE_CHECKING:
    from cluster.api.client import ApiClient

LATER_S: Final = 0.25
"""How long a snapshot after the first one waits for answers. Those that come later go into the next one."""
CHOICE_S: Final = 0.3
"""How long the first snapshot waits for more speakers, after the first has answered, to choose one for the table.
A higher value slows every command while a speaker is silent."""
BRIEFS_PER_S: Final = 25
"""How many speakers a second are asked again. A large cluster's take turns."""
SWEEP_S: Final = 5.0
"""When a speaker tells of a change, all are asked at once, but at most this often.
With a lower value, a cluster that keeps changing gets more requests."""
ROWS_PER_S: Final = 500
"""How many rows of the table a second are fetched again, since they cost the speaker time."""
SMALL: Final = 2000
"""Up to this product of speakers and addresses, speakers of an earlier version are asked for their full status."""
PODS_S: Final = 2.0
OBJECTS_S: Final = 15.0
"""How long lists are kept: of the Pods, and of the other objects.
Lower values load the API server more. With higher ones, findings rest on older objects."""
REST: Final = 10.0
"""A list is also kept this many times as long as it took."""
_PROGRESS_S: Final = 0.2
_ENDPOINTS: Final = "endpointslices"


@dataclass(slots=True)
class _Question:
    """One thing that is asked again and again. Times are monotonic seconds; `done` is unset while it is being asked."""

    began: float
    done: anyio.Event
    took_s: float = 0.0


class Collector:
    """Takes one snapshot after the other. `pods` are the speakers' Pods as last listed, and `reporters` the reporter's."""

    def __init__(self, where: Where, client: ApiClient, tasks: TaskGroup, wait_s: float = WAIT_S) -> None:
        self._wait_s = wait_s
        self.client = client
        self.pods: list[pods.RunningPod] = []
        self.reporters: list[pods.RunningPod] = []
        self._where = where
        self._tasks = tasks
        self._fanout = Fanout(client)
        self._questions: dict[str, _Question] = {}
        self._first = True
        self._failure = ""
        self._unread: dict[str, str] = {}
        self._speakers: dict[str, Speaker] = {}
        self._replicas: dict[str, Controller | Reporter] = {}
        """Both by the name of the Pod."""
        self._down: set[str] = set()
        self._endpoints: tuple[EndpointFacts, ...] = ()
        """Those on the nodes in `_down`."""
        self._endpoints_listed = ""
        self._one_heard = anyio.Event()
        self._table: SpeakerStatus | None = None
        self._changed = False
        self._asked = self._swept = -math.inf
        self._teller = self._table_answered = ""
        self._no_table: set[str] = set()
        """The nodes whose speakers have failed to give the table, since one last did."""
        self._listed_nodes: list[PlacedNode] = []
        self._nodes: tuple[NodeFacts, ...] = ()
        self._services: tuple[ServiceFacts, ...] = ()
        self._services_listed = ""
        self._comparison = Comparison()
        self._compared = ("", "")
        """The leader's Pod and the time of the list of Services, as of the last comparison."""
        self._daemon_sets: list[Workload] = []
        self._resources: tuple[ResourceFacts, ...] = ()
        self._config_namespace = ""

    async def snapshot(self, progress: Progress = no_progress) -> Snapshot:
        """The cluster as of now. What cannot be had is said in the snapshot, and nothing is raised.

        Only the first snapshot takes long enough to report `progress`.
        """
        lists = [
            self._list("pods", self._list_pods, PODS_S),
            self._list("nodes", self._list_nodes, OBJECTS_S),
            self._list("services", self._list_services, OBJECTS_S),
            self._list(RESOURCES, self._list_resources, OBJECTS_S),
        ]
        if self._first:
            progress("listing the Pods, Nodes and Services")
            await lists[0].wait()
            await self._first_answers(lists, progress)
            self._first = bool(self._failure)
        else:
            with anyio.move_on_after(LATER_S):
                await _all([*self._ask_pods(), *self._ask_table(), *self._ask_endpoints(), *self._compare()])
        return self._assembled()

    async def _first_answers(self, lists: list[anyio.Event], progress: Progress) -> None:
        if self._failure:
            return
        if is_large(len(self._speakers)):
            # Beside so many requests, a list could miss its deadline.
            await _all(lists)
            await self._ask_many(progress)
        else:
            progress("asking the speakers")
            await self._ask_few()
            await _all(lists)
        await _all(self._compare())
        if down_nodes(self._assembled()) != self._down:
            await _all(self._ask_endpoints())
        if (best := self._best()) is not None and best.node != self._teller:
            await _all(self._ask_table())
        if self._is_small() and any(each.status and not each.status.view for each in self._speakers.values()):
            await _all(self._ask_pods())

    async def _ask_many(self, progress: Progress) -> None:
        """Ask all Pods, and then for the table. One more list of Pods serves for all that were silent."""
        asked = waiting = self._ask_pods()
        while waiting := [done for done in waiting if not done.is_set()]:
            progress(f"asking the Pods: {len(asked) - len(waiting)} of {len(asked)}")
            with anyio.move_on_after(_PROGRESS_S):
                await waiting[-1].wait()
        progress("reading the addresses")
        silences = [each.silence for kind in (self._speakers, self._replicas) for each in kind.values()]
        relisted = [self._list("pods", self._list_pods, 0.0)] if any(silences) else []
        await _all([*self._ask_table(), *self._ask_endpoints(), *relisted])

    async def _ask_few(self) -> None:
        """Ask all Pods, and for the table while the silent ones are still awaited."""
        asked = self._ask_pods()
        async with anyio.create_task_group() as choice:

            async def soon() -> None:
                await self._one_heard.wait()
                choice.cancel_scope.deadline = anyio.current_time() + CHOICE_S

            choice.start_soon(soon)
            await _all(asked)
            choice.cancel_scope.cancel()
        await _all([*self._ask_table(), *self._ask_endpoints(), *asked])

    def _assembled(self) -> Snapshot:
        return Snapshot(
            taken=_now(),
            source=self.client.shown,
            namespace=self._where.namespace,
            failure=self._failure,
            speakers=tuple(replace(each, late=self._is_open(name)) for name, each in self._speakers.items()),
            table=self._table,
            table_answered=self._table_answered,
            controllers=tuple(each for each in self._replicas.values() if isinstance(each, Controller)),
            reporters=tuple(each for each in self._replicas.values() if isinstance(each, Reporter)),
            nodes=self._nodes,
            services=self._services,
            services_listed=self._services_listed,
            comparison=self._comparison,
            endpoints=self._endpoints,
            endpoints_listed=self._endpoints_listed,
            daemon_sets=tuple(map(objects.daemon_set_facts, self._daemon_sets)),
            resources=self._resources,
            config_namespace=self._config_namespace,
            unread=dict(self._unread),
        )

    def _start(self, name: str, ask: Callable[[], Awaitable[None]], again_s: float) -> anyio.Event:
        """Ask, unless the question is open or younger than `again_s`. The event is set once it is not open."""
        now, before = anyio.current_time(), self._questions.get(name)
        if before is not None and (not before.done.is_set() or now < before.began + again_s):
            return before.done
        question = self._questions[name] = _Question(now, anyio.Event())

        async def run() -> None:
            await ask()
            question.took_s = anyio.current_time() - now
            question.done.set()

        self._tasks.start_soon(run)
        return question.done

    # Kubernetes' objects

    def _list(self, kind: str, read: Callable[[], Awaitable[None]], kept_s: float) -> anyio.Event:
        async def ask() -> None:
            try:
                with anyio.fail_after(self._where.timeout_s):
                    await read()
                self._unread.pop(kind, None)
            except (ClusterError, TimeoutError) as error:
                self._unread[kind] = (
                    str(error) or f"{self.client.shown}: no list within {self._where.timeout_s:g} s"
                )
            # The first snapshot lists the Pods twice if one is silent. Its first list is fresh enough to say why.
            self._failure = "" if self._first and self.pods else self._unread.get("pods", "")

        before = self._questions.get(f"/{kind}")
        rest_s = REST * before.took_s if before is not None and kept_s and kind not in self._unread else 0.0
        return self._start(f"/{kind}", ask, max(kept_s, rest_s))

    async def _list_pods(self) -> None:
        namespace = self._where.namespace
        speakers = await pods.speakers(self.client, namespace)
        controllers = await pods.controllers(self.client, namespace, speakers)
        reporters = await pods.reporters(self.client, namespace)
        began = anyio.current_time()
        daemon_sets = await self._list_daemon_sets(speakers)
        self._fanout.round_trip_s = anyio.current_time() - began
        self.pods, self.reporters, self._daemon_sets = speakers, reporters, daemon_sets
        self._place_nodes()
        self._speakers = {
            pod.name: replace(self._speakers.get(pod.name) or Speaker(), node=pod.node, pod=pod)
            for pod in current_pods(objects.pod_facts(each, speaker=True) for each in speakers)
        }
        kinds: dict[type[Controller | Reporter], list[pods.RunningPod]] = {
            Controller: controllers,
            Reporter: reporters,
        }
        self._replicas = {
            pod.name: replace(self._replicas.get(pod.name) or kind(), pod=pod)
            for kind, found in kinds.items()
            for pod in (objects.pod_facts(each, speaker=False) for each in found)
            if pod.phase not in {"Succeeded", "Failed"}
        }
        listed = {*self._speakers, *self._replicas}
        self._questions = {
            name: each for name, each in self._questions.items() if name in listed or name[0] == "/"
        }

    async def _list_daemon_sets(self, speakers: list[pods.RunningPod]) -> list[Workload]:
        """Those of the speakers. A Pod's name is its DaemonSet's, with a suffix."""
        try:
            found, _ = await self.client.list(Ref("DaemonSet", self._where.namespace).path, Workload)
        except ClusterError as error:
            self._unread["daemonsets"] = str(error)
            return []
        self._unread.pop("daemonsets", None)
        names = {pod.metadata.name.rpartition("-")[0] for pod in speakers}
        return [
            each
            for each in found
            if each.metadata.name in names or each.metadata.labels.get("component") == "speaker"
        ]

    async def _list_nodes(self) -> None:
        self._listed_nodes, _ = await self.client.list("/api/v1/nodes", PlacedNode)
        self._place_nodes()

    def _place_nodes(self) -> None:
        self._nodes = tuple(objects.node_facts(each, self._daemon_sets) for each in self._listed_nodes)

    async def _list_resources(self) -> None:
        await self._questions["/pods"].done.wait()
        if self.pods:
            self._config_namespace, _ = self.pods[0].config_map
            self._resources = await read_resources(self.client, self.pods[0])

    async def _list_services(self) -> None:
        began = _now()
        self._services = tuple(await load_balancers(self.client, DetailedService, objects.service_facts))
        self._services_listed = began

    def _compare(self) -> list[anyio.Event]:
        """Compare each new list of Services with the leader's, and with each new leader's."""
        pod = self._assembled().leader_pod()
        if pod is None or not self._services_listed or (pod.name, self._services_listed) == self._compared:
            return []

        async def relist() -> tuple[ServiceFacts, ...]:
            await self._list("services", self._list_services, 0.0).wait()
            if "services" in self._unread:
                raise SourceError(self._unread["services"])
            return self._services

        async def ask() -> Inventory:
            answer = await self._fanout.get(self._path(pod), Inventory, self._where.ask_s, view=VIEW)
            if isinstance(answer, Silence):
                raise SourceError(answer.why)
            return answer

        async def run() -> None:
            try:
                self._comparison = await compare(pod.name, self._services, relist, ask)
                self._unread.pop(INVENTORY, None)
            except SourceError as error:
                self._comparison, self._unread[INVENTORY] = Comparison(), str(error)
            self._compared = pod.name, self._services_listed

        return [self._start("/comparison", run, 0.0)]

    def _ask_endpoints(self) -> list[anyio.Event]:
        """List the EndpointSlices only while a node is down, since they are many. The event is set once they are read."""
        down = down_nodes(self._assembled())
        if not down:
            self._down, self._endpoints = down, ()
            self._unread.pop(_ENDPOINTS, None)
            return []
        kept_s = 0.0 if down != self._down else PODS_S if self._endpoints else OBJECTS_S
        return [self._list(_ENDPOINTS, partial(self._list_endpoints, down), kept_s)]

    async def _list_endpoints(self, down: set[str]) -> None:
        self._down, began, found = down, _now(), list[PodSlice]()
        try:
            found, _ = await self.client.list(Ref("EndpointSlice").path, PodSlice, limit=1000)
            await self._questions["/services"].done.wait()
        finally:
            # After a failure, the former endpoints would keep an error alive that Kubernetes has long ended.
            self._endpoints = objects.endpoint_facts(found, {each.key for each in self._services}, down)
            self._endpoints_listed = began

    # Speakers, controllers and reporters

    def _ask_pods(self) -> list[anyio.Event]:
        """Ask those that are due. The events are of the new questions to those that are not known to be silent."""
        waited = []
        for name in self._due():
            speaker = self._speakers[name]
            assert speaker.pod is not None, "it comes from the list of Pods"
            done = self._start(name, partial(self._ask_speaker, speaker.pod), 0.0)
            waited += [] if speaker.silence else [done]
        for name, replica in self._replicas.items():
            if not _runs(replica.pod):
                self._replicas[name] = type(replica)(pod=replica.pod)
            elif not self._is_open(name):
                done = self._start(name, partial(self._ask_replica, replica), 0.0)
                waited += [] if replica.silence else [done]
        return waited

    def _due(self) -> list[str]:
        """The speakers to ask now: all after a change, else those that have waited longest."""
        for name, speaker in self._speakers.items():
            if not _runs(speaker.pod):
                self._speakers[name] = Speaker(node=speaker.node, pod=speaker.pod)
        idle = [name for name, each in self._speakers.items() if _runs(each.pod) and not self._is_open(name)]
        began = {name: self._questions[name].began if name in self._questions else -math.inf for name in idle}
        now = anyio.current_time()
        since_s, self._asked = now - self._asked, now
        if self._changed and now >= self._swept + SWEEP_S:
            self._changed, self._swept = False, now
            return idle
        turns = max(BRIEFS_PER_S * min(since_s, 1.0), AT_ONCE)
        return [
            name
            for place, name in enumerate(sorted(idle, key=began.__getitem__))
            if place < turns or name not in self._questions
        ]

    def _is_small(self) -> bool:
        return self._table is not None and len(self._table.addresses) * len(self._speakers) <= SMALL

    def _is_open(self, name: str) -> bool:
        return name in self._questions and not self._questions[name].done.is_set()

    async def _ask_speaker(self, pod: PodFacts) -> None:
        # A speaker of an earlier version knows no views. For a Service that does not exist, it leaves all addresses out.
        only = {} if self._is_small() else {"service": NO_SERVICE}
        answer = await self._fanout.get(self._path(pod), SpeakerStatus, self._wait_s, view=BRIEF, **only)
        await self._check_pods(answer, self._speakers.get(pod.name))
        if (before := self._speakers.get(pod.name)) is None:
            return
        known = Speaker(node=before.node, pod=before.pod)
        if isinstance(answer, Silence):
            self._speakers[pod.name] = replace(known, silence=answer.why, refused=answer.status in FORBIDDEN)
            return
        self._speakers[pod.name] = replace(known, status=as_brief(answer, _now()), answered=_now())
        self._changed |= before.status is not None and has_changed(before.status, answer)
        self._one_heard.set()

    async def _ask_replica(self, replica: Controller | Reporter) -> None:
        pod, kind = replica.pod, type(replica)
        model = ControllerStatus if kind is Controller else ReporterStatus
        answer = await self._fanout.get(self._path(pod), model)
        await self._check_pods(answer, self._replicas.get(pod.name))
        if (before := self._replicas.get(pod.name)) is not None:
            self._replicas[pod.name] = (
                kind(pod=before.pod, silence=answer.why, refused=answer.status in FORBIDDEN)
                if isinstance(answer, Silence)
                else replace(kind(pod=before.pod), status=answer)
            )

    async def _check_pods(self, answer: object, before: Speaker | Controller | Reporter | None) -> None:
        """List the Pods again when one falls silent, also at its first question. If an update has ended it, that is no fault."""
        if self._first and is_large(len(self._speakers)):
            return  # `_ask_many` lists them once.
        if isinstance(answer, Silence) and before is not None and not before.silence:
            await self._list("pods", self._list_pods, 0.0).wait()

    def _ask_table(self) -> list[anyio.Event]:
        """Ask the best speaker for the table, if that is due. The event is that of a new question."""
        chosen = self._best()
        if chosen is None or self._is_open(name := f"/table/{chosen.node}"):
            return []
        self._teller = chosen.node
        return [self._start(name, partial(self._fetch_table, chosen), self._table_kept_s(name))]

    def _table_kept_s(self, name: str) -> float:
        """A large table is kept for longer, but not beyond a change."""
        if self._table is None or name not in self._questions:
            return 0.0
        kept_s = len(self._table.addresses) / ROWS_PER_S
        if not self._table.view:
            # An earlier version ranks all nodes for each address.
            return kept_s * len(self._speakers)
        return kept_s if self._questions[name].began >= self._swept else 0.0

    def _best(self) -> PodFacts | None:
        chosen = teller(self._assembled(), self._teller, self._no_table)
        return chosen.pod if chosen is not None else None

    async def _fetch_table(self, pod: PodFacts) -> None:
        answer = await self._fanout.get(self._path(pod), SpeakerStatus, self._where.timeout_s, view=TABLE)
        if isinstance(answer, Silence):
            self._no_table.add(pod.node)
            self._unread["table"] = f"speaker {pod.name} on {pod.node}: {answer.why}"
        elif pod.node == self._teller:
            self._table, self._table_answered = as_table(answer), _now()
            self._no_table.clear()
            self._unread.pop("table", None)

    def _path(self, pod: PodFacts) -> str:
        return proxied(self._where, pod.name, pod.port)


def _runs(pod: PodFacts | None) -> bool:
    """Whether there is a process that could have a status."""
    return pod is not None and pod.phase == "Running" and not pod.metallb


async def _all(events: Iterable[anyio.Event]) -> None:
    for event in events:
        await event.wait()


def _now() -> str:
    return timestamp(time.time())


@contextlib.asynccontextmanager
async def collector(where: Where, wait_s: float = WAIT_S) -> AsyncIterator[Collector]:
    """A collector for a located installation. Raises SourceError for credentials that cannot be used."""
    try:
        client = where.client()
    except ClusterError as error:
        raise SourceError(str(error)) from None
    raised: BaseException | None = None
    async with client, anyio.create_task_group() as tasks:
        try:
            yield Collector(where, client, tasks, wait_s)
        except (Exception, SystemExit, KeyboardInterrupt) as error:  # noqa: BLE001
            # It is raised below, where the task group cannot wrap it.
            raised = error
        tasks.cancel_scope.cancel()
    if raised is not None:
        raise raised


def failed(why: str) -> Snapshot:
    """The snapshot of a cluster that could not even be looked for."""
    return Snapshot(taken=_now(), failure=why)


def one_speaker(where: Where) -> Snapshot:
    """What the speaker at `where.url` knows, for when the API server is out of reach. Raises nothing."""
    from cluster.api.client import without_password

    known = Snapshot(source=without_password(where.url or ""), namespace=where.namespace, by_url=True)
    try:
        answer = fetch_status(where, view=TABLE)
    except SourceError as error:
        return replace(known, taken=_now(), failure=str(error))
    now = _now()
    speaker = Speaker(node=answer.node, status=as_brief(answer, now), answered=now)
    return replace(known, taken=now, speakers=(speaker,), table=as_table(answer), table_answered=now)


def collect(where: Where, wait_s: float = WAIT_S) -> Snapshot:
    """One snapshot, for which each speaker has `wait_s` to answer. Raises SourceError for credentials that cannot be used."""
    if where.url:
        return one_speaker(where)

    async def once() -> Snapshot:
        async with collector(where, wait_s) as opened:
            return await opened.snapshot()

    return anyio.run(once)


def answers(snapshot: Snapshot, where: Where) -> tuple[dict[str, SpeakerStatus], dict[str, str]]:
    """By node, the statuses of the speakers that `where` names, and why the others gave none. Raises SourceError if none did."""
    named = [each for each in snapshot.speakers if where.url or where.node in (None, each.node)]
    heard = {each.node: each.status for each in named if each.status is not None}
    if not heard:
        why = next((f"{each.cause}; {each.remedy}" for each in check_sight(snapshot)), "")
        silent = next(
            (f"the speaker on {each.node} does not answer: {each.silence}" for each in named if each.silence),
            "",
        )
        on = f" on node {where.node}" if where.node else ""
        raise SourceError(
            snapshot.failure
            or where.advice(why)
            or silent
            or f"no running speaker{on} in namespace {where.namespace}"
        )
    silent_ones = (each for each in named if each.status is None and each.pod and each.pod.scheduled)
    return heard, {each.node: each.silence or "its Pod does not run" for each in silent_ones}
