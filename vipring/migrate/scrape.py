"""Collects what the speakers of MetalLB or vipring announce. API failures raise ClusterError."""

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
    """Reads the speakers' announcements from their metrics, through the API server's proxy.

    It falls back to status objects if the metrics cannot be read, as with MetalLB 0.16.
    """

    client: ApiClient
    namespace: str
    terms: StatusTerms = StatusTerms()  # noqa: RUF009 - a NamedTuple is immutable

    async def reports(self, pods: Collection[Tree], routes_of: Collection[str]) -> dict[str, SpeakerReport]:
        """Return the announcements and sessions of each running speaker Pod, by node.

        ServiceBGPStatus objects are numerous, so they are listed only if a node in `routes_of` has no readable
        metrics.
        """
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

    async def page(self, pod: Tree, port: int, path: str) -> str:
        """Fetch an HTTP path from a Pod through the API server's proxy, or return "" on failure.

        The body of the Pod's own 503 is returned too, because it explains why the Pod is not ready.
        """
        metadata = pod["metadata"]
        address = f"{Ref('Pod', self.namespace, metadata['name']).path}:{port}/proxy/{path}"
        try:
            with anyio.move_on_after(ASK_S):
                return (await self.client.raw("GET", address, uid=metadata.get("uid", ""))).decode(
                    errors="replace"
                )
        except ClusterError as error:
            # A 503 without a `reason` comes from the Pod, because the API server's own errors have one.
            if isinstance(error, ApiError) and error.status == 503 and not error.reason:
                return error.message
        return ""

    async def addresses(self) -> dict[str, set[str]]:
        """Return the ingress IPs of each LoadBalancer Service, by `namespace/name`."""
        services = await load_balancers(self.client, Service, slim_service)
        return {
            service.metadata.key: {each.ip for each in service.status.load_balancer.ingress}
            for service in services
        }

    async def _metrics(self, pod: Tree) -> SpeakerReport | None:
        speaker = speaker_in(pod)
        pages = [await self.page(pod, speaker.port, "metrics")]
        if "metallb_" in pages[0] and speaker.frr_port:
            pages.append(await self.page(pod, speaker.frr_port, "metrics"))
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
                # Skip the status objects of the node's previous speaker Pod, which remain until garbage collection.
                if node in pods and (not owners or pods[node]["metadata"]["name"] in owners):
                    found[node][protocol].append(tree["status"])
        return {
            node: from_statuses(node, found[node], addresses, self.terms, ours=speaker_in(pod).ours)
            for node, pod in pods.items()
        }
