"""The API servers' address (docs/api-address.md): its row in `vipring status`, and its checks. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

import msgspec

from cluster.address import parsed
from cluster.text import few
from controller.apiservers import ApiServer
from vipring.health.catalog import Finding, finding
from vipring.health.checks.addresses import AddressRow
from vipring.health.checks.environment import SERVICE_LB
from vipring.health.inspection import Inspection
from vipring.health.snapshot import Snapshot

_WITH_SERVICE_LB: Final = {"+k3s": "k3s", "+rke2": "RKE2"}
"""The distributions that contain ServiceLB, by their mark in the API server's version."""
_TAKES_PORT: Final = (
    "take the API servers' port on every node, so that even their own addresses stop answering"
)


class ApiAddressRow(msgspec.Struct, frozen=True, kw_only=True):
    """The API servers' address in `vipring status`. `address` is empty while its Service has none.

    `owners` announce it: one node on layer 2, and the first few by BGP. `servers` are in its EndpointSlice.
    """

    service: str
    address: str = ""
    owners: tuple[str, ...] = ()
    servers: tuple[ApiServer, ...] = ()


def api_address_row(snapshot: Snapshot, rows: Iterable[AddressRow] = ()) -> ApiAddressRow | None:
    """Describe the API servers' address, with its owners from `rows`. None if the leader manages none, or did not answer."""
    leader = snapshot.leader()
    if leader is None or (kept := leader.api_servers) is None:
        return None
    address = next(
        (one for each in snapshot.services if each.key == kept.service for one in each.addresses), ""
    )
    row = next((each for each in rows if each.address == address and each.state != "unannounced"), None)
    owners = () if row is None else (row.owner,) if row.owner else row.nodes
    return ApiAddressRow(service=kept.service, address=address, owners=owners, servers=kept.servers)


def check_api_class(snapshot: Snapshot) -> Iterator[Finding]:
    """Report the Service of the API servers' address if ServiceLB would claim it, now or when it is turned on."""
    row, seen = api_address_row(snapshot), snapshot.inspection
    if row is None or seen is None:
        return
    if not any(each.key == row.service and each.lb_class is None for each in snapshot.services):
        return
    if _runs_service_lb(seen):
        threat = f"ServiceLB runs, and will {_TAKES_PORT}"
    elif name := _distribution_with_service_lb(seen):
        threat = f"if {name}'s ServiceLB is ever turned on, it will {_TAKES_PORT}"
    else:
        return
    yield finding(
        "ApiAddressWithoutClass",
        f"Service {row.service}",
        f"it has no loadBalancerClass, and {threat}",
        "Connect by a server's own address, and delete this Service, because its class cannot change. "
        "Then run `helm upgrade` with --no-hooks and apiServer.ownClass=true. "
        "The address is down between the two steps, whose commands are in docs/api-address.md.",
    )


def _runs_service_lb(seen: Inspection) -> bool:
    return any(each.product == SERVICE_LB for each in seen.balancers)


def _distribution_with_service_lb(seen: Inspection) -> str:
    return next((name for mark, name in _WITH_SERVICE_LB.items() if mark in seen.kubernetes_version), "")


def check_api_address(snapshot: Snapshot) -> Iterator[Finding]:
    """Report what can lock users out of the API servers' address."""
    if (row := api_address_row(snapshot)) is None or (address := parsed(row.address)) is None:
        return
    subject, seen = f"address {address}", snapshot.inspection or Inspection()
    if strangers := [each.address for each in row.servers if not each.node]:
        yield finding(
            "ApiServerWithoutNode",
            subject,
            f"no single Node has the address of the API server {few(strangers)}, so speakers cannot tell where it runs",
            "run a kubelet beside each API server, and let the server advertise that Node's address",
        )
    if users := sorted(name for name, host in seen.api_hosts.items() if parsed(host) == address):
        yield finding(
            "ApiAddressNeededToStart",
            subject,
            f"control-plane nodes use it by {few(users)}, so after a power failure they would wait for ever",
            "give the control-plane nodes their own API server, or keep kube-vip or keepalived; see docs/api-address.md",
        )
    if seen.certified is not None and address not in map(parsed, seen.certified):
        yield finding(
            "ApiAddressNotCertified",
            subject,
            "the certificate of the API server that answered lacks it, so clients refuse to connect",
            f"add {address} to the certificate of every server, on k3s and RKE2 with tls-san",
        )
