"""A generated cluster, as an API server on loopback and as a file of manifests."""

import contextlib
from collections import defaultdict
from collections.abc import Iterator
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from speaker.journal.causes import Cause
from speaker.journal.entries import AddressEntry, JournalPage, Part
from tests.applications import HOME, Applications
from tests.clusterapi import ClusterApi, served
from tests.clusters import Cluster

_RUNNING_S: Final = 1800.0
_ROUTED: Final = 4
"""Every fourth address goes by BGP."""
_SERVICES_A_SITE: Final = 5


class Size(NamedTuple):
    """The size of a cluster."""

    nodes: int
    services: int

    def __str__(self) -> str:
        return f"{self.nodes:,} nodes, {self.services:,} Services"


def manifests(size: Size) -> str:
    """One layer 2 pool, Nodes and Services, as YAML. Without endpoints, no node is a candidate for an address."""
    resource = f"apiVersion: metallb.io/v1beta1\nmetadata: {{name: all, namespace: {HOME}}}\nkind:"
    service = "spec: {type: LoadBalancer, ports: [{port: 80}]}"
    documents = [
        f"{resource} IPAddressPool\nspec: {{addresses: [198.18.0.0/16]}}",
        f"{resource} L2Advertisement\nspec: {{}}",
        *(f"apiVersion: v1\nkind: Node\nmetadata: {{name: n{each}}}" for each in range(size.nodes)),
        *(
            f"apiVersion: v1\nkind: Service\nmetadata: {{name: s{each}}}\n{service}"
            for each in range(size.services)
        ),
    ]
    return "\n---\n".join(documents)


@contextlib.contextmanager
def cluster_api(size: Size, scratch: Path) -> Iterator[ClusterApi]:
    """Serve a healthy cluster with a Pod for each Service, in which each layer 2 address has moved once."""
    cluster = Cluster(
        size.nodes, size.services, routed=_ROUTED, reporters=("n1", "n2"), now=datetime.now(UTC)
    )
    applications = Applications(cluster)
    nodes = list(cluster.nodes)
    for number, row in enumerate(cluster.rows):
        applications.add(row.services[0], nodes[number % len(nodes)], address=row.address)
        if number % _SERVICES_A_SITE == 0:
            applications.add_ingress(f"site-{number}.test", row.services[0], cluster.rows[1].address)
    with served(cluster, scratch) as api:
        applications.serve_by(api)
        api.lists |= {"namespaces": [], "configmaps": []}
        _answer_from_cache(api, _journals(cluster))
        yield api


def _journals(cluster: Cluster) -> dict[str, JournalPage]:
    claims: dict[str, list[AddressEntry]] = defaultdict(list)
    for place, (node, vips) in enumerate(cluster.owned.items()):
        before = cluster.alive[place - 1]
        at = 600.0 + place
        for vip in vips:
            added = {"services": vip.services, "cause": Cause.ASSIGNED}
            moved = {"services": vip.services, "cause": Cause.SPEAKER_JOINED}
            claims[before].append(AddressEntry(10.0, "announced", vip.address, before, "silence", **added))
            claims[before].append(AddressEntry(at, "withdrawn", vip.address, before, "notOwner", **moved))
            claims[node].append(
                AddressEntry(at + 0.01, "announced", vip.address, node, previous=before, **moved)
            )
    empty = Part(0, 0.0, False, [])
    return {
        node: JournalPage(
            node=node,
            instance=node,
            now=_RUNNING_S,
            wall=cluster.now.timestamp(),
            joined=1.0,
            claims=Part(0, 0.0, False, sorted(claims[node], key=lambda entry: entry.at)),
            local=empty,
            sightings=empty,
            members=empty,
            unannounced=empty,
        )
        for node in cluster.nodes
    }


def _answer_from_cache(api: ClusterApi, journals: dict[str, JournalPage]) -> None:
    """Add the journals, and build each answer only once, so that no command's timeout passes meanwhile."""
    generated = api.answer

    @cache
    def encoded(path: str, query: tuple[tuple[str, str], ...]) -> msgspec.Raw:
        if path.endswith("/journal"):
            answer: object = journals[path.split("/")[6].partition(":")[0].removeprefix("speaker-")]
        elif key := dict(query).get("service"):
            vips = tuple(vip for each in api.cluster.owned.values() for vip in each if key in vip.services)
            answer = msgspec.structs.replace(generated(path, {}), vips=vips)
        else:
            answer = generated(path, dict(query))
        return msgspec.Raw(msgspec.json.encode(answer))

    api.answer = lambda path, query: encoded(path, tuple(query.items()))
