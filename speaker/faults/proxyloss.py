"""Detects that a running node has lost its service proxy's rules, as after a firewall reload.

The relay's process reports that kube-proxy's rules are missing. Another proxy may have replaced kube-proxy, so the
loss is confirmed by probing a ClusterIP where possible. The node then leaves its addresses to other nodes until a
proxy works again, however long that takes (docs/internals/failover.md#kube-proxys-rules-are-lost).
"""

import os
from collections.abc import Callable, Iterable, Mapping
from typing import Final, override

from election.model import Level
from speaker.faults.bootwait import BootWait
from speaker.faults.model import Detector, Fault, Outcome
from speaker.faults.serviceproxy import ProxyProbe
from speaker.logevents import Line
from speaker.lognames import NodeLog
from speaker.ring.memberfaults import FaultKind
from speaker.state import SpeakerState
from speaker.status import KUBE_PROXY_LOST, WaitStatus

SILENT_S: Final = 1.0
"""How long kube-proxy's rules may be missing, with no reply from another proxy, before the proxy counts as down.

A higher value prolongs the outage. With a lower one, a lost packet or a change of kube-proxy's mode moves this node's
addresses away for a hold-down.
"""


class ProxyLossDetector(Detector):
    """Reports a doubt while kube-proxy's rules are missing, and a fault once no other proxy has answered either.

    No loss is declared while `boot` still waits for the proxy. This detector must come after the boot's, whose
    `SpeakerState.wait` it overrides.
    """

    def __init__(self, state: SpeakerState, boot: BootWait, write: Callable[[Line], None]) -> None:
        self._state = state
        self._boot = boot
        self._write = write
        self._proxy = ProxyProbe(os.environ)
        self._missing_since: float | None = None
        self._answered = False
        """Whether another proxy works. The probes then stop, or an outage of the API server would look like a loss."""
        self._lost = False

    @property
    @override
    def busy(self) -> bool:
        return self._missing_since is not None and not self._answered

    @override
    def find_faults(self, now: float, *, tick: bool) -> Iterable[Fault]:
        self._probe(now)
        since = None if self._answered else self._missing_since
        lost = since is not None and now - since >= SILENT_S and not self._boot.lacks_proxy
        if lost and not self._lost:
            text = "kube-proxy's rules are missing, so this node cannot forward; restart kube-proxy on it"
            self._write(Line("warning", NodeLog.KUBE_PROXY_LOST, {"msg": text}))
        elif self._lost and not lost:
            self._write(Line("info", NodeLog.SERVICE_PROXY_RESTORED, {}))
        self._lost = lost
        if since is None:
            return ()
        # The doubt is stated at once, so that a loss on all nodes is known to each before any gives an address up.
        return [Fault(kind=FaultKind.KUBE_PROXY_LOST, level=Level.UNABLE, certain=lost, settle_s=SILENT_S)]

    @override
    def record_outcomes(self, outcomes: Mapping[FaultKind, Outcome]) -> None:
        if self._lost:
            is_outranked = outcomes.get(FaultKind.KUBE_PROXY_LOST, Outcome()).outranked
            self._state.wait = WaitStatus(KUBE_PROXY_LOST, keeps_addresses=not is_outranked)

    def _probe(self, now: float) -> None:
        missing = self._state.relay.missing_rules() if self._state.joined else None
        # A probe of the API server's ClusterIP can confirm the loss only if kube-proxy's rules are missing for that
        # ClusterIP's IP version. If just the other version's rules are gone, the probe would still succeed.
        can_probe = missing is not None and self._proxy.version in missing.versions
        if missing is None or not (missing.seen_here or can_probe):
            self._missing_since = None
            self._answered = False
        elif self._missing_since is None:
            self._missing_since = now
        if self.busy and can_probe:
            self._answered = self._proxy.probe(now)
        else:
            self._proxy.close()

    @override
    def close(self) -> None:
        self._proxy.close()
