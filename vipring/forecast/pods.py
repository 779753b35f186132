"""Works out how each node's death would affect the requests to a Service's Pods. Pure."""

from collections import Counter
from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from reporter.status import Spared
from vipring.forecast.installation import Installation, vital_nodes
from vipring.forecast.outages import RANK, Outage, Risk, undetected, unknown, within
from vipring.forecast.steps import API_SERVERS, Steps
from vipring.health.checks.resilience import only_node
from vipring.health.topology import Backend, Endpoint, Topology

_NOTICED_S: Final = 70
"""Kubernetes notices a death after 50 s, or later if the leading controller manager died too."""
_START_S: Final = 10
"""The assumed start time of a Pod, in addition to the initial delay of its probes."""
_APPLIED_S: Final = 5
"""The assumed time until kube-proxy and the ingress controller learn that the reporter has marked a Pod."""
_MEMBERLIST_S: Final = 10
"""The assumed time in which memberlist detects a death if heartbeats are off."""
_WATCHED_AT_ONCE: Final = 32
"""If more nodes than this have no speaker, the relay probes each of them less often, and notices a death later."""
_SPARED: Final[dict[str, str]] = {
    Spared.OPTED_OUT: "has opted out",
    Spared.NO_REPLICA_SET: "belongs to no Deployment",
    Spared.VOLUME: "has a volume",
    Spared.LAST_ENDPOINT: "is another Service's last endpoint",
}


class Pods:
    """Finds the risks that come from the placement of a Service's Pods."""

    def __init__(self, topology: Topology, installation: Installation, steps: Steps) -> None:
        self._topology = topology
        self._installation = installation
        self._steps = steps
        self._vital = vital_nodes(topology)

    def risks(
        self, key: str, *, inside: bool, avoided: bool | None = False, local: bool = False
    ) -> Iterator[Risk]:
        """Yield the risks for requests to the Service `key`. With `inside`, they come from a Pod, such as a proxy.

        `avoided` is whether the relay steers requests away from dead Pods, or None if that is unknown. With `local`, it
        does so by choosing another node, because the Service's policy is Local.
        """
        if (backend := self._topology.backends.get(key)) is None:
            yield unknown(self._installation.nodes, f"the endpoints of {key} are not known")
            return
        for part in _by_port(backend):
            if last := self._last_pods(part):
                yield last
                continue
            counts = Counter(pod.node for pod in part.endpoints)
            for pod in part.endpoints:
                if not pod.node:
                    continue
                if avoided is None:
                    yield unknown({pod.node}, "it is not known whether the relay works")
                    continue
                # The relay retries kube-proxy's random choice only a few times, so half of the Pods must survive.
                suited = not pod.unnamed and (local or 2 * counts[pod.node] <= len(part.endpoints))
                detour = self._detour(pod.node) if avoided and suited and not backend.zoned else None
                yield detour or self._removal(backend, pod, inside=inside)

    def last_pods(self, key: str) -> Risk | None:
        """Return the risk if all Pods for one of the Service's ports share a node. It lasts until one is replaced."""
        parts = _by_port(self._topology.backends.get(key, Backend()))
        return next(filter(None, map(self._last_pods, parts)), None)

    def _last_pods(self, backend: Backend) -> Risk | None:
        if not only_node(pod.node for pod in backend.endpoints):
            return None
        return min(
            (self._replacement(backend, pod) for pod in backend.endpoints),
            key=lambda risk: RANK[risk.outage],
        )

    def _replacement(self, backend: Backend, pod: Endpoint) -> Risk:
        nodes = {pod.node}
        if not pod.owner or not self._topology.api_servers:
            return unknown(
                nodes, "all its Pods run there, so it fails for a minute or more", within(_NOTICED_S)
            )
        there = "its only Pod runs there" if len(backend.endpoints) == 1 else "all its Pods run there"
        kind = self._topology.owners[pod.owner].kind
        step = self._steps.single_node(pod)
        if pod.volume:
            why = "a volume may keep it there"
        elif kind not in {"Deployment", "ReplicaSet"}:
            why = "no Deployment replaces it"
        elif pod.pinned:
            why = "no other node may run it"
        elif lasting := self._never_removed(backend, pod):
            # Pods on other nodes also help if the control plane needs this one. A quicker replacement does not.
            if lasting.step == API_SERVERS and step and step.nodes:
                return lasting._replace(alternatives=(step,))
            return lasting
        elif pod.eviction_s is None:
            why = "it tolerates a dead node for ever"
        else:
            outage = within(_NOTICED_S + max(pod.eviction_s, 0) + _START_S + pod.delay_s)
            slow = f", and its probes wait for {pod.delay_s} s" if pod.delay_s > _START_S else ""
            return Risk(outage, nodes, "singleNode", there + slow, step)
        return Risk(Outage.UNTIL_REPAIR, nodes, "notReplaced", f"{there}, and {why}", step, volume=pod.volume)

    def _never_removed(self, backend: Backend, pod: Endpoint) -> Risk | None:
        if pod.node in self._vital:
            because = "no API server works without that node, so its dead Pod stays in use"
            return Risk(Outage.UNTIL_REPAIR, {pod.node}, "apiServer", because, API_SERVERS)
        if backend.publishes_unready:
            because = "publishNotReadyAddresses keeps its dead Pod in use"
            return Risk(Outage.UNTIL_REPAIR, {pod.node}, "publishesUnready", because)
        return None

    def _detour(self, node: str) -> Risk | None:
        have = self._installation
        because = "the relay avoids its dead Pod"
        if node in have.speakers and have.detection is not Outage.UNKNOWN:
            return Risk(have.detection, {node}, "relay", because)
        if node in have.watched:
            outage = Outage.TEN_S if len(have.watched) <= _WATCHED_AT_ONCE else Outage.NINETY_S
            return Risk(outage, {node}, "relay", f"{because} late, as that node has no speaker")
        return None

    def _removal(self, backend: Backend, pod: Endpoint, *, inside: bool) -> Risk:
        """The risk of a dead Pod that gets requests until the reporter or Kubernetes removes it."""
        have = self._installation
        nodes = {pod.node}
        slow = within(_NOTICED_S)
        if lasting := self._never_removed(backend, pod):
            return lasting
        if not pod.owner or not self._topology.api_servers or have.reported is None:
            if have.has_reporter or have.reported is None:
                return unknown(nodes, "it is not known whether the reporter would mark its Pod")
            return unknown(nodes, "its dead Pod gets requests at least until Kubernetes notices", slow)
        if have.kind == "metallb":
            return Risk(slow, nodes, "kubernetes", "its dead Pod gets requests until Kubernetes notices")
        if pod.spared:
            because = f"the reporter spares its Pod, which {_SPARED.get(pod.spared, 'is past a size limit')}"
            return Risk(slow, nodes, "spared", because, self._steps.opt_in(backend, pod))
        if pod.node not in have.speakers:
            return Risk(slow, nodes, "notReported", "its dead Pod gets requests, as that node has no speaker")
        if not have.has_reporter:
            because = "its dead Pod gets requests, as the reporter is off"
            return Risk(slow, nodes, "reporterOff", because, self._steps.reporter)
        if pod.node not in have.reported:
            return Risk(
                slow, nodes, "notReported", "the reporter cannot report that node", self._steps.repair
            )
        return self._marked(pod, inside=inside)

    def _marked(self, pod: Endpoint, *, inside: bool) -> Risk:
        have = self._installation
        nodes = {pod.node}
        if not have.resets and (inside or pod.node in self._topology.api_servers):
            return Risk(
                within(_NOTICED_S),
                nodes,
                "noResets",
                "connections to that node hang, because nothing resets them",
            )
        if have.detection is Outage.UNKNOWN:
            return undetected(nodes)
        wait_s = self._topology.grace_s if inside or pod.waits_for_grace else 0
        silence_s = self._topology.silence_s
        wait_s = max(wait_s, _MEMBERLIST_S if silence_s is None else silence_s)
        # A pending connect is refused only when it resends its SYN. Those gaps double, so allow twice the wait.
        marked = within(wait_s + max(wait_s, _APPLIED_S))
        outage = max(marked, have.detection, key=RANK.__getitem__)
        if pod.waits_for_grace:
            return Risk(outage, nodes, "sticky", "its sticky sessions wait for the grace period")
        if inside:
            return Risk(outage, nodes, "reset", "requests to its dead Pod wait for their reset")
        return Risk(outage, nodes, "marked", "its dead Pod gets requests until the reporter marks it")


def _by_port(backend: Backend) -> Iterator[Backend]:
    """Yield all endpoints, and then for each port that only some endpoints serve, just those endpoints."""
    yield backend
    for port in sorted({port for pod in backend.endpoints for port in pod.lacks}):
        yield replace(backend, endpoints=tuple(pod for pod in backend.endpoints if port not in pod.lacks))
