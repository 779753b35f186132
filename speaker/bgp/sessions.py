"""Computes which BGP sessions a node needs, and which edits of a peer end one. Pure, so `vipring plan` can use it."""

import dataclasses
from collections import Counter
from collections.abc import Iterable, Mapping

from cluster.address import Address
from cluster.config.model import Peer
from cluster.config.selectors import Selector
from speaker.bgp.names import place_of


def key_of(peer: Peer) -> str:
    """Return the peer's name in logs and status: its address or interface, its port, and its VRF if it has one."""
    return place_of(peer) + (f"@{peer.vrf}" if peer.vrf else "")


def sessions_of(peers: Iterable[Peer], running: Mapping[str, Peer] | None = None) -> dict[str, Peer]:
    """Return the BGP sessions that a node needs for `peers`, by session name: one per router and source address.

    The source address is part of the name if the router has several sessions. `running` has the existing sessions,
    which keep their names.
    """
    wanted: dict[tuple[str, Address | None], Peer] = {}
    for peer in peers:
        wanted.setdefault((key_of(peer), peer.source_address), peer)
    sessions = Counter(key for key, _ in wanted)
    names = {(key_of(peer), peer.source_address): name for name, peer in (running or {}).items()}
    return {
        names.get((key, source), key if sessions[key] == 1 else f"{key} from {source or 'default'}"): peer
        for (key, source), peer in wanted.items()
    }


def session_settings(config: Peer) -> Peer:
    """Return the peer's settings that require a new session when they change. All other fields are blanked."""
    return dataclasses.replace(
        config,
        node_selectors=(Selector(),),
        name="",
        next_hops=None,
        bfd=None,
        multihop=False,
        keepalive_time_s=None,
        connect_time_s=None,
        explicit_graceful_restart=False,
    )


def ends_bfd(old: Peer, new: Peer) -> bool:
    """Whether this configuration change ends the BFD session, which FRR and BIRD treat as a failure while BGP is up."""
    return old.bfd is not None and (new.bfd is None or new.multihop != old.multihop)
