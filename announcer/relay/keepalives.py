"""Sends the keepalive probes of announcer/relay/resetrules.py by a raw socket."""

import _socket as socket
from collections.abc import Iterable
from contextlib import closing, suppress
from typing import Final

from announcer.relay import resetrules
from announcer.relay.jobs import Job
from announcer.relay.netlink import FAMILY, SO_SNDBUFFORCE

_SEND_BUFFER: Final = 2**24
"""A probe for a client that is gone stays in it until ARP gives up."""


def send(version: int, ends: Iterable[tuple[bytes, bytes] | None], attempt: int) -> Job:
    """Send an untracked probe to each client in its server's name, and pause for each None. Never raises.

    Each pair is a client and a server, as `resetrules.keepalive` takes them. Without NET_RAW, nothing is sent.
    """
    kind = socket.SOCK_RAW | socket.SOCK_NONBLOCK
    with suppress(OSError), closing(socket.socket(FAMILY[version], kind, socket.IPPROTO_RAW)) as sender:
        with suppress(PermissionError):
            sender.setsockopt(socket.SOL_SOCKET, SO_SNDBUFFORCE, _SEND_BUFFER)
        for pair in ends:
            if pair is None:
                yield None
                continue
            client, server = pair
            destination = socket.inet_ntop(FAMILY[version], client[:-4]), 0
            with suppress(OSError):
                sender.sendto(resetrules.keepalive(client, server, attempt), destination)
