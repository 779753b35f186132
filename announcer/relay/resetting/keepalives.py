"""Sends the probes of announcer/relay/ruleset/resetrules.py by a raw socket."""

import _socket as socket
from collections.abc import Iterable
from contextlib import closing, suppress
from typing import Final

from announcer.relay.kernel.netlink import FAMILY, SO_SNDBUFFORCE
from announcer.relay.resetting.jobs import Job
from announcer.relay.ruleset import resetrules

_SEND_BUFFER: Final = 2**24
"""A probe for a client that is gone stays in it until ARP gives up."""


def send(version: int, ends: Iterable[tuple[bytes, bytes] | None], attempt: int) -> Job:
    """Send one attempt's untracked probes to each client in its server's name, and pause for each None. Never raises.

    Each pair is a client and a server, as `resetrules.probes` takes them. Without NET_RAW, nothing is sent.
    """
    return send_packets(
        version, (pair and (pair[0][:-4], resetrules.probes(*pair, attempt)) for pair in ends)
    )


def send_tracked(
    version: int, connections: Iterable[tuple[bytes, bytes, resetrules.Ends] | None], attempt: int
) -> Job:
    """The same for connections in this node's conntrack table, each with its reply tuple.

    Their SYN-ACKs pass a firewall on this node that admits only tracked packets, as kube-router does for a NetworkPolicy.
    """
    return send_packets(
        version,
        (
            each and (each[0][:-4], resetrules.probes(each[0], each[1], attempt, each[2]))
            for each in connections
        ),
    )


def send_packets(version: int, probes: Iterable[tuple[bytes, list[bytes]] | None]) -> Job:
    """Route packets towards the address before them, whatever their destination is. NAT may have yet to set that."""
    kind = socket.SOCK_RAW | socket.SOCK_NONBLOCK
    with suppress(OSError), closing(socket.socket(FAMILY[version], kind, socket.IPPROTO_RAW)) as sender:
        with suppress(PermissionError):
            sender.setsockopt(socket.SOL_SOCKET, SO_SNDBUFFORCE, _SEND_BUFFER)
        for each in probes:
            if each is None:
                yield None
                continue
            towards, packets = each
            destination = socket.inet_ntop(FAMILY[version], towards), 0
            for packet in packets:
                with suppress(OSError):
                    sender.sendto(packet, destination)
