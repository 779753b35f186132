"""What a router may send: bytes to a BGP session in any state, and BFD packets."""

import re
from ipaddress import IPv4Address, ip_network
from random import Random
from typing import override

from announcer.bfd import packet as bfd
from announcer.bgp.outgoing import Outgoing, Route
from announcer.bgp.session import Changed, MalformedUpdate, PeerConfig, Session, State
from announcer.bgp.wire.framing import KEEPALIVE, Kind, frame
from announcer.bgp.wire.opening import GracefulRestart, Open
from announcer.bgp.wire.prefixes import Family
from announcer.bgp.wire.routes import Path, announce, end_of_routes, withdraw
from tests.fuzz.base import Script, Target

_PREFIXES = [ip_network("198.18.1.0/24"), ip_network("198.18.2.7/32")]
_HOP = IPv4Address("198.18.0.1")


def _opening() -> bytes:
    return Open(
        asn=64500,
        hold_time_s=90,
        router_id=_HOP,
        families=frozenset(Family),
        next_hops_v6=True,
        graceful_restart=GracefulRestart(restarting=True, time_s=20, kept=frozenset(Family)),
    ).encode()


class BgpSession(Target):
    """A stream of messages from the moment that a connection is there."""

    name = "bgp session"

    @override
    def begin(self) -> list[Script]:
        path = Path(next_hop=_HOP, local_as=64500, communities=frozenset({7}))
        updates = [
            *announce(path, _PREFIXES, Family.IPV4, four_byte_asn=True),
            *withdraw(_PREFIXES, Family.IPV4),
            end_of_routes(Family.IPV6),
            frame(Kind.ROUTE_REFRESH, b"\0\1\0\1"),
            frame(Kind.NOTIFICATION, b"\6\2\3bye"),
        ]
        return [(_opening(),)] + [(_opening() + KEEPALIVE + update + KEEPALIVE,) for update in updates]

    @override
    def run(self, script: Script) -> str:
        session = Session(PeerConfig(my_as=64512, peer_as=64500), Outgoing(), rng=Random(1))
        session.outgoing.want(dict.fromkeys(_PREFIXES, Route()))
        session.start(0.0)
        session.connected({Family.IPV4: IPv4Address("198.18.0.2")}, IPv4Address("198.18.0.2"), 0.0)
        for start in range(0, len(script[0]), 50):
            session.receive(script[0][start : start + 50], 1.0)
        said = []
        for output in session.take_outputs():
            match output:
                case Changed(reason=reason) if reason:
                    said.append(reason)
                case MalformedUpdate(problem=problem):
                    said.append(problem)
        # An error ends the session with one notification, and the next attempt is on its way.
        assert session.sent[Kind.NOTIFICATION] <= 1
        assert session.state is not State.IDLE or session.next_deadline() is not None
        return re.sub(r"\d+", "0", f"{session.state} {said[-1] if said else ''}")[:60]


class BfdPacket(Target):
    """A datagram."""

    name = "bfd packet"

    @override
    def begin(self) -> list[Script]:
        packet = bfd.Packet(
            bfd.State.UP, mine=1, yours=2, multiplier=3, desired_tx_us=300_000, required_rx_us=300_000
        )
        return [(packet.encode(),)]

    @override
    def run(self, script: Script) -> str:
        found = bfd.decode(script[0])
        if isinstance(found, str):
            return re.sub(r"\d+", "0", found)
        assert bfd.decode(found.encode()) == found
        return str(found.state)
