"""Sends the TCP probes whose ACKs announcer/relay/ruleset/resetrules.py answers with a reset. Uses a raw socket."""

import _socket as socket
from collections.abc import Iterable
from contextlib import closing, suppress
from typing import Final

from announcer.relay.kernel.netlink import FAMILY, SO_SNDBUFFORCE
from announcer.relay.resetting.jobs import Job
from announcer.relay.ruleset import resetrules

_SEND_BUFFER: Final = 2**24
"""The send buffer size in bytes. It is large because a probe for a vanished client stays in it until ARP fails."""


def send(version: int, ends: Iterable[tuple[bytes, bytes] | None], attempt: int) -> Job:
    """Send each client a TCP keepalive probe from its server's address, bypassing conntrack. Never raises.

    `ends` has (client, server) pairs as `resetrules.probes` takes them. For each None, the job lets others run.
    `attempt` counts from 0, and retries add a SYN-ACK. Without NET_RAW, nothing is sent.
    """
    return send_packets(
        version, (pair and (pair[0][:-4], resetrules.probes(*pair, attempt)) for pair in ends)
    )


def send_tracked(
    version: int, connections: Iterable[tuple[bytes, bytes, resetrules.Ends] | None], attempt: int
) -> Job:
    """Send a TCP keepalive probe for each of these conntrack entries, given as (client, server, reply tuple).

    Retries (`attempt` above 0) add a SYN-ACK that matches the conntrack entry. So it passes a firewall on this node
    that admits only tracked packets, as kube-router's does for a NetworkPolicy.
    """
    return send_packets(
        version,
        (
            each and (each[0][:-4], resetrules.probes(each[0], each[1], attempt, each[2]))
            for each in connections
        ),
    )


def send_packets(version: int, probes: Iterable[tuple[bytes, list[bytes]] | None]) -> Job:
    """Send raw IP packets, given as (address, packets) pairs. For each None, the job lets others run.

    The packets are routed towards `address` and not by their own destination, which NAT may still rewrite.
    """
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
