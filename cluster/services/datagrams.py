"""Finds a Service's UDP ports whose datagrams are independent of each other, so that any Pod may get one. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from cluster.annotations import SINGLE_DATAGRAMS, ignored
from cluster.errors import ConfigError
from cluster.limits import MAX_PORTS
from cluster.objects import Service

WELL_KNOWN: Final = frozenset({53, 123, 514})
"""The UDP ports whose datagrams count as independent of each other by default: DNS, NTP and syslog."""
_PORT: Final = re.compile(r"[1-9][0-9]{0,4}")


def single_datagram_ports(service: Service) -> frozenset[int]:
    """Return the Service's UDP ports on which any Pod may handle any datagram.

    These are the WELL_KNOWN ports and those in the SINGLE_DATAGRAMS annotation, which is ignored if invalid. Only the
    first MAX_PORTS ports count, because a speaker keeps no more.
    """
    udp = frozenset(each.port for each in service.spec.ports[:MAX_PORTS] if each.protocol == "UDP")
    try:
        return udp and udp & _declared(service.metadata.annotations)
    except ConfigError:
        return udp & WELL_KNOWN


def bad_datagram_ports(annotations: Mapping[str, str]) -> Iterator[str]:
    """Yield a warning if the SINGLE_DATAGRAMS annotation has an invalid value."""
    try:
        _declared(annotations)
    except ConfigError as error:
        yield ignored(error)


def _declared(annotations: Mapping[str, str]) -> frozenset[int]:
    if SINGLE_DATAGRAMS not in annotations:
        return WELL_KNOWN
    words = [each.strip() for each in annotations[SINGLE_DATAGRAMS].lower().split(",")]
    if words == ["none"]:
        return frozenset()
    if not all(_PORT.fullmatch(each) and int(each) <= 0xFFFF for each in words):
        allowed = 'port numbers with commas between them, or "none"'
        raise ConfigError(f"metadata.annotations.{SINGLE_DATAGRAMS}: must be {allowed}")
    return WELL_KNOWN.union(map(int, words))
