"""Reads the metallb.io resources of all namespaces and the ConfigMap, and keeps those that look like a mistake."""

from collections.abc import Sequence
from contextlib import suppress

from cluster.api.client import ApiClient
from cluster.config.resources.kinds import BGP_ADVERTISEMENT, L2_ADVERTISEMENT, PEER, POOL, Resource
from cluster.errors import ApiError
from cluster.services.nearmisses import near_misses
from vipring.health.snapshot import ResourceFacts
from vipring.kube.client import visible
from vipring.kube.objects import Ref
from vipring.kube.pods import RunningPod, speakers


async def read_resources(client: ApiClient, speaker: RunningPod) -> tuple[ResourceFacts, ...]:
    """Read the configuration objects of the speaker's installation, and return those with likely mistakes.

    Namespaces with their own speakers are other installations, and are skipped. Raises ClusterError.
    """
    namespace, config_map = speaker.config_map
    kinds = [kind.name for kind in (POOL, L2_ADVERTISEMENT, BGP_ADVERTISEMENT, PEER)]
    listed = [
        (kind, each) for kind in kinds for each in await visible(client, Ref(kind, namespace), Resource)
    ]
    with suppress(ApiError):
        listed.append(("ConfigMap", await client.get(Ref("ConfigMap", namespace, config_map).path, Resource)))
    others = {each.metadata.namespace for _, each in listed} - {namespace, speaker.metadata.namespace}
    foreign = {each for each in others if await speakers(client, each)}
    return mistaken(
        [(kind, each) for kind, each in listed if each.metadata.namespace not in foreign], namespace
    )


def mistaken(listed: Sequence[tuple[str, Resource]], namespace: str) -> tuple[ResourceFacts, ...]:
    """Return the objects with misspelt keys, unknown pools or the wrong namespace, from (kind, object) pairs."""
    pools = {each.metadata.key for kind, each in listed if kind == POOL.name}
    found = (_facts(kind, each, namespace, pools) for kind, each in listed)
    return tuple(each for each in found if each.near_misses or each.unknown_pools or not each.is_read)


def _facts(kind: str, resource: Resource, namespace: str, pools: set[str]) -> ResourceFacts:
    metadata = resource.metadata
    names = resource.spec.get("ipAddressPools")
    named = map(str, names) if isinstance(names, list) else ()
    return ResourceFacts(
        kind=kind,
        namespace=metadata.namespace,
        name=metadata.name,
        is_read=metadata.namespace == namespace,
        near_misses=tuple(near_misses(kind, metadata)),
        unknown_pools=tuple(name for name in named if f"{metadata.namespace}/{name}" not in pools),
    )
