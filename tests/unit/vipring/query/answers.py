"""What speakers answer to the queries: statuses with BGP sessions, and log lines about members."""

import json
from pathlib import Path

import msgspec
from msgspec.structs import replace

from speaker.status import TABLE, AddressStatus, SpeakerStatus

RECORDED = json.loads((Path(__file__).parents[1] / "status.json").read_bytes())

VIP = "198.51.100.1"


def peer(state="established", **more):
    session = {
        "peer": "10.0.0.1:179",
        "my_asn": 64500,
        "peer_asn": 64501,
        "state": state,
        "since": "",
        **more,
    }
    return {"router": session["peer"], **session}


def status(node, *peers, nodes=("n1", "n2"), told=True, routed=True, **more):
    route = {"peer": "10.0.0.1:179", "prefix": f"{VIP}/32"}
    route |= {"next_hop": "10.0.0.11"} if told else {"why": "no session: connection refused"}
    routes = [
        {
            "address": VIP,
            "services": ["default/nginx"],
            "nodes": nodes,
            "announcing": told and node in nodes,
            "excluded": {"n3": "noLocalEndpoints"},
            "routes": [route] if node in nodes and routed else [],
        }
    ]
    service = {"service": "default/nginx", "addresses": [VIP]}
    document = {"node": node, "vips": [], "peers": peers, "routes": routes, "service": service}
    document["routed_versions"] = [4] if any(session["state"] == "established" for session in peers) else []
    return json.dumps({**RECORDED, **document, **more}).encode()


def in_view(body: bytes, view: str) -> bytes:
    """The answer to /status?view= of a speaker whose full status is `body`. Any other body is returned as it is."""
    try:
        full = msgspec.json.decode(body, type=SpeakerStatus)
    except msgspec.DecodeError:
        return body
    if not view or full.view:
        return body
    short = replace(full, view=view, routes=(), service=None)
    if view == TABLE:
        service = full.service
        is_unserved = service is not None and (
            service.problem or any(not route.nodes for route in full.routes)
        )
        short = replace(short, addresses=_rows(full), unserved=(service,) if is_unserved else ())
    return msgspec.json.encode(short)


def _rows(full: SpeakerStatus) -> tuple[AddressStatus, ...]:
    rows = {
        vip.address: AddressStatus(vip.address, vip.services, elected=True, owner=vip.owner, since=vip.since)
        for vip in full.vips
    }
    for route in full.routes:
        row = rows.get(route.address) or AddressStatus(route.address, route.services)
        rows[route.address] = replace(row, routed=True, nodes=route.nodes, node_count=len(route.nodes))
    return tuple(rows.values())


def line(ts: str, node: str, event: str, member: str, incarnation: int = 1, **more: object) -> str:
    return json.dumps(
        {
            "ts": f"2026-11-22T10:00:{ts}Z",
            "node": node,
            "event": event,
            "member": member,
            "incarnation": incarnation,
            "address": "198.18.0.12",
            **more,
        }
    )
