"""Asks all speakers, of either program, what they announce. Everything raises ClusterError."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass

import anyio

from cluster.api.client import ApiClient
from cluster.errors import ApiError, ClusterError
from cluster.objects import Service
from cluster.services.slim import slim_service
from speaker.decide.protocols import BGP, LAYER2
from vipring.kube.client import ASK_S, listed, load_balancers
from vipring.kube.fanout import AT_ONCE, side_by_side
from vipring.kube.objects import STATUS_KINDS, Ref, Tree, at
from vipring.migrate.announcements import SpeakerReport, StatusTerms, from_metrics, from_statuses
from vipring.migrate.workloads import node_of, speaker_in


@dataclass(frozen=True, slots=True)
class Survey:
    """Metrics come first. Status objects stand in where the API server cannot read them, as with MetalLB 0.16."""

    client: ApiClient
    namespace: str
    terms: StatusTerms = StatusTerms()  # noqa: RUF009 - a tuple

    async def reports(self, pods: Collection[Tree], routes_of: Collection[str]) -> dict[str, SpeakerReport]:
        """By node, for the Pods that run. ServiceBGPStatus objects are many: only `routes_of` these nodes are worth a list."""
        running = {
            node_of(pod): pod
            for pod in pods
            if at(pod, "status").get("phase") == "Running" and not pod["metadata"].get("deletionTimestamp")
        }
        scraped = await side_by_side(lambda node: self._metrics(running[node]), running, AT_ONCE)
        found = {node: report for node, report in scraped.items() if report}
        if silent := {node: pod for node, pod in running.items() if node not in found}:
            found |= await self._statuses(
                silent, [LAYER2, *[BGP] * any(node in silent for node in routes_of)]
            )
        return found

    async def page(self, pod: str, port: int, path: str) -> str:
        """A page of a Pod, also one that says why it is not ready. Empty where there is no answer."""
        try:
            with anyio.move_on_after(ASK_S):
                address = f"{Ref('Pod', self.namespace, pod).path}:{port}/proxy/{path}"
                return (await self.client.raw("GET", address)).decode(errors="replace")
        except ClusterError as error:
            # The API server's own errors have a reason.
            if isinstance(error, ApiError) and error.status == 503 and not error.reason:
                return error.message
        return ""

    async def addresses(self) -> dict[str, set[str]]:
        """Those of each Service of type LoadBalancer."""
        services = await load_balancers(self.client, Service, slim_service)
        return {
            service.metadata.key: {each.ip for each in service.status.load_balancer.ingress}
            for service in services
        }

    async def _metrics(self, pod: Tree) -> SpeakerReport | None:
        name, speaker = pod["metadata"]["name"], speaker_in(pod)
        pages = [await self.page(name, speaker.port, "metrics")]
        if "metallb_" in pages[0] and speaker.frr_port:
            pages.append(await self.page(name, speaker.frr_port, "metrics"))
        return from_metrics("\n".join(pages), ours=speaker.ours)

    async def _statuses(
        self, pods: Mapping[str, Tree], protocols: Collection[str]
    ) -> dict[str, SpeakerReport]:
        addresses = await self.addresses()
        found: dict[str, dict[str, list[Tree]]] = {node: {each: [] for each in protocols} for node in pods}
        for protocol in protocols:
            for tree in await listed(
                self.client, Ref(STATUS_KINDS[protocol], self.namespace), Tree, limit=500
            ):
                node = at(tree, "status").get("node", "")
                owners = [each["name"] for each in tree["metadata"].get("ownerReferences", ())]
                # Those of the node's last speaker stay until Kubernetes has collected them.
                if node in pods and (not owners or pods[node]["metadata"]["name"] in owners):
                    found[node][protocol].append(tree["status"])
        return {
            node: from_statuses(node, found[node], addresses, self.terms, ours=speaker_in(pod).ours)
            for node, pod in pods.items()
        }
