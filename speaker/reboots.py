"""Remembers the recent reboots of the cluster's nodes, for `vipring status`. Pure."""

from collections import Counter, deque
from typing import Final

from cluster.objects import Node

WINDOW_S: Final = 1800.0
"""How long a reboot is remembered. It is long, because a server in a reboot loop may need minutes for each boot."""
_MOST: Final = 256
"""The most reboots that are remembered. The oldest are dropped first."""


class Reboots:
    """Counts the changes of each Node's `status.nodeInfo.bootID`. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._seen: deque[tuple[float, str]] = deque(maxlen=_MOST)

    def set_node(self, old: Node | None, new: Node, now: float) -> None:
        """Record a reboot if the Node's boot ID has changed. `old` is None for a new Node."""
        before = old.status.node_info.boot_id if old else ""
        after = new.status.node_info.boot_id
        if before and after and before != after:
            self._seen.append((now, new.metadata.name))

    def repeated(self, now: float) -> dict[str, int]:
        """Return the number of recent reboots of each node that had more than one."""
        counts = Counter(node for at, node in self._seen if now - at < WINDOW_S)
        return {node: count for node, count in counts.items() if count > 1}
