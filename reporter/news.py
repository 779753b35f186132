"""Turns the notifications of `ReporterCore` into log lines, and into Kubernetes Events on the Node."""

from typing import assert_never

import structlog

from cluster.api.events import EventRecorder, ObjectReference
from cluster.eventreasons import OnNode
from reporter.core import Ended, Marked, News, ObstacleGone, Refused, Reported, Unmarked
from reporter.lognames import ReporterLog
from reporter.status import ObstacleStatus

log = structlog.get_logger()


def log_and_post(news: News, events: EventRecorder) -> None:
    """Log a notification. Also post an Event when a node is declared dead, or when its Pods are restored."""
    match news:
        case Reported(report=report):
            spared = {str(reason): count for reason, count in report.spared.items()}
            log.warning(ReporterLog.NODE_REPORTED, member=report.node, pods=news.pods, spared=spared)
            message = (
                "The speakers call this node dead, and it answers no probe. "
                f"Of its {news.endpoints} Pods behind Services, {news.pods} qualify for a mark as not ready."
            )
            events.event(_node(report.node), "Warning", OnNode.NODE_DECLARED_DEAD, message)
        case Marked():
            log.info(
                ReporterLog.PODS_MARKED, member=news.node, pods=news.pods, seconds=round(news.after_s, 3)
            )
        case Ended():
            log.info(ReporterLog.REPORT_ENDED, member=news.node, ending=str(news.ending))
        case Unmarked():
            log.info(ReporterLog.MARKS_REMOVED, member=news.node, pods=news.pods)
            message = (
                f"This node answers again from the same boot. Marks removed by this replica: {news.pods}."
            )
            events.event(_node(news.node), "Normal", OnNode.NODE_ANSWERS_AGAIN, message)
        case Refused():
            log.warning(ReporterLog.WRITE_REFUSED, path=news.path, error=news.error)
        case ObstacleStatus():
            log.warning(
                ReporterLog.OBSTACLE_FOUND, code=str(news.code), msg=news.message, nodes=list(news.nodes)
            )
        case ObstacleGone():
            log.info(ReporterLog.OBSTACLE_GONE, code=str(news.code))
        case _:
            assert_never(news)


def _node(name: str) -> ObjectReference:
    # Use the node's name as the UID, because `kubectl describe node` finds Events that way.
    return ObjectReference("Node", name, uid=name)
