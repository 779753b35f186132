"""Detects that a running node has lost its service proxy's rules, as after a firewall reload. Sans-IO.

The relay's process reports that kube-proxy's rules are missing. Another proxy may have replaced kube-proxy, so the
loss is confirmed by probing a ClusterIP where possible. The node then leaves its addresses to other nodes until a
proxy works again, however long that takes (docs/decisions/079-a-node-that-cannot-forward.md).
"""

from collections.abc import Set as AbstractSet
from typing import Final

from speaker.announcer import MissingRules
from speaker.logevents import Line
from speaker.ring.eligibility import FlapDamper

SILENT_S: Final = 1.0
"""How long kube-proxy's rules may be missing, with no reply from another proxy, before the proxy counts as down.

A higher value prolongs the outage. With a lower one, a lost packet or a change of kube-proxy's mode moves this node's
addresses away for AGAIN_S.
"""
AGAIN_S: Final = 5.0
"""The initial hold-down time before a node takes its addresses back after its service proxy has recovered.

It gives the node's relay time to start and probe its neighbours. Without the relay, the connections that other nodes
accepted in the meantime would be reset when the addresses move back.
"""


class ProxyLoss:
    """Tracks whether this node's service proxy has stopped working. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._since: float | None = None
        self._answered = False
        self._damper = FlapDamper(AGAIN_S)
        self._lines: list[Line] = []
        self.lost = False
        """This node cannot forward the Services' packets."""
        self.leaves_to = frozenset[str]()
        """The nodes to which this node yields its addresses. It announces only those that none of them can."""

    @property
    def probing(self) -> bool:
        """Whether a ClusterIP must be probed: kube-proxy's rules are missing, and no other proxy has replied."""
        return self._since is not None and not self._answered

    @property
    def unproven(self) -> bool:
        """Whether the service proxy is down, or has recovered too recently to be trusted.

        Other nodes then yield no address to this node.
        """
        return not self._damper.able

    def set_missing(self, missing: MissingRules | None, now: float, *, can_probe: bool) -> None:
        """Record which of kube-proxy's rules the relay has found to be missing. None means that none are.

        `can_probe` is true if a TCP SYN to a ClusterIP can confirm the loss. If it is false, `missing` is ignored
        unless this speaker has seen the rules on this node before.
        """
        if missing is None or not (missing.seen_here or can_probe):
            self._since = None
            self._answered = False
        elif self._since is None:
            self._since = now

    def record_proxy_works(self) -> None:
        """Record that a ClusterIP has replied although kube-proxy's rules are missing, so another proxy works.

        Probing then stops. The probed ClusterIP is the API server's, whose outage would otherwise look like a proxy
        failure.
        """
        self._answered = True

    def update(self, now: float, *, starting: bool, others: AbstractSet[str]) -> None:
        """Recompute whether the service proxy is lost. Call it a few times a second.

        `starting`: the time-limited startup wait for the proxy is still running, so no loss is declared. `others` are
        the nodes that can take over addresses.
        """
        silent = self._since is not None and not self._answered and now - self._since >= SILENT_S
        lost = silent and not starting
        if lost and not self.lost:
            text = "kube-proxy's rules are missing, so this node cannot forward; restart kube-proxy on it"
            self._lines.append(Line("warning", "kubeProxyLost", {"msg": text}))
        elif self.lost and not lost:
            self._lines.append(Line("info", "serviceProxyRestored", {}))
        self.lost = lost
        self._damper.update(not lost, now, others=bool(others))
        self.leaves_to = frozenset(others if self.unproven else ())

    def take_lines(self) -> list[Line]:
        """The lines to log."""
        lines = self._lines
        self._lines = []
        return lines
