"""Why a reporter would not act on a death. One list serves /status, the metrics and the log. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from reporter.detector import Detector
from reporter.status import Obstacle, ObstacleStatus

GRACE_S: Final = 10.0
"""How long an obstacle must last before it is shown. With less, each restart of a speaker would show one."""
_NAMED: Final = 3


def of_detector(detector: Detector) -> Iterator[ObstacleStatus]:
    """What keeps the detector from a verdict."""
    speakers, silent = detector.speakers, detector.speakers.silent()
    if not len(speakers):
        yield ObstacleStatus(Obstacle.NO_SPEAKERS, "no Pod has the labels of --speaker-labels")
    elif len(speakers.followed) - len(silent) < speakers.needed:
        errors = "; ".join(f"{node}: {error}" for node, error in sorted(silent.items())[:_NAMED])
        yield ObstacleStatus(Obstacle.NO_SPEAKERS, f"too few speakers answer ({errors})")
    elif speakers.count_credible() < speakers.needed:
        yield ObstacleStatus(Obstacle.NO_QUORUM, "half of the nodes or more seem dead")
    nodes, pods = detector.unreachable()
    if nodes:
        yield ObstacleStatus(Obstacle.NODE_UNREACHABLE, "these nodes answer no probe", tuple(nodes))
    if pods:
        yield ObstacleStatus(Obstacle.PODS_UNREACHABLE, "no Pod on these nodes answers a probe", tuple(pods))


class Obstacles:
    """`shown` has the obstacles by code. Times are monotonic seconds."""

    def __init__(self) -> None:
        self.shown: Mapping[str, ObstacleStatus] = {}
        self._since: dict[str, float] = {}

    def update(self, found: list[ObstacleStatus], now: float) -> tuple[list[ObstacleStatus], list[str]]:
        """Replace the obstacles. Returns those that are newly shown, and the codes of those that are gone."""
        self._since = {each.code: self._since.get(each.code, now) for each in found}
        certain = (Obstacle.POLICY, Obstacle.WRITES_REFUSED)
        before = self.shown
        self.shown = {
            each.code: each
            for each in found
            if each.code in certain or now - self._since[each.code] >= GRACE_S
        }
        new = [each for code, each in self.shown.items() if code not in before]
        return new, [code for code in before if code not in self.shown]
