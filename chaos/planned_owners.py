"""Which node has to own each address, as `vipring plan` says, and Services whose addresses all get the same owner."""

import sys
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from ipaddress import ip_network
from typing import Final

import msgspec

from chaos import install
from chaos.errors import ChaosError
from chaos.family import Family
from chaos.lab.tools import run_tool
from cluster.api.client import ApiClient
from vipring import manifests


class _Owner(msgspec.Struct, frozen=True):
    node: str | None = None


class _Plan(msgspec.Struct, frozen=True):
    owners: dict[str, _Owner]


class _Items(msgspec.Struct, frozen=True):
    items: list[dict[str, object]]


_READ: Final = (
    ("/api/v1/nodes", "v1", "Node"),
    ("/api/v1/services", "v1", "Service"),
    (f"/api/v1/namespaces/{install.NAMESPACE}/configmaps", "v1", "ConfigMap"),
    ("/apis/discovery.k8s.io/v1/endpointslices", "discovery.k8s.io/v1", "EndpointSlice"),
    (f"/api/v1/namespaces/{install.NAMESPACE}/pods", "v1", "Pod"),
)
"""What controller and speakers decide by: path, version and kind, which the items of a list do not say."""


def chosen(owners: Mapping[str, str | None], count: int) -> list[str]:
    """The first `count` Services of the node that owns most. Raises ChaosError when it owns fewer."""
    ((node, most),) = Counter(node for node in owners.values() if node is not None).most_common(1)
    if most < count:
        raise ChaosError(f"no node would own {count} addresses of the pool; {node} owns most, {most}")
    return [service for service, owner in owners.items() if owner == node][:count]


async def services_of_one(
    nodes: Sequence[str], count: int, family: Family = Family.IPV4, *, owner: str | None = None
) -> dict[str, tuple[str, ...]]:
    """`count` names of Services with their addresses, all of which one and the same node will own while all are alive.

    That is `owner`, or else the node that owns most. Raises ChaosError when there are too few, LabError when
    `vipring plan` fails.
    """
    networks = (map(str, ip_network(pool)) for pool in family.wide_pool)
    services = {f"echo-{number}": each for number, each in enumerate(zip(*networks, strict=True), 1)}
    ready = [{"type": "Ready", "status": "True"}]
    objects: list[object] = [
        *manifests.documents(install.pool_config(*family.wide_pool)),
        *(
            {"apiVersion": "v1", "kind": "Node", "metadata": {"name": node}, "status": {"conditions": ready}}
            for node in nodes
        ),
    ]
    for name, addresses in services.items():
        objects += [
            install.echo_service(name, *addresses, family=family),
            install.echo_slice(name, nodes),
        ]
    found = await _planned(objects, nodes)
    owners = {name: {found.get(one) for one in addresses} for name, addresses in services.items()}
    of_one = {
        name: next(iter(planned))
        for name, planned in owners.items()
        if len(planned) == 1 and owner in {None, *planned}
    }
    return {name: services[name] for name in chosen(of_one, count)}


class Election:
    """The owner that each address of a running cluster has to have.

    The speakers are not asked: `vipring plan` reads the API.

    `flags` are further ones of `vipring plan`.
    """

    def __init__(self, api: ApiClient, *flags: str) -> None:
        self._api = api
        self._flags = flags
        self._known: dict[tuple[str, ...], dict[str, str]] = {}

    async def owners(self, members: Iterable[str], vips: Collection[str]) -> dict[str, str]:
        """The owner of each of the VIPs while these are the live members.

        The plan is made once, because the Services stay what they are.

        Raises ChaosError where the election names none for one, LabError when `vipring plan` fails, ClusterError.
        """
        alive = tuple(sorted(members))
        if alive not in self._known:
            named = await _planned(await self._objects(), alive, *self._flags)
            self._known[alive] = {vip: node for vip, node in named.items() if node is not None}
        known = self._known[alive]
        if without := sorted(set(vips) - known.keys()):
            raise ChaosError(f"nobody of {', '.join(alive)} would own {', '.join(without)}")
        return {vip: known[vip] for vip in vips}

    async def _objects(self) -> list[object]:
        found: list[object] = []
        for path, version, kind in _READ:
            items = msgspec.json.decode(await self._api.raw("GET", path), type=_Items).items
            found += [{**item, "apiVersion": version, "kind": kind} for item in items]
        return found


async def _planned(objects: Sequence[object], members: Sequence[str], *flags: str) -> dict[str, str | None]:
    """The owner of each address, as `vipring plan` says."""
    given = msgspec.json.encode({"apiVersion": "v1", "kind": "List", "items": objects}).decode()
    words = ["plan", "-f", "-", "--members", ",".join(members), "--json", *flags]
    # The exit status is 1 where an address has no owner.
    said = await run_tool([sys.executable, "-m", "vipring", *words], given, allowed=(0, 1))
    return {address: owner.node for address, owner in msgspec.json.decode(said, type=_Plan).owners.items()}
