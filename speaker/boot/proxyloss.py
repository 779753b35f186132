"""Decides whether a running node has lost its service proxy, as after a firewall's reload. There is no deadline. Sans-IO.

The relay's process sees that kube-proxy's rules are missing. Another proxy may have replaced them, so a ClusterIP must
be silent too (docs/decisions/079-a-node-that-cannot-forward.md).
"""

from __future__ import annotations

from collections.abc import Set as AbstractSet
from typing import Final

from speaker.announcer import MissingRules
from speaker.logevents import Line
from speaker.ring.eligibility import FlapDamper

SILENT_S: Final = 1.0
"""How long kube-proxy gets to write its rules again, and another proxy to answer a SYN. A higher value prolongs the outage.
With a lower one, a lost packet or a change of kube-proxy's mode moves the addresses away for AGAIN_S."""
AGAIN_S: Final = 5.0
"""The first hold-down after a recovery. The relay must be back and proven by then, or the addresses' return resets connections."""


class ProxyLoss:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self._since: float | None = None
        self._answered = False
        self._damper = FlapDamper(AGAIN_S)
        self._lines: list[Line] = []
        self.lost = False
        """This node cannot forward the Services' packets."""
        self.leaves_to = frozenset[str]()
        """This node announces only what none of these can."""

    @property
    def probing(self) -> bool:
        """Whether the rules are missing, and no other proxy has answered."""
        return self._since is not None and not self._answered

    @property
    def unproven(self) -> bool:
        """Whether the proxy is lost, or has only just returned. Other nodes then leave no address to this one."""
        return not self._damper.able

    def set_missing(self, missing: MissingRules | None, now: float, *, can_probe: bool) -> None:
        """Take the relay's finding. Without a probe, only rules that this speaker has seen can be missed."""
        if missing is None or not (missing.seen_here or can_probe):
            self._since, self._answered = None, False
        elif self._since is None:
            self._since = now

    def proxy_works(self) -> None:
        """A ClusterIP has answered. That holds until kube-proxy's rules are back, so an outage of the API server moves nothing."""
        self._answered = True

    def update(self, now: float, *, starting: bool, others: AbstractSet[str]) -> None:
        """Call it a few times a second. `starting`: the wait at the start, which has a deadline, still decides."""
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
        lines, self._lines = self._lines, []
        return lines
