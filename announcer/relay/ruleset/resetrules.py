"""The rules and the packets that reset a TCP connection in its dead server's name, also an idle one. Pure.

A reset needs the client's exact sequence number, which conntrack does not reveal. So the client gets a keepalive probe,
which it must acknowledge (RFC 9293, 3.10.7.4). A rule rejects that ACK, and the kernel takes the number from it.

A stateful firewall may drop that probe, because it is outside the window. So a client that does not answer also gets a
SYN-ACK, which it answers with a challenge ACK (RFC 5961, 4.2). Conntrack passes that as part of the connection,
whatever its numbers are. It neither changes the entry's state nor creates an entry
(linux/net/netfilter/nf_conntrack_proto_tcp.c, TCP_CONNTRACK_IGNORE).
"""

import struct
from typing import Final

from announcer.relay.probes import ip_packet
from announcer.relay.ruleset import synrules
from announcer.relay.ruleset.words import Words

type Ends = tuple[bytes, bytes]
"""A packet's source and destination."""

SET: Final = "to_reset"
TIMEOUT_S: Final = 3
"""How long a connection stays in the nftables set of connections to reset. So a crash leaves none listed.

It must outlast all retries of the TCP probe that provokes the client's ACK, which a rule answers with the reset.
"""
CHAIN: Final = "reset_listed"

_ACKNOWLEDGED: Final = int.from_bytes(b"vipr")
_WINDOW = int.from_bytes(b"in")
_TRACKED_WINDOW = int.from_bytes(b"ct")
UNTRACK: Final = f"tcp ackseq & 0x7fffffff == {_ACKNOWLEDGED:#x} tcp window {_WINDOW:#x} notrack"
"""The rule that exempts our keepalive probes from conntrack, which would mark them invalid or apply NAT.

It recognises them by fixed values in two TCP fields that the client ignores.
"""
NOT_FROM_PROCESS: Final = f"tcp window != {_WINDOW:#x}"
_SEGMENT: Final = struct.Struct("!2s2sIIBBHHH")
_TCP: Final = 6
_SYN = 0x02
_ACK = 0x10


def text(words: Words, other_resets: str) -> str:
    """The nft sets and chains that reset connections. The rules `other_resets` are inserted into the chain CHAIN."""
    end = f"{words.address} . inet_service"
    connection = f"{words.ip} saddr . tcp sport . {words.ip} daddr . tcp dport"
    unlist = f"{connection} @{SET} delete @{SET} {{ {connection} }}"
    return f"""
    # The connections to reset: the client, and the endpoint that kube-proxy has picked.
    set {SET} {{ type {end} . {end}; flags dynamic, timeout; timeout {TIMEOUT_S}s; }}
    {synrules.sets(words)}
    # The client's next packet removes its element of {SET}.
    # A SYN belongs to a new connection, so that rule lets it pass.
    chain {CHAIN} {{
        # A NAT router may reject a probe itself. The client has not heard of that, so it needs the next probe.
        tcp flags & rst != 0 tcp sequence & 0x7fffffff == {_ACKNOWLEDGED:#x} return
        {unlist} tcp flags & (syn | rst) == 0 goto reset_client{other_resets}{synrules.rules(words)}
    }}
    # With br_netfilter, a reset leaves by the bridge and skips NAT. So it must answer the packet as the client sent it.
    chain reset_client {{
        ct status dnat {words.undo_dnat}
        meta l4proto tcp reject with tcp reset
    }}
    """


def probes(client: bytes, server: bytes, attempt: int, reply: Ends | None = None) -> list[bytes]:
    """Build the IP packets that provoke an ACK from the client: a keepalive probe, and on retries also a SYN-ACK.

    `client` and `server` are each an address, a port, and two bytes of padding. `reply` is the reply tuple of this
    node's conntrack entry, if it has one. The SYN-ACK then matches that entry and passes its NAT.
    """
    keepalive = _segment((server, client), attempt, _ACK, _WINDOW)
    if not attempt:
        # Most clients answer the keepalive probe, so omit the SYN-ACK at first. Before Linux 6.0, a host sends only
        # about 1,000 challenge ACKs a second.
        return [keepalive]
    window = _WINDOW if reply is None else _TRACKED_WINDOW
    return [keepalive, _segment(reply or (server, client), attempt, _SYN | _ACK, window)]


def refresh(client: bytes, server: bytes, node: int) -> bytes:
    """Build the packet that tells a neighbour node that a client's TCP connection is still open.

    The neighbour records this node's connections, to reset them if this node dies (`clientrules.py`). `node` is the
    number that identifies this node. The packet is a SYN-ACK, which conntrack passes although this process does not
    know the connection's sequence numbers.
    """
    return _segment((server, client), 0, _SYN | _ACK, _WINDOW, ttl=1, urgent=node)


def _segment(ends: Ends, attempt: int, flags: int, window: int, *, ttl: int = 64, urgent: int = 0) -> bytes:
    """Build an IP packet with an empty TCP segment whose sequence and acknowledgement numbers depend on `attempt`.

    The client ignores an empty segment that happens to fall into its window, so each attempt has a very different
    sequence number. Conntrack on a NAT router only passes acknowledgements of data already sent, so the
    acknowledgement number alternates by half of its range.
    """
    source, destination = (end[:-4] for end in ends)
    numbers = (attempt << 30) % 2**32, _ACKNOWLEDGED | attempt % 2 << 31
    fields = *(end[-4:-2] for end in ends), *numbers, _SEGMENT.size // 4 << 4, flags, window
    pseudo_header = source + destination + struct.pack("!HH", _TCP, _SEGMENT.size)
    checksum = -int.from_bytes(pseudo_header + _SEGMENT.pack(*fields, 0, urgent)) % 0xFFFF
    return ip_packet(source, destination, _TCP, ttl, _SEGMENT.pack(*fields, checksum, urgent))
