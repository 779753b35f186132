"""Decides how long a starting speaker waits for its node's service proxy and the Pod network. Sans-IO.

It also waits until Kubernetes lists none of this node's Pods from before the boot. The waits share one deadline.
Meanwhile the node may still announce addresses that no other node can. If such an address moves to another node during
the wait, its connections are reset.
"""

from collections.abc import Callable
from collections.abc import Set as AbstractSet
from typing import Final

from announcer.relay.probes import Probe
from speaker.faults.oldpods import OldPods
from speaker.faults.podnetwork import OVERDUE_S, PodNetwork, Targets
from speaker.logevents import Line
from speaker.lognames import NodeLog
from speaker.relay.probing.endpoints import Listed
from speaker.status import BOOT_WAIT_S, KUBE_PROXY, POD_NETWORK, SERVICE_PROXY, WaitStatus

_RESTART_WAIT_S: Final = 30
"""How long a speaker waits for kube-proxy after a restart without a node boot.

A node that never gets kube-proxy waits this long at every start of its speaker.
"""


class BootWait:
    """The state machine of a starting speaker's wait for the service proxy and the Pod network.

    `node` is this node's name. `booted` is true for the first speaker since the node's boot. A later speaker sends no
    probes, and waits only for kube-proxy's rules. `targets` returns the other nodes' endpoints to probe, and `listed`
    this node's ready ones. Both return None while the speaker is still processing changes. Times are monotonic seconds.
    """

    def __init__(
        self,
        node: str,
        targets: Callable[[], Targets | None],
        listed: Callable[[], AbstractSet[Listed] | None],
        *,
        booted: bool,
    ) -> None:
        self._node = node
        self._targets = targets
        self._listed = listed
        self._old_pods = OldPods() if booted else None
        self._pods = PodNetwork() if booted else None
        self.awaits_proxy = booted
        """Whether this node's service proxy still has to be verified after a boot."""
        self._limit_s = BOOT_WAIT_S if booted else _RESTART_WAIT_S
        self._until: float | None = None
        self._lacks_kube_proxy = False
        self._had_no_target = False
        self._suspects: tuple[str, ...] = ()
        self._logged: set[str] = set()
        self._outputs: list[Probe | Line] = []
        self.expired = False
        """Whether the startup wait's deadline has passed."""
        self.gave_up = False
        """Whether the wait timed out while the service proxy or the Pod network was still unverified."""
        self.unproven = booted
        """Whether the service proxy or the Pod network is unverified, so that this node ranks last."""
        self.suspects = frozenset[str]()
        """The nodes that get no address from this one, because their Pods ignore its probes."""
        self.is_outranked = False
        """Whether another node is better off. The caller sets it. Otherwise this node does not count as waiting."""

    def update(self, now: float, *, configured: bool, lacks_kube_proxy: bool) -> None:
        """Advance the startup wait for the service proxy and the Pod network. Call it a few times a second.

        `configured` is true once the speaker has a configuration, which starts the timeout.
        """
        if self._until is None and configured:
            self._until = now + self._limit_s
        self._lacks_kube_proxy = lacks_kube_proxy and not self.expired
        if self._until is not None and now >= self._until and not self.expired:
            self._expire()
        if self._pods is not None and self._pods.works(now):
            self._suspects = self._pods.suspects()
            self._pods = None
        lacks_pods = False
        if self._pods is not None and configured:
            lacks_pods = self._probe_pods(self._pods, now)
        if self._old_pods is not None and configured:
            self._probe_own_pods(self._old_pods, now)
        self.unproven = lacks_pods or (configured and (self.awaits_proxy or self._old_pods is not None))
        # Do not leave addresses to nodes whose Pods ignore our probes, since those nodes may be broken. The exception
        # is while this node has no working service proxy, because it then cannot forward anything itself.
        if self._pods is not None:
            self._suspects = self._pods.suspects()
        self.suspects = frozenset(() if self.awaits_proxy else self._suspects)
        self._log_beginning(now)

    def record_proxy_works(self) -> None:
        """Stop waiting for the service proxy, because it works or cannot be checked."""
        self.awaits_proxy = False

    def receive_reply(self, reply: Probe) -> None:
        """Record a reply to a probe of the Pod network."""
        if self._pods is not None:
            self._pods.receive_reply(reply)
        if self._old_pods is not None:
            self._old_pods.receive_reply(reply)

    def take_outputs(self) -> list[Probe | Line]:
        """The probes to send, and the lines to log."""
        outputs = self._outputs
        self._outputs = []
        return outputs

    @property
    def probing(self) -> bool:
        """Whether the service proxy or the Pod network is still checked. Once false, it stays so."""
        return self.awaits_proxy or self._pods is not None or self._old_pods is not None

    @property
    def lacks_proxy(self) -> bool:
        """Whether kube-proxy or another service proxy is still waited for."""
        return self.awaits_proxy or self._lacks_kube_proxy

    @property
    def status(self) -> WaitStatus | None:
        """What this starting node waits for: kube-proxy, another service proxy or the Pod network. None for nothing."""
        if self._lacks_kube_proxy:
            return WaitStatus(KUBE_PROXY)
        if not (self.unproven and self.is_outranked):
            return None
        if self.awaits_proxy:
            return WaitStatus(SERVICE_PROXY)
        unreached = self._pods.unreached() if self._pods is not None else ()
        if not unreached and self._old_pods is not None and self._old_pods.has_looked:
            unreached = (self._node,)
        return WaitStatus(POD_NETWORK, unreached)

    def _probe_own_pods(self, pods: OldPods, now: float) -> None:
        if now >= pods.round_at and (listed := self._listed()) is not None:
            self._outputs += pods.probe(listed, now)
        if pods.are_gone(now):
            self._old_pods = None

    def _probe_pods(self, pods: PodNetwork, now: float) -> bool:
        """Queue the probes that are due, and return whether the Pod network must be treated as unverified."""
        if now >= pods.round_at and (found := self._targets()) is not None:
            self._outputs += pods.probe(found, now)
            self._had_no_target |= not found
        # If an earlier call found no Pod to probe, this node may already announce addresses. Then distrust the Pod
        # network only after a probe has timed out, so that a new endpoint does not make the node withdraw them.
        return pods.is_overdue(now) if self._had_no_target else True

    def _log_beginning(self, now: float) -> None:
        status = self.status
        if status is None or status.reason in self._logged:
            return
        if status.reason == KUBE_PROXY:
            self._outputs.append(Line("info", NodeLog.WAITING_FOR_KUBE_PROXY, {"seconds": self._limit_s}))
        elif status.reason == SERVICE_PROXY and self._has_waited(OVERDUE_S, now):
            self._outputs.append(Line("info", NodeLog.WAITING_FOR_SERVICE_PROXY, {"seconds": self._limit_s}))
        elif status.nodes:
            self._outputs.append(Line("info", NodeLog.WAITING_FOR_POD_NETWORK, {"seconds": self._limit_s}))
        else:
            return  # Log nothing yet: the first reply may be in flight, or there may be nothing to probe.
        self._logged.add(status.reason)

    def _has_waited(self, seconds: float, now: float) -> bool:
        return self._until is not None and now >= self._until - self._limit_s + seconds

    def _expire(self) -> None:
        status = self.status
        if status is not None and status.reason == KUBE_PROXY:
            text = "the wait has ended without kube-proxy, which other nodes have"
            self._outputs.append(Line("warning", NodeLog.KUBE_PROXY_MISSING, {"msg": text}))
        elif status is not None and status.reason == SERVICE_PROXY:
            text = "announcing although the ClusterIP of the Service default/kubernetes does not answer on this node"
            self._outputs.append(Line("warning", NodeLog.SERVICE_PROXY_MISSING, {"msg": text}))
        elif status is not None:
            text = "announcing although the Pods on these nodes do not answer"
            self._outputs.append(
                Line(
                    "warning",
                    NodeLog.POD_NETWORK_UNREACHABLE,
                    {"nodes": ", ".join(status.nodes), "msg": text},
                )
            )
        self.gave_up = self.unproven
        self.expired = True
        self._pods = None
        self._old_pods = None
        self._lacks_kube_proxy = False
        self.awaits_proxy = False
