"""Finds a Service's UDP ports whose datagrams are independent of each other, so that any Pod may get one. Pure."""

from typing import Final

from cluster.annotations import SINGLE_DATAGRAMS, port_list
from cluster.errors import ConfigError
from cluster.limits import MAX_PORTS
from cluster.objects import Service

WELL_KNOWN: Final = frozenset({53, 123, 514})
"""The UDP ports whose datagrams count as independent of each other by default: DNS, NTP and syslog."""


def single_datagram_ports(service: Service) -> frozenset[int]:
    """Return the Service's UDP ports on which any Pod may handle any datagram.

    These are the WELL_KNOWN ports and those in the SINGLE_DATAGRAMS annotation, which is ignored if invalid. Only the
    first MAX_PORTS ports count, because a speaker keeps no more.
    """
    udp = frozenset(each.port for each in service.spec.ports[:MAX_PORTS] if each.protocol == "UDP")
    try:
        listed = port_list(service.metadata.annotations, SINGLE_DATAGRAMS) if udp else None
    except ConfigError:
        listed = None
    if listed is None:
        return udp & WELL_KNOWN
    # `listed` is empty if the annotation's value is "none", which excludes even the default ports in WELL_KNOWN.
    return udp & (WELL_KNOWN | listed) if listed else frozenset()
