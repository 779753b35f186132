"""The reporter's decisions: objects, speakers' opinions and answers to probes in; requests, writes and news out. Sans-IO.

Writes are pulled with `take_write` by a connection that is ready to send, so none waits in a queue past its verdict.
"""

from __future__ import annotations

import math
import random
import zlib
from collections import Counter, deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from typing import Final, TypeAlias

from reporter import obstacles, planner, writes
from reporter.delivery import Outlook
from reporter.detector import FAST_S, Detector, Request, Verdicts
from reporter.objects import TERMINATING, ConfigMap, Node, Pod, Service, Slice
from reporter.probes import Answer, Probe
from reporter.publisher import Publisher
from reporter.reports import NodeReport
from reporter.selection import Selection
from reporter.speakers import Ask, Opinion
from reporter.status import Ending, Obstacle, ObstacleStatus, ReportStatus
from reporter.throttle import NO_ANSWER, STALE, Throttle
from reporter.view import ClusterView
from reporter.writes import Write

IDLE_S: Final = 1.0
"""The interval of the timer while no node is suspected."""
QUIET_S: Final = 1.0
"""How long marks must have stopped coming before one log line sums them up."""
URGENT: Final = ("pods", "endpointslices")
"""Nothing is written without a watch of these kinds. A stale view could hide that a Service's other Pods are marked."""
CATCH_UP_S: Final = 0.02
"""How long a watch that has just opened gets to deliver what it has missed.
With a lower value, a write may rest on a stale view. A higher one delays the marks after each new watch."""
REPLAN_S: Final = 0.2
"""How late the end of a write's pause may be noticed. Planning at every input would take a core after a rack's failure."""
SURVEY_S: Final = 0.5
"""How old the detector's obstacles may be. Finding them at every input would delay the marks in a large cluster."""
KEPT_REPORTS: Final = 100


@dataclass(frozen=True, slots=True)
class Reported:
    """A node is found dead. `pods` of its `endpoints` ready Pods behind Services qualify for a mark."""

    report: NodeReport
    pods: int
    endpoints: int


@dataclass(frozen=True, slots=True)
class Marked:
    """So many Pods have got a mark in this report, the last one `after_s` after it began."""

    node: str
    pods: int
    after_s: float


@dataclass(frozen=True, slots=True)
class Ended:
    """A report is over."""

    node: str
    ending: Ending


@dataclass(frozen=True, slots=True)
class Unmarked:
    """A node has no marks any more, and this replica has removed those of `pods` Pods."""

    node: str
    pods: int


@dataclass(frozen=True, slots=True)
class Refused:
    """The API server has begun to refuse one kind of write."""

    path: str
    error: str


@dataclass(frozen=True, slots=True)
class ObstacleGone:
    """The obstacle with this code no longer holds. A new one is an `ObstacleStatus`."""

    code: str


News: TypeAlias = Reported | Marked | Ended | Unmarked | Refused | ObstacleStatus | ObstacleGone


class ReporterCore:
    """One replica, on `node`. Times are monotonic seconds, which `wall` turns into RFC 3339.

    It asks nobody before `start`, and writes nothing before `set_policy` has cleared it.
    """

    def __init__(self, node: str, *, port: int, rng: random.Random, wall: Callable[[float], str]) -> None:
        self.view: Final = ClusterView()
        self.detector: Final = Detector(self.view, own_node=node, port=port, rng=rng)
        self.obstacles: Final = obstacles.Obstacles()
        self.report_count = 0
        self.repeat_count = 0
        self.write_counts: Final[Counter[tuple[str, str]]] = Counter()
        """By kind and result."""
        self.api_error = ""
        """Why the view may be stale. The shell sets it."""
        self._wall = wall
        self._order = rng.getrandbits(32)
        self._throttle = Throttle()
        self._publisher = Publisher(self.view)
        self._verdicts = Verdicts(frozenset(), {}, frozenset())
        self._reports: dict[str, NodeReport] = {}
        self._history: deque[NodeReport] = deque(maxlen=KEPT_REPORTS)
        self._removed: Counter[str] = Counter()
        self._removing: Counter[str] = Counter()
        """By node, the removals of marks that are under way. The watch may show one before its answer comes."""
        self._surveyed: tuple[float, list[ObstacleStatus]] = -math.inf, []
        """When the detector's obstacles were last found, and which."""
        self._faults = obstacles.WriteFaults()
        self._refused_once: set[tuple[str, str]] = set()
        self._planned: dict[str, float] = {}
        """The namespaces that need no write, each with the time until which that holds unless its objects or the verdicts change."""
        self._policy_fault: str | None = None
        self._news: list[News] = []
        self._current_from = dict.fromkeys(URGENT, math.inf)
        self._started = False
        self._due = -math.inf
        self._turned_at = -math.inf

    # Inputs

    def start(self, now: float) -> None:
        """All kinds of objects have been listed."""
        self._started, self._due = True, now

    def set_policy(self, fault: str, now: float) -> None:
        """The dry runs have ended. `fault` is empty if the admission policy refused them, and else says what happened."""
        self._policy_fault = fault
        self._wake(now)

    def set_publication_policy(self, fault: str, now: float) -> None:
        """The same for the dry run on the ConfigMap of marked Pods."""
        self._publisher.policy_fault = fault
        self._wake(now)

    def set_watching(self, kind: str, watching: bool, now: float) -> None:
        """The watch of one of the URGENT kinds has opened or ended."""
        self._current_from[kind] = now + CATCH_UP_S if watching else math.inf
        self._wake_if_busy(now)

    def set_node(self, new: Node | None, old: Node | None, now: float) -> None:
        """A Node was added (`old` is None), changed, or deleted (`new` is None)."""
        self.view.set_node(new, old)
        self._publisher.node_changed(new, old, now)
        self._wake_if_busy(now)

    def set_speaker(self, new: Pod | None, old: Pod | None, now: float) -> None:
        """The same for a speaker's Pod."""
        self.view.set_speaker(new, old)
        self._wake_if_busy(now)

    def set_service(self, new: Service | None, old: Service | None, _now: float) -> None:
        """The same for a Service with publishNotReadyAddresses."""
        self.view.set_service(new, old)

    def set_configmap(self, new: ConfigMap | None, _old: ConfigMap | None, now: float) -> None:
        """The same for the ConfigMap of marked Pods."""
        self._publisher.set_stored(new, now)

    def set_slice(self, new: Slice | None, old: Slice | None, now: float) -> None:
        """The same for an EndpointSlice."""
        self.view.set_slice(new, old)
        namespace = ""
        changed: set[str] = set()
        for piece in filter(None, (new, old)):
            namespace = piece.metadata.namespace
            changed ^= {uid for uid, state in piece.endpoints() if state != TERMINATING}
        self._planned.pop(namespace, None)
        self._publisher.slice_changed(namespace, now)
        self.detector.probes.pods_changed(filter(None, (self.view.pod_in(namespace, uid) for uid in changed)))

    def set_pod(self, new: Pod | None, old: Pod | None, now: float) -> None:
        """The same for a running Pod."""
        self.view.set_pod(new, old)
        self._publisher.pod_changed(new, old, now)
        if new is None:
            self.detector.probes.pods_changed([old] if old and self.view.memberships(old) else [])
            return
        node, uid, was_marked = new.node, new.metadata.uid, old is not None and old.mark is not None
        report = self._reports.get(node)
        self._planned.pop(new.metadata.namespace, None)
        if (old is None or old.addresses != new.addresses) and self.view.memberships(new):
            self.detector.probes.pods_changed([new])
        if new.mark is not None and not was_marked:
            if old is not None:
                self._faults.succeeded("pod", new.metadata.namespace)
            self.detector.mark_seen(node, new.metadata.namespace, now)
            # The verdicts are older than this mark, so `take_write` must renew them first.
            self._wake(now)
            if report is not None:
                report.mark_seen(uid, now)
        elif was_marked and new.ready and report is not None:
            report.mark_removed(uid, now, by_reporter=new.unmarked)

    def receive_opinion(self, ask: Ask, opinion: Opinion, now: float) -> None:
        """A speaker has answered."""
        self.detector.receive_opinion(ask, opinion, now)
        self._wake(now)

    def ask_failed(self, ask: Ask, error: str, now: float) -> None:
        """A request to a speaker has got no valid answer."""
        self.detector.speakers.failed(ask, error, now)
        self._wake_if_busy(now)

    def receive_answer(self, probe: Probe, now: float, answer: Answer = Answer.ACCEPTED) -> None:
        """A probe's connection was accepted or refused."""
        self.detector.receive_answer(probe, now, answer)
        self._wake_if_busy(now)

    # For the `Delivery` of a write

    def outlook(self, write: Write, now: float) -> Outlook:
        """A write is repeated only if it would be decided again now."""
        self.handle_timer(now)
        if write.kind == "configmap":
            return self._publisher.outlook(write, now) if self._may_write(now) else Outlook.HELD
        if not planner.is_current(self.view, write):
            return Outlook.REPLACED
        if write.node in self._verdicts.dead if write.ready else write.node not in self._reports:
            return Outlook.WITHDRAWN
        namespace, steps = write.namespace, self.view.steps
        if not (
            self._may_write(now) and self._throttle.is_open(now) and self._throttle.has_budget(namespace, now)
        ):
            return Outlook.HELD
        wanted = any(each.includes(write) for each in self._wanted(namespace, now))
        self._throttle.planned(namespace, self.view.steps - steps, now)
        return Outlook.WANTED if wanted else Outlook.HELD

    def write_repeated(self, write: Write, now: float) -> None:
        """A repeat counts against the same budgets as a write."""
        self.repeat_count += 1
        if write.kind != "configmap":
            self._throttle.spend(write.namespace, now)

    def write_throttled(self, write: Write, retry_after_s: float, now: float) -> None:
        """A 429 pauses all writes. One for the ConfigMap pauses only that."""
        (self._publisher if write.kind == "configmap" else self._throttle).pause(retry_after_s, now)

    def write_ended(self, write: Write, status: int, now: float, *, error: str = "") -> None:
        """A write has got this HTTP status, or 0 for no answer."""
        (self._publisher if write.kind == "configmap" else self._throttle).ended(write, status, now)
        if write.is_removal:
            self._removing -= Counter([write.node])
        if status == HTTPStatus.OK:
            result = "ok"
            self._faults.succeeded(write.kind, write.namespace)
            if write.is_removal:
                self._removed[write.node] += 1
        elif status in STALE:
            result = "conflict"
        elif status == HTTPStatus.TOO_MANY_REQUESTS:
            result = "throttled"
        elif status == NO_ANSWER or status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            result = "failed"
        else:
            result = "refused"
            self._refused(write, error, now)
        if result in ("throttled", "failed"):
            message = f"writes keep failing, the last to {write.path}: {error or 'no answer'}"
            self._faults.add(Obstacle.WRITES_FAIL, write.kind, write.namespace, message, now)
        self.write_counts[write.kind, result] += 1

    def _refused(self, write: Write, error: str, now: float) -> None:
        """Only a second refusal counts. A stale patch of a slice that has shrunk is refused too, but never repeated."""
        repeated = (write.path, write.version) in self._refused_once
        if repeated and self._faults.add(Obstacle.WRITES_REFUSED, write.kind, write.namespace, error, now):
            self._news.append(Refused(write.path, error))
        self._refused_once.add((write.path, write.version))

    # Time and outputs

    def next_deadline(self) -> float:
        """When `handle_timer` is due, or `take_publication` may have a write."""
        publication = self._publisher.next_deadline()
        return min(self._due, publication) if publication > self._turned_at else self._due

    def handle_timer(self, now: float) -> None:
        """Send what is due, and bring verdicts, reports and obstacles up to date. An early call does nothing."""
        self._turned_at = now
        if now < self._due:
            return
        if self._started:
            before, self._verdicts = (
                self._verdicts,
                self.detector.step({*self._reports, *self.view.marked}, now),
            )
            if self._verdicts != before:
                self._planned.clear()
        for node in sorted(self._verdicts.dead - self._reports.keys()):
            self._begin(node, now)
        for report in list(self._reports.values()):
            self._follow(report, now)
        for node in sorted(self._removed.keys() - self.view.marked.keys() - self._removing.keys()):
            self._news.append(Unmarked(node, self._removed.pop(node)))
        if not self.detector.busy:
            self._throttle.clear(now)
            self._refused_once.clear()
            self._planned.clear()
        new, gone = self.obstacles.update(list(self._find_obstacles(now)), now)
        self._news += [*new, *map(ObstacleGone, gone)]
        self._due = min(self.detector.next_deadline(), now + (FAST_S if self.detector.busy else IDLE_S))
        if (current_from := max(self._current_from.values())) > now:
            self._due = min(self._due, current_from)

    def take_outputs(self) -> list[Request | News]:
        """What to send and to tell since the last call, in order."""
        outputs: list[Request | News] = [*self.detector.requests, *self._news]
        self.detector.requests, self._news = [], []
        return outputs

    def take_write(self, now: float) -> Write | None:
        """The next write, which the caller sends at once, with a `Delivery`.

        After None, ask again after the next input or timer.
        """
        self.handle_timer(now)
        if not self._may_write(now) or not self._throttle.is_open(now):
            return None
        nodes = (*self._verdicts.dead, *self._verdicts.returned)
        namespaces = {name for node in nodes for name in self.view.pods_on(node)}
        due = (name for name in namespaces if now >= self._planned.get(name, now))
        for namespace in self._throttle.in_turn(due, now):
            steps, wanted = self.view.steps, self._wanted(namespace, now)
            write = next((each for each in wanted if self._throttle.allows(each, now)), None)
            self._throttle.planned(namespace, self.view.steps - steps, now)
            if write is not None:
                self._throttle.sent(write, now)
                self._removing.update([write.node] if write.is_removal else [])
                return write
            self._planned[namespace] = now + REPLAN_S
        return None

    def take_publication(self, now: float) -> Write | None:
        """As `take_write`, for the ConfigMap. It has a connection and a pace of its own, so that no mark waits for it."""
        return self._publisher.take_write(now) if self._may_write(now) else None

    def _may_write(self, now: float) -> bool:
        current = self._started and now >= max(self._current_from.values())
        return current and self.confined and not self._throttle.is_paused(now)

    @property
    def confined(self) -> bool:
        """Whether the admission policy has refused the last dry runs."""
        return self._policy_fault == ""

    def reports(self) -> tuple[ReportStatus, ...]:
        """The last reports, for /status."""
        return tuple(
            ReportStatus(
                node=each.node,
                at=self._wall(each.at),
                marked=len(each.marked),
                marked_at=self._wall(each.first_mark_at) if each.first_mark_at is not None else "",
                spared={str(reason): count for reason, count in each.spared.items()},
                ending=each.ending or "",
                ended_at=self._wall(each.ended_at) if each.ended_at is not None else "",
            )
            for each in self._history
        )

    def _wake(self, now: float) -> None:
        self._due = min(self._due, now)

    def _wake_if_busy(self, now: float) -> None:
        if self.detector.busy:
            self._wake(now)

    # Reports

    def _begin(self, node: str, now: float) -> None:
        pods = self._covered(
            node, [pod for each in self.view.pods_on(node).values() for pod in each.values()]
        )
        serving = [pod for pod in pods if (pod.ready or pod.mark) and self.view.memberships(pod)]
        reasons = Counter(
            filter(None, map(Selection(self.view, node, self._verdicts.doubted).spared, serving))
        )
        report = self._reports[node] = NodeReport(node, now, self.detector.speakers.boot(node) or "", reasons)
        for uid in self.view.marked.get(node, ()):
            report.mark_seen(uid, now)
        report.inherited.update(report.marked)
        self._history.append(report)
        self._throttle.forget(node)
        self.report_count += 1
        self._news.append(Reported(report, len(serving) - reasons.total(), len(serving)))

    def _follow(self, report: NodeReport, now: float) -> None:
        node, speakers = report.node, self.detector.speakers
        if len(speakers) == 2 and any(other != node and other in speakers for other in self.view.marked):
            # Only a reporter on the other side can have marked this side's Pods.
            report.overrule(now)
        ending = None
        if (boot := self._verdicts.returned.get(node)) is not None:
            ending = Ending.RETURNED if boot == report.boot else Ending.REBOOTED
        elif node not in speakers or self.view.ready_since(node) is None:
            ending = Ending.CONFIRMED
        if report.last_mark_at is not None and (ending or now - report.last_mark_at >= QUIET_S):
            self._news.append(Marked(node, len(report.marked), report.last_mark_at - report.at))
            report.last_mark_at = None
        if ending is not None:
            del self._reports[node]
            self._throttle.forget(node)
        elif report.overruled_at is not None and now - report.overruled_at >= QUIET_S:
            # It stays open, so that the same verdict begins no new one.
            ending = Ending.OVERRULED
        if ending is not None and report.ending is None:
            report.ending, report.ended_at = ending, now
            self._news.append(Ended(node, ending))

    def _wanted(self, namespace: str, now: float) -> Iterator[Write]:
        for node in sorted(self._verdicts.dead):
            report, node_since = self._reports[node], self.view.ready_since(node)
            pods = self._shuffled(node, namespace)
            if pods and report.overruled_at is None and node_since is not None:
                pods = [pod for pod in self._covered(node, pods) if report.may_mark(pod.metadata.uid, now)]
                boot = self.detector.speakers.boot(node) or ""
                boot_id, wall = self.view.nodes[node].boot_id, self._wall(now)
                mark = partial(writes.mark, boot=boot, node_since=node_since, wall=wall, boot_id=boot_id)
                selection = Selection(self.view, node, self._verdicts.doubted)
                two_nodes = len(self.detector.speakers) == 2
                yield from planner.for_dead(self.view, pods, mark, selection, two_nodes=two_nodes)
        for node, boot in self._verdicts.returned.items():
            if (node, namespace) not in self._verdicts.too_new:
                yield from planner.for_returned(self.view, self._shuffled(node, namespace), boot)

    def _covered(self, node: str, pods: list[Pod]) -> list[Pod]:
        """Those for which a dead node's silence means something. That of its own network says nothing about the Pods'."""
        if self.detector.probes.knows_pod_network(node):
            return pods
        return [pod for pod in pods if pod.host_network]

    def _shuffled(self, node: str, namespace: str) -> list[Pod]:
        """Each replica has its own order, so that they share the work instead of repeating it."""
        pods = self.view.pods_on(node).get(namespace, {}).values()
        self.view.steps += len(pods)
        return sorted(pods, key=lambda pod: zlib.crc32(pod.metadata.uid.encode()) * (self._order | 1) % 2**32)

    def _find_obstacles(self, now: float) -> Iterator[ObstacleStatus]:
        if self.api_error:
            yield ObstacleStatus(Obstacle.API, self.api_error)
        elif self._started and (closed := [kind for kind in URGENT if self._current_from[kind] == math.inf]):
            yield ObstacleStatus(Obstacle.API, f"it has no open watch of {' and '.join(closed)}")
        if self._policy_fault:
            yield ObstacleStatus(Obstacle.POLICY, self._policy_fault)
        faults = {each.code: each for each in self._faults.find(now)}
        unpublished = faults.pop(Obstacle.CANNOT_PUBLISH, None)
        yield from faults.values()
        if not self._started:
            return
        if now - self._surveyed[0] >= SURVEY_S:
            self._surveyed = now, list(obstacles.of_detector(self.detector, now))
        yield from self._surveyed[1]
        fault = self._publisher.fault() or (unpublished.message if unpublished else "")
        if fault and self.confined and self.detector.speakers.any_resets():
            yield ObstacleStatus(Obstacle.CANNOT_PUBLISH, fault)
