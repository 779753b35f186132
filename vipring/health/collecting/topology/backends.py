"""Finds the Pods behind Services, and applies the reporter's rules to see whether it would mark each. Pure."""

from __future__ import annotations

from itertools import islice
from typing import Final

from msgspec.structs import replace

from reporter import objects, wire
from reporter.selection import Selection, waits_for_grace
from reporter.status import Spared
from reporter.view import ClusterView
from vipring.health.collecting.facts import ENVOY, ENVOY_GATEWAY, ingress_product
from vipring.health.collecting.topology.listed import Listed
from vipring.health.collecting.topology.owners import Owners, eviction
from vipring.health.topology import Backend, Endpoint, Owner
from vipring.kube.apitypes import PodSlice
from vipring.kube.scheduling import Placement

_OTHER_NODES: Final = 8
"""How many alternative nodes are recorded for a Pod: three for its replicas, and five that may be the control plane's."""


class Backends:
    """Collects the added Services in `found`, and the workloads of their Pods in `owners`."""

    def __init__(self, listed: Listed) -> None:
        self.found: dict[str, Backend] = {}
        self.owners: dict[str, Owner] = {}
        self._listed = listed
        self._nodes = listed.node_addresses()
        self._services = {each[0].metadata.key: each for each in listed.services}
        self._pods = {
            each[0].metadata.key: each for each in listed.pods if listed.has("Nodes", "Deployments")
        }
        self._owners = Owners(listed)
        self._slices: dict[str | None, list[PodSlice]] = {}
        self._view = ClusterView()
        for piece, reported in listed.slices:
            self._slices.setdefault(piece.service_key, []).append(piece)
            self._view.set_slice(objects.Slice.of(reported), None)
        for _, service in listed.services:
            self._view.set_service(objects.Service.of(service), None)
        for _, pod in listed.pods:
            self._view.set_pod(objects.Pod.of(pod), None)

    def add(self, *keys: str) -> None:
        """Add Services. One is left out if it does not exist, or if its endpoints cannot be known."""
        for key in keys if self._listed.has("EndpointSlices") else ():
            if (
                key in self._services
                and key not in self.found
                and self._services[key][0].spec.type != "ExternalName"
            ):
                self.found[key] = self._backend(key)
                self.add(*self.found[key].configured_by)

    def possible_nodes(self, key: str) -> list[str]:
        """Return the nodes that run the Pods of an added Service, and those on which a step could put them."""
        pods = self.found[key].endpoints
        others = (node for pod in pods if pod.owner for node in self.owners[pod.owner].other_nodes)
        return sorted({*others, *(pod.node for pod in pods)} - {""})

    def _backend(self, key: str) -> Backend:
        service, reported = self._services[key]
        pieces = self._slices.get(key, ())
        ready = [
            (each, piece)
            for piece in pieces
            for each in piece.endpoints or ()
            if each.conditions.ready is not False
        ]
        places: dict[tuple[str, str, bool], set[str]] = {}
        for each, piece in ready:
            node = each.node_name or self._nodes.get("".join(each.addresses[:1]), "")
            pod = f"{service.metadata.namespace}/{each.target_ref.name}" if each.target_ref else ""
            served = places.setdefault((node, pod, not each.node_name), set())
            served.update(port.name or "" for port in piece.ports or ())
        ports = set[str]().union(*places.values())
        endpoints = tuple(
            replace(self._endpoint(node, pod), unnamed=unnamed, lacks=tuple(sorted(ports - served)))
            for (node, pod, unnamed), served in places.items()
        )
        product = next((self.owners[each.owner].ingress for each in endpoints if each.owner), "")
        special = objects.Service.of(reported)
        others = self._services.items() if product == ENVOY else ()
        return Backend(
            endpoints=endpoints,
            publishes_unready=special is not None and special.publishes_unready,
            sticky=special is not None and special.sticky,
            zoned=any(each.hints for each, _ in ready),
            ingress=product,
            configured_by=tuple(
                name for name, (each, _) in others if ingress_product(each.spec.selector) == ENVOY_GATEWAY
            ),
        )

    def _endpoint(self, node: str, key: str) -> Endpoint:
        if key not in self._pods:
            return Endpoint(node=node)
        placed, reported = self._pods[key]
        pod = self._view.pods[reported.metadata.uid]
        owner, workload = self._owners.of(placed)
        template = workload.spec.template.spec if workload else None
        movable = owner.kind in {"Deployment", "ReplicaSet"} and not (template and template.node_name)
        others = self._other_nodes(placed.spec, node) if movable else ()
        owner = replace(owner, other_nodes=others)
        self.owners[name := f"{owner.kind} {owner.namespace}/{owner.name}"] = owner
        spared = Selection(self._view, node, ()).spared(pod) if self._view.memberships(pod) else "oversized"
        containers = template.containers if template else ()
        probes = (one for each in containers for one in (each.startup_probe, each.readiness_probe))
        toleration = eviction(placed.spec)
        return Endpoint(
            node=node,
            owner=name,
            spared=str(spared or ""),
            waits_for_grace=waits_for_grace(self._view, pod),
            volume=_has_volume(pod, reported),
            eviction_s=toleration.toleration_seconds if toleration else 0,
            pinned=not others,
            delay_s=max((each.initial_delay_seconds for each in probes), default=0),
        )

    def _other_nodes(self, pod: Placement, node: str) -> tuple[str, ...]:
        others = (each for each in self._listed.nodes if each.metadata.name != node)
        fitting = (
            each.metadata.name
            for each in others
            if not each.spec.unschedulable and pod.selects(each) and not pod.obstacles(each)
        )
        return tuple(islice(fitting, _OTHER_NODES))


def _has_volume(pod: objects.Pod, reported: wire.Pod) -> bool:
    """Whether the reporter's rules see a volume.

    They skip that test for a Pod with the opt-in label, so it is removed.
    """
    if reported.metadata.labels.choice:
        pod = objects.Pod.of(replace(reported, metadata=wire.Meta()))
    return pod.exempt is Spared.VOLUME
