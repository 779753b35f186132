"""Judges the ConfigMap of marked Pods by the objects that the API server really had."""

import math

from cluster.markedpods import NAME, MarkedNode
from reporter.publisher import APART_S
from tests.simulation.reporter.kubernetes import KINDS

LAG_S = 1.5
"""How old a reporter's view may be, unless it has just been stalled, or its watches are catching up after a cut."""


def items(data):
    """Node, boot, address and port of all that is published. The port is 0 unless it limits the address."""
    return {
        (node, marked.boot, each.address, port)
        for node, text in data.items()
        if text is not None
        for marked in [MarkedNode.parse(text)]
        for each in marked.addresses
        for port in (each.ports if each.host_network else [0])
    }


class PublicationReferee:
    def __init__(self, world, faults):
        self.world = world
        self.faults = faults
        self.versions = []
        """When each was stored."""
        self._marked_in = {}
        """The Node's boot when a Pod got its mark."""
        self._true = set()
        self._true_until = {}
        world.kubernetes.watchers.append(self._watched)

    def published(self):
        return items(self.world.kubernetes.stored["configmap"][NAME].data or {})

    def _boot(self, node):
        return self.world.kubernetes.stored["node"][node].status.node_info.boot_id

    def _watched(self, kind, new, old):
        if kind == "pod":
            uid = (new or old).metadata.uid
            if new is None or new.mark is None:
                self._marked_in.pop(uid, None)
            else:
                self._marked_in.setdefault(uid, self._boot(new.spec.node_name))
        if kind != "configmap" and (self._marked_in or self._true):
            before = self._true
            self._true = set(self._truth())
            self._true_until |= dict.fromkeys(before - self._true, self.world.clock.now)

    def _truth(self):
        kubernetes = self.world.kubernetes
        pods = kubernetes.stored["pod"]
        addresses = [pod.status.pod_ips[0].ip for pod in pods.values()]
        for uid, boot in self._marked_in.items():
            node = pods[uid].spec.node_name
            address = pods[uid].status.pod_ips[0].ip
            if boot != self._boot(node) or not KINDS[kubernetes.kinds[uid]][0]:
                continue
            if pods[uid].spec.host_network:
                others = {each.metadata.uid for each in kubernetes.pods_on(node) if each.spec.host_network}
                ports = self._ports({uid}) - self._ports(others - self._marked_in.keys())
                yield from ((node, boot, address, port) for port in ports)
            elif addresses.count(address) == 1 and address not in kubernetes.node_addresses.values():
                yield node, boot, address, 0

    def _ports(self, uids):
        return {
            piece.ports[0].port
            for piece in self.world.kubernetes.stored["slice"].values()
            for each in piece.endpoints
            if each.target_ref.uid in uids and self._is_in(each.target_ref.uid, piece.metadata.namespace)
        }

    def _is_in(self, uid, namespace):
        return self.world.kubernetes.stored["pod"][uid].metadata.namespace == namespace

    def sent(self, replica, write):
        now = self.world.clock.now
        since = min(now, replica.stalled_since if now < replica.stalled_until + LAG_S else now) - LAG_S
        for item in items(write.body["data"]) - self._true:
            if self._true_until.get(item, -math.inf) < min(since, replica.view_time()):
                self.faults.append(f"{now:.3f} s, {replica.node}: only a marked Pod's own address: {item}")

    def applied(self, replica):
        now = self.world.clock.now
        if self.versions and now - self.versions[-1] < APART_S:
            self.faults.append(f"{now:.3f} s, {replica.node}: the ConfigMap's versions are paced")
        self.versions.append(now)
