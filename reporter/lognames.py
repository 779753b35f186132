"""The names of the reporter's log events. Each docstring is a row of docs/reference/logs.md."""

from enum import StrEnum


class ReporterLog(StrEnum):
    """The log events that only a reporter writes."""

    NODE_REPORTED = "nodeReported"
    """A node is found dead.

    `pods` qualify for a mark, and `spared` counts the others [by reason](reporter.md#which-pods-are-marked).
    """
    PODS_MARKED = "podsMarked"
    """The replicas have marked this many Pods, the last one `seconds` after the report."""
    REPORT_ENDED = "reportEnded"
    """The report is over, with [this `ending`](timeline.md#reports)."""
    MARKS_REMOVED = "marksRemoved"
    """The node has no marks any more, and this replica has removed those of `pods` Pods."""
    WRITE_REFUSED = "writeRefused"
    """The API server refused a write to a Pod, an EndpointSlice or the ConfigMap of marked Pods.

    It is repeated after a growing pause.
    """
    OBSTACLE_FOUND = "obstacleFound"
    """Something [keeps the reporter from working](trouble.md#reportercannotwork)."""
    OBSTACLE_GONE = "obstacleGone"
    """An obstacle no longer keeps the reporter from working."""
