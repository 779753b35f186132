"""Names for BGP peers and session states. Imports no BGP code, because a speaker without peers needs them too."""

from ipaddress import IPv6Address
from typing import Final

from cluster.config.model import Peer

ESTABLISHED: Final = "established"
"""The value of `announcer.bgp.session.State.ESTABLISHED`, which /status shows."""


def place_of(peer: Peer) -> str:
    """Return the peer's label in metrics: its address or interface, and its port."""
    host = f"[{peer.peer_address}]" if isinstance(peer.peer_address, IPv6Address) else peer.peer_address
    return f"{host or peer.interface}:{peer.peer_port}"
