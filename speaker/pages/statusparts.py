"""Builds the parts of /status that describe one address or Service, from the decisions. Pure."""

import heapq
from collections.abc import Callable, Collection, Sequence

import msgspec

from cluster.address import Address
from speaker.decide.anycast import Alike
from speaker.decide.diagnosis import Diagnosis
from speaker.decide.queries import DecisionState
from speaker.relaystatus import RelayStatus, SpreadStatus
from speaker.status import RANKED, AddressStatus, RouteStatus, ServiceDiagnosis, VipStatus, WireStatus


def route_status(address: Address, decider: DecisionState, wires: Sequence[WireStatus]) -> RouteStatus | None:
    """Build an address's BGP status, or None if it has none. `wires` has each announcer's state for the address."""
    nodes = decider.anycast_refusals(address)
    if not nodes:
        return None
    return RouteStatus(
        address=str(address),
        services=decider.users(address),
        nodes=tuple(node for node, reason in nodes.items() if reason is None),
        announcing=any(wire.announcing and wire.routes for wire in wires),
        excluded={node: str(reason) for node, reason in nodes.items() if reason is not None},
        routes=tuple(route for wire in wires for route in wire.routes),
        backups=tuple(decider.backups(address, nodes)),
    )


def vip_status(
    address: Address,
    decider: DecisionState,
    wires: Sequence[WireStatus],
    wall: Callable[[float], str],
) -> VipStatus:
    """Build the status of a layer 2 address.

    `wires` has each announcer's state for the address. `wall` turns monotonic seconds into RFC 3339.
    """
    ranking = decider.ranking(address)
    kept = decider.takeovers.kept.get(address)
    return VipStatus(
        address=str(address),
        services=decider.users(address),
        owner=decider.owner(address),
        announcing=any(wire.announcing for wire in wires if not wire.routes),
        since=wall(decider.since[address]),
        ranking=tuple(ranking.nodes),
        excluded={node: str(reason) for node, reason in sorted(ranking.excluded.items())},
        interfaces=tuple(name for wire in wires for name in wire.interfaces),
        claim=next((wire.claim for wire in wires if wire.claim is not None), None),
        kept_until=wall(kept.until) if kept is not None else "",
        owner_restarts=kept is not None and kept.restarting,
    )


def address_status(
    address: Address,
    decider: DecisionState,
    known: Alike,
    node_sets: dict[frozenset[str], int],
    wall: Callable[[float], str],
) -> AddressStatus:
    """Build one address's row of the `table` view, without computing any election hash.

    `known` caches the announcing nodes across calls. `node_sets` collects the large node sets, each with its index.
    """
    pool = decider.pool_of(address)
    elected = decider.is_elected(address)
    routed = decider.is_anycast(address)
    nodes = decider.announcing(address, known) if routed else frozenset()
    kept = decider.takeovers.kept.get(address)
    node_set = None
    if len(nodes) > RANKED:
        node_set = node_sets.setdefault(nodes, len(node_sets))
    return AddressStatus(
        address=str(address),
        services=decider.users(address),
        pool=pool.name if pool is not None else "",
        elected=elected,
        owner=decider.owner(address),
        since=wall(decider.since[address]) if address in decider.since else "",
        routed=routed,
        nodes=tuple(heapq.nsmallest(RANKED, nodes)),
        node_count=len(nodes),
        node_set=node_set,
        kept_until=wall(kept.until) if kept is not None else "",
        owner_restarts=kept is not None and kept.restarting,
    )


def with_neighbours(
    spread: SpreadStatus, planned: Collection[str], node: str, relay: RelayStatus
) -> SpreadStatus:
    """Return the spreading status `spread`, with the problems added that the relay's probes have found.

    `planned` are the nodes that should get a share of the connections, and `node` is this node's name.
    """
    others = [
        neighbour for neighbour in relay.neighbours if neighbour.node in planned and neighbour.node != node
    ]
    if not others:
        return spread
    if not any(neighbour.interface for neighbour in relay.neighbours):
        return msgspec.structs.replace(spread, not_spread="no other Node has an address on the same segment")
    version = ":" in spread.addresses[0]
    failing = (neighbour for neighbour in others if neighbour.interface and neighbour.state == "alive")
    unreached = sorted({neighbour.node for neighbour in failing if (":" in neighbour.address) == version})
    return msgspec.structs.replace(spread, unreached=tuple(unreached))


def service_diagnosis(diagnosis: Diagnosis) -> ServiceDiagnosis:
    """Convert a diagnosis to its JSON structure for /status."""
    return ServiceDiagnosis(
        service=diagnosis.service,
        problem=diagnosis.problem,
        type=diagnosis.type,
        addresses=diagnosis.addresses,
        pools=diagnosis.pools,
        ready_endpoints=diagnosis.ready_endpoints,
        endpoints=diagnosis.endpoints,
        notes=diagnosis.notes,
        missing_family=diagnosis.missing_family,
        why=diagnosis.why,
        why_code=diagnosis.why_code,
        remedy=diagnosis.remedy,
    )
