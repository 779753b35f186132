"""Finds and chooses what a node of the ordinary cluster takes along: etcd's leader, and Traefik's API server.

All functions raise ChaosError, LabError or ClusterError.
"""

import json
from collections.abc import Collection, Mapping
from typing import Any, Final

import anyio

from chaos.errors import ChaosError
from chaos.lab.apiserver.store import SERVICE_NETWORK
from chaos.lab.kubernetes.stacked import ETCD_URL
from chaos.lab.lab import Lab
from chaos.lab.plan import API_PORT, API_VIP, CLIENT
from chaos.stage import until
from chaos.website.objects import TRAEFIK, TUNED
from chaos.website.site import OWNER, WITHIN_S, Site

_TABLE: Final = "ip steering"
_WATCHES_S: Final = 3.0
"""client-go pauses before it watches again."""


async def run(lab: Lab, host: str, *command: str) -> str:
    """What a program prints in a host's network namespace."""
    code, said = await lab.run(host, command)
    if code:
        raise ChaosError(f"{' '.join(command)} on {host} has ended with {code}: {said.strip()}")
    return said


async def fetch(lab: Lab, host: str, url: str, *options: str) -> str:
    """The body of a successful answer."""
    return await run(lab, host, "curl", "-sSf", "--max-time", "30", "--noproxy", "*", url, *options)


async def _call_etcd(lab: Lab, node: str, call: str, body: Mapping[str, str]) -> Any:
    return json.loads(await fetch(lab, node, f"{ETCD_URL}/v3/maintenance/{call}", "--data", json.dumps(body)))


async def _etcd_members(lab: Lab) -> tuple[str, dict[str, str]]:
    """The leader's node, and the member ID of each node."""
    found = {node: await _call_etcd(lab, node, "status", {}) for node in lab.nodes}
    ids = {node: one["header"]["member_id"] for node, one in found.items()}
    leaders = [node for node in ids if all(one.get("leader") == ids[node] for one in found.values())]
    return "".join(leaders), ids


async def etcd_leader(lab: Lab) -> str:
    """The node of etcd's leader. It is empty while the members do not agree."""
    return (await _etcd_members(lab))[0]


async def move_etcd_leader(lab: Lab, node: str) -> None:
    """Make this node's etcd the leader."""

    async def try_to_move() -> bool:
        leader, ids = await _etcd_members(lab)
        if leader not in {"", node}:
            await _call_etcd(lab, leader, "transfer-leadership", {"targetID": ids[node]})
        return leader == node

    await until(f"etcd on {node} does not lead", try_to_move, WITHIN_S)


async def _other_traefiks(site: Site, node: str) -> dict[str, str]:
    """The node of each, by its Pod's address."""
    pods = await site.stage.pods(f"app in ({TRAEFIK},{TUNED})")
    return {pod.status.pod_ip: pod.spec.node_name for pod in pods if pod.spec.node_name != node}


def _sockets(source: str) -> list[str]:
    return ["state", "established", f"sport = :{API_PORT} and dst {source}"]


async def traefiks_served_by(site: Site, node: str) -> list[str]:
    """The node of each other Traefik that is connected to this node's API server, and to no other."""
    lab = site.lab
    found = []
    for source, other in (await _other_traefiks(site, node)).items():
        if [one for one in lab.nodes if await run(lab, one, "ss", "-Htn", *_sockets(source))] == [node]:
            found.append(other)
    return found


async def lead_traefiks_to(site: Site, node: str) -> None:
    """Close the connections of the other nodes' Traefiks to other API servers.

    A temporary rule leads the new ones here.
    """
    lab = site.lab
    sources = await _other_traefiks(site, node)

    async def try_to_lead() -> bool:
        for other in set(lab.nodes) - {node}:
            for source in sources:
                await run(lab, other, "ss", "--kill", "-Htn", *_sockets(source))
        await anyio.sleep(_WATCHES_S)
        return len(await traefiks_served_by(site, node)) == len(sources)

    for source, other in sources.items():
        rule = (
            f"ip saddr {source} ip daddr {SERVICE_NETWORK[1]} tcp dport 443 "
            f"dnat to {lab.node_address(node)}:{API_PORT}"
        )
        chain = f"chain before {{ type nat hook prerouting priority dstnat - 10; {rule}; }}"
        await run(lab, other, "nft", f"table {_TABLE} {{ {chain}; }}")
    await until(f"Traefik does not connect to the API server on {node}", try_to_lead, WITHIN_S)
    for other in set(sources.values()):
        await run(lab, other, "nft", f"delete table {_TABLE}")


async def has_api_vip(lab: Lab, node: str) -> bool:
    """Whether keepalived's address is on this node, and every kube-proxy is connected to it."""
    listed = await run(lab, node, "ss", "-Htn", "state", "established", f"src {API_VIP}:{API_PORT}")
    return all(
        f"{lab.node_address(other)}]:" in listed or f"{lab.node_address(other)}:" in listed
        for other in lab.nodes
        if other != node
    )


async def until_announced(site: Site, *, by_owner: bool, services: Collection[str] = ()) -> None:
    """Wait until the client's ARP cache leads the addresses of these Services, or all, to OWNER or to other nodes."""
    lab = site.lab

    async def announced() -> bool:
        _, listed = await lab.run(CLIENT.name, ["ip", "-json", "neighbour"])
        macs = {entry["dst"]: entry.get("lladdr") for entry in json.loads(listed)}
        found = [macs.get(site.addresses[name]) for name in services or site.addresses]
        return all(mac and (mac == lab.node_mac(OWNER)) == by_owner for mac in found)

    await until(f"the addresses do not {'come to' if by_owner else 'leave'} {OWNER}", announced, WITHIN_S)


async def steer(site: Site, node: str) -> None:
    """Give a node etcd's leader, and the connections of the other Traefiks to an API server."""
    await lead_traefiks_to(site, node)
    await move_etcd_leader(site.lab, node)


async def describe(site: Site, node: str, *, steered: bool) -> str:
    """What the node takes along, just before the cut."""
    leads = await etcd_leader(site.lab) == node
    served = len(await traefiks_served_by(site, node))
    note = f"{node}, etcd's {'leader' if leads else 'follower'}, API server of {served} of the other Traefiks"
    if steered and not (leads and served == len(await _other_traefiks(site, node))):
        raise ChaosError(f"the steering has not held: {note}")
    if site.layout.api_vip and not await has_api_vip(site.lab, node):
        raise ChaosError(f"kube-proxy does not use keepalived's address on {node}")
    return note
