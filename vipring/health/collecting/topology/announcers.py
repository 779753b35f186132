"""Predicts which nodes announce each address. It runs the speakers' election itself, so it works with MetalLB too. Pure."""

from __future__ import annotations

import math
from itertools import islice
from typing import Final

from msgspec.structs import replace

from cluster.address import Address
from cluster.config.model import BgpAdvertisement, Config, Peer
from cluster.config.reading import applicable
from cluster.config.resources.kinds import PEER
from cluster.config.sources import Sources
from cluster.objects import Container
from cluster.services.slim import slim_service, slim_slice
from speaker.bgp.sessions import key_of
from speaker.decide.advertisements import matching
from speaker.decide.anycast import Alike
from speaker.decide.decider import Decider
from speaker.decide.relayreports import RelayReport
from speaker.ring.compatibility import compatibility_mode, speaker_of
from vipring.health.collecting.topology.listed import Listed
from vipring.health.collecting.topology.owners import source_of
from vipring.health.topology import Announcement, Router

_FRR_HOLD_S: Final = 180
"""FRR's default hold time, which MetalLB's FRR modes use for a BGPPeer that sets no timers."""


def announcers(listed: Listed) -> tuple[dict[str, Announcement], dict[str, Router]]:
    """Return the announcements by address, and the routers. Both are empty if an input is missing or invalid."""
    speaker = next(filter(None, map(speaker_of, listed.speakers)), Container())
    lb_class = speaker.flags.get("lb-class") or ""
    config = _config(listed, lb_class)
    if config is None or not listed.has("configuration", "Nodes", "Services", "EndpointSlices"):
        return {}, {}
    decider = _decide(listed, config, lb_class)
    known: Alike = {}
    # Only the first other candidate is kept. Prefer one in maintenance, because the speakers' rankings omit those.
    nodes = sorted(decider.eligible_nodes(), key=lambda name: (not decider.election.labelled(name), name))
    found = {str(each): _announcement(decider, config, each, known, nodes) for each in decider.in_use()}
    left_to_frr = {
        each.metadata.name
        for kind, each in listed.resources
        if kind is PEER
        and speaker.variable("METALLB_BGP_TYPE").startswith("frr")
        and each.spec.keys().isdisjoint({"holdTime", "keepaliveTime"})
    }
    sources = {
        each.metadata.name: source_of(each.metadata)[0] for kind, each in listed.resources if kind is PEER
    }
    # If several BGPPeers name one router, keep the one with the slowest failure detection, by sorting it last.
    peers = sorted(config.peers, key=lambda each: (_bfd_s(each) or math.inf, each.hold_time_s or math.inf))
    return found, {
        key_of(each): _router(each, sources.get(each.name, ""), left_to_frr=each.name in left_to_frr)
        for each in peers
    }


def _config(listed: Listed, lb_class: str) -> Config | None:
    sources = Sources(lb_class)
    sources.set_config_map(listed.config_map)
    for kind, each in listed.resources:
        # Drop the reference to the password: Secrets are not read, and a password does not affect a failover.
        spec = {key: value for key, value in each.spec.items() if key != "passwordSecret"}
        sources.set_resource(kind, each.metadata.name, replace(each, spec=spec))
    for service, _ in listed.services:
        sources.set_service(service.metadata.key, service)
    for node in listed.nodes:
        sources.set_node(node.metadata.name, node)
    return applicable(sources.reading().found)


def _decide(listed: Listed, config: Config, lb_class: str) -> Decider:
    mode = compatibility_mode(listed.speakers)
    live = sorted({pod.spec.node_name for pod in listed.speakers if pod.ready})
    decider = Decider(node="", order=mode.order, ignore_exclude_label=mode.ignores_label, lb_class=lb_class)
    decider.set_dialect(
        mode.order, serving_alike=mode.serving_alike, maintenance=mode.maintenance, cause="forecast"
    )
    decider.set_config(config)
    for node in listed.nodes:
        decider.set_node(node)
    decider.set_members(live, "forecast")
    decider.set_relay_reports(dict.fromkeys(live, RelayReport(frozenset({4, 6}))))
    for piece, _ in listed.slices:
        decider.set_slice(slim_slice(piece))
    for service, _ in listed.services:
        decider.set_service(slim_service(service))
    while decider.pending:
        decider.take(0.0)
    return decider


def _announcement(
    decider: Decider, config: Config, address: Address, known: Alike, eligible: list[str]
) -> Announcement:
    users, owner = decider.users(address), decider.owner(address)
    others = (each for each in eligible if each != owner and decider.election.admits(address, each))
    nodes = sorted(decider.announcing(address, known)) if decider.goes_everywhere(address) else []
    selecting = [each for key in users for each in matching(config.pool_of(address), decider.services[key])]
    routed = [each for each in selecting if isinstance(each, BgpAdvertisement)]
    peers = [
        each
        for each in config.peers
        if each.gets(address.version) and any(one.goes_to(each) for one in routed)
    ]
    hops = [decider.next_hop(node, peer) for peer in peers if peer.next_hops for node in nodes]
    return Announcement(
        candidates=(owner, *islice(others, 1)) if owner else (),
        routing_nodes=tuple(nodes),
        routers=tuple(map(key_of, peers)),
        floating={hop and hop.version for hop in hops} == {address.version}
        and all(each.length(address.version) == address.max_prefixlen for each in routed)
        and not any(map(decider.why_local(address), nodes)),
        spread=any(map(decider.asks_for_spreading, users)),
        restricted=all(each.node_selectors for each in selecting),
    )


def _router(peer: Peer, source: str, *, left_to_frr: bool) -> Router:
    return Router(
        name=peer.name,
        hold_time_s=peer.hold_time_s,
        metallb_hold_time_s=_FRR_HOLD_S if left_to_frr else peer.hold_time_s,
        bfd_s=_bfd_s(peer),
        source=source,
    )


def _bfd_s(peer: Peer) -> float | None:
    return peer.bfd.detect_multiplier * peer.bfd.transmit_interval_ms / 1000 if peer.bfd else None
