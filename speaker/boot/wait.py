"""Decides whether a starting speaker waits for kube-proxy, another service proxy or the Pod network, under one deadline. Sans-IO.

A connection that a waiting node has accepted is reset if its address moves before the wait ends.
"""

from __future__ import annotations

from collections.abc import Callable
from collections.abc import Set as AbstractSet
from typing import Final

from announcer.relay.probes import Probe
from speaker.boot.podnetwork import OVERDUE_S, PodNetwork, Targets
from speaker.logevents import Line
from speaker.status import BOOT_WAIT_S, KUBE_PROXY, POD_NETWORK, SERVICE_PROXY, WaitStatus

_RESTART_WAIT_S: Final = 30
"""A node that never gets kube-proxy waits for it at every start of its speaker.
A higher value prolongs each of those starts."""


class BootWait:
    """`booted`: this is the node's first speaker after a boot. Any other checks neither the service proxy nor the Pod network.

    `targets` returns the endpoints to probe, or None while the decisions are incomplete. Times are monotonic seconds.
    """

    def __init__(self, targets: Callable[[], Targets | None], *, booted: bool) -> None:
        self._targets = targets
        self._pods = PodNetwork() if booted else None
        self.awaits_proxy = booted
        """Nothing has shown yet that this node forwards the Services' packets."""
        self._limit_s = BOOT_WAIT_S if booted else _RESTART_WAIT_S
        self._until: float | None = None
        self._lacks_kube_proxy = False
        self._had_no_target = False
        self._logged: set[str] = set()
        self._outputs: list[Probe | Line] = []
        self.expired = False
        """The deadline has passed."""
        self.gave_up = False
        """It passed while this node was `unproven`."""
        self.unproven = booted
        """The service proxy or the Pod network may not work. Other waiting nodes leave no address to this one."""
        self.leaves_to = frozenset[str]()
        """This node announces only what none of these can."""

    def update(
        self, now: float, *, configured: bool, lacks_kube_proxy: bool, others: AbstractSet[str]
    ) -> None:
        """Take the current facts, a few times a second. `others` are the nodes that may own addresses and do not wait."""
        if self._until is None and configured:
            self._until = now + self._limit_s
        self._lacks_kube_proxy = lacks_kube_proxy and not self.expired
        if self._until is not None and now >= self._until and not self.expired:
            self._expire()
        if self._pods is not None and self._pods.works(now):
            self._pods = None
        lacks_pods = self._pods is not None and configured and self._check(self._pods, now)
        self.unproven = lacks_pods or (self.awaits_proxy and configured)
        # A node whose Pods are silent still serves more than one without a proxy.
        suspects = self._pods.suspects() if self._pods is not None and not self.awaits_proxy else ()
        self.leaves_to = frozenset(others if self.unproven else ()).difference(suspects)
        self._log_beginning(now)

    def proxy_works(self) -> None:
        """This node's service proxy works, or there is no way to check it."""
        self.awaits_proxy = False

    def receive_reply(self, reply: Probe) -> None:
        """A probe was answered."""
        if self._pods is not None:
            self._pods.receive_reply(reply)

    def take_outputs(self) -> list[Probe | Line]:
        """The probes to send, and the lines to log."""
        outputs, self._outputs = self._outputs, []
        return outputs

    @property
    def probing(self) -> bool:
        """Whether the service proxy or the Pod network is still checked. Once false, it stays so."""
        return self.awaits_proxy or self._pods is not None

    @property
    def lacks_proxy(self) -> bool:
        """Whether kube-proxy or another service proxy is still waited for."""
        return self.awaits_proxy or self._lacks_kube_proxy

    @property
    def status(self) -> WaitStatus | None:
        """What this node waits for."""
        if self._lacks_kube_proxy:
            return WaitStatus(KUBE_PROXY)
        if self.awaits_proxy and self.leaves_to:
            return WaitStatus(SERVICE_PROXY)
        if self._pods is not None and self.leaves_to:
            return WaitStatus(POD_NETWORK, self._pods.unreached())
        return None

    def _check(self, pods: PodNetwork, now: float) -> bool:
        """Probe if that is due, and return whether the Pod network is in doubt."""
        if now >= pods.round_at and (found := self._targets()) is not None:
            self._outputs += pods.probe(found, now)
            self._had_no_target |= not found
        # A node that already announces gives way only to evidence, not to each new endpoint.
        return pods.is_overdue(now) if self._had_no_target else True

    def _log_beginning(self, now: float) -> None:
        status = self.status
        if status is None or status.reason in self._logged:
            return
        if status.reason == KUBE_PROXY:
            self._outputs.append(Line("info", "waitingForKubeProxy", {"seconds": self._limit_s}))
        elif status.reason == SERVICE_PROXY and self._has_waited(OVERDUE_S, now):
            self._outputs.append(Line("info", "waitingForServiceProxy", {"seconds": self._limit_s}))
        elif status.nodes:
            self._outputs.append(Line("info", "waitingForPodNetwork", {"seconds": self._limit_s}))
        else:
            return  # The first answer may be on its way, or there may be nothing to probe.
        self._logged.add(status.reason)

    def _has_waited(self, seconds: float, now: float) -> bool:
        return self._until is not None and now >= self._until - self._limit_s + seconds

    def _expire(self) -> None:
        status = self.status
        if status is not None and status.reason == KUBE_PROXY:
            text = "the wait has ended without kube-proxy, which other nodes have"
            self._outputs.append(Line("warning", "kubeProxyMissing", {"msg": text}))
        elif status is not None and status.reason == SERVICE_PROXY:
            text = "announcing although the ClusterIP of the Service default/kubernetes does not answer on this node"
            self._outputs.append(Line("warning", "serviceProxyMissing", {"msg": text}))
        elif status is not None:
            text = "announcing although the Pods on these nodes do not answer"
            self._outputs.append(
                Line("warning", "podNetworkUnreachable", {"nodes": ", ".join(status.nodes), "msg": text})
            )
        self.gave_up = self.unproven
        self.expired, self._pods = True, None
        self._lacks_kube_proxy = self.awaits_proxy = False
