"""Self-checks that find out why the reporter could not act if a node died now. Pure.

A failed self-check is an `Obstacle`. The same list is used for /status, the metrics and the log.

Limit: if a node's Pods have only UDP ports, a firewall that rejects their probes with TCP resets goes
unnoticed, and hides that node's death.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from reporter.detector import Detector
from reporter.speakers import Speakers
from reporter.status import Obstacle, ObstacleStatus

GRACE_S: Final = 10.0
"""How long a self-check must fail before that is reported. With less, each speaker restart would be reported."""
FAILING_S: Final = 5.0
"""How long API writes must keep failing before that is reported. With less, an etcd election would be reported."""
FAILURE_SHOWN_S: Final = 600.0
"""How long failed writes stay in the reporter's status, unless a later write succeeds.

It must exceed the 5 minutes for which the Prometheus alert waits.
"""
REFUSAL_SHOWN_S: Final = 3600.0
"""How long a rejected write stays in the reporter's status, unless a later write succeeds.

With a lower value, an operator may never see it. A higher one shows it for longer after the repair.
"""
_SERIES_S: Final = 60.0
"""An isolated write failure is forgotten after this long. It must exceed the longest retry delay plus timeout."""
_NAMED: Final = 3
_AT_ONCE: Final = (Obstacle.POLICY, Obstacle.WRITES_REFUSED, Obstacle.WRITES_FAIL)
_ALL_NODES: Final = ""


def of_detector(detector: Detector, now: float) -> Iterator[ObstacleStatus]:
    """Yield the problems that would keep the detector from declaring a node dead."""
    speakers = detector.speakers
    nodes, pods = detector.unreachable()
    if not len(speakers):
        yield ObstacleStatus(Obstacle.NO_SPEAKERS, "no Pod has the labels of --speaker-labels")
    elif len(speakers.followed) - len(speakers.silent()) < speakers.needed:
        yield ObstacleStatus(Obstacle.NO_SPEAKERS, f"too few speakers answer ({_errors(speakers)})")
    elif speakers.count_credible() < speakers.needed:
        yield ObstacleStatus(Obstacle.NO_QUORUM, "half of the nodes or more seem dead")
    else:
        yield from _of_votes(speakers, detector.reportable(), nodes)
    if detector.probes.intercepted(now):
        message = "a proxy accepts its probes in place of their targets"
        yield ObstacleStatus(Obstacle.PROBES_INTERCEPTED, message)
    if nodes:
        yield ObstacleStatus(Obstacle.NODE_UNREACHABLE, "these nodes accept no probe", tuple(nodes))
    if pods:
        yield ObstacleStatus(Obstacle.PODS_UNREACHABLE, "no Pod on these nodes accepts a probe", tuple(pods))


def _of_votes(speakers: Speakers, nodes: list[str], unreachable: Collection[str]) -> Iterator[ObstacleStatus]:
    """Report the `nodes` whose death too few speakers could confirm. A dead node's own speaker has no vote."""
    voters = speakers.voters(unreachable)
    needed = speakers.needed
    found: dict[Obstacle, list[str]] = {}
    for node in nodes:
        others = [voter for voter in voters if voter.node != node]
        credible = [other.member_list for other in others if node not in other.needs]
        if len(credible) < needed:
            code = Obstacle.NO_SPEAKERS if len(credible) == len(others) else Obstacle.NO_QUORUM
            found.setdefault(code, []).append(node)
        elif sum(node in voter.alive or node in voter.dead for voter in credible) < needed:
            found.setdefault(Obstacle.NOT_IN_RING, []).append(node)
    messages = {
        Obstacle.NO_SPEAKERS: f"too few of the other speakers answer ({_errors(speakers)})",
        Obstacle.NO_QUORUM: "it could not report the next death, because no majority of the nodes would be left",
        Obstacle.NOT_IN_RING: "the ring does not have these nodes' speakers, so it would not notice their death",
    }
    return (ObstacleStatus(code, messages[code], tuple(named)) for code, named in found.items())


def _errors(speakers: Speakers) -> str:
    errors = sorted(speakers.silent().items())[:_NAMED]
    return "; ".join(f"{node}: {error}" for node, error in errors) or "there is no other"


@dataclass(slots=True)
class _Series:
    began: float
    last: float
    message: str


class WriteFaults:
    """Tracks rejected and failed API writes, by kind and namespace. Times are monotonic seconds.

    The reporter writes only after a node dies, so errors are remembered after that incident. A successful write in
    another namespace does not clear them.
    """

    def __init__(self) -> None:
        self._series: dict[tuple[str, str], dict[Obstacle, _Series]] = {}

    def add(self, code: Obstacle, kind: str, namespace: str, message: str, now: float) -> bool:
        """Record a failed API write. `code` is WRITES_REFUSED or WRITES_FAIL.

        Returns True if no error with this code was on record for this resource kind and namespace.
        """
        found = self._series.setdefault((kind, namespace), {})
        before = found.get(code)
        found[code] = _Series(before.began if before else now, now, message)
        return before is None

    def record_success(self, kind: str, namespace: str) -> None:
        """Clear the errors for this kind and namespace after a successful write."""
        self._series.pop((kind, namespace), None)

    def expire_and_list(self, now: float) -> list[ObstacleStatus]:
        """Drop the expired write errors, and return the persistent ones, with the latest message for each code.

        Any error on the ConfigMap gets the code CANNOT_PUBLISH.
        """
        lasting = []
        for key, found in list(self._series.items()):
            for code, series in list(found.items()):
                refused = code is Obstacle.WRITES_REFUSED
                shown = refused or series.last - series.began >= FAILING_S
                if now - series.last >= (
                    REFUSAL_SHOWN_S if refused else FAILURE_SHOWN_S if shown else _SERIES_S
                ):
                    del found[code]
                elif shown:
                    named = Obstacle.CANNOT_PUBLISH if key[0] == "configmap" else code
                    lasting.append((series.last, named, series.message))
            if not found:
                del self._series[key]
        return list({code: ObstacleStatus(code, message) for _, code, message in sorted(lasting)}.values())


class Obstacles:
    """Debounces failed self-checks. `shown` has those to report, by code. Times are monotonic seconds."""

    def __init__(self) -> None:
        self.shown: Mapping[str, ObstacleStatus] = {}
        self._since: dict[str, dict[str, float]] = {}
        """When each self-check began to fail, by code and node.

        Separate times for each node keep a rolling update from being reported as one long failure.
        """

    def update(self, found: list[ObstacleStatus], now: float) -> tuple[list[ObstacleStatus], list[str]]:
        """Set the currently failing self-checks.

        Returns the newly reported ones, and the codes of the resolved ones.
        """
        self._since = {obstacle.code: self._began(obstacle, now) for obstacle in found}
        before = self.shown
        shown = {}
        for obstacle in found:
            grace_s = 0.0 if obstacle.code in _AT_ONCE else GRACE_S
            if nodes := [node for node, at in self._since[obstacle.code].items() if now - at >= grace_s]:
                shown[obstacle.code] = ObstacleStatus(
                    obstacle.code, obstacle.message, tuple(filter(None, nodes))
                )
        self.shown = shown
        new = [obstacle for code, obstacle in shown.items() if code not in before]
        return new, [code for code in before if code not in shown]

    def _began(self, obstacle: ObstacleStatus, now: float) -> dict[str, float]:
        before = self._since.get(obstacle.code, {})
        if not obstacle.nodes:
            return {_ALL_NODES: min(before.values(), default=now)}
        return {node: before.get(node, before.get(_ALL_NODES, now)) for node in obstacle.nodes}
