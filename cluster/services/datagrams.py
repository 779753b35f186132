"""The UDP ports of a Service on which each datagram stands alone, so that any Pod may get it. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from cluster.annotations import SINGLE_DATAGRAMS, ignored
from cluster.errors import ConfigError
from cluster.limits import MAX_PORTS
from cluster.objects import Service

WELL_KNOWN: Final = frozenset({53, 123, 514})
"""DNS, NTP and syslog."""
_PORT: Final = re.compile(r"[1-9][0-9]{0,4}")


def single_datagram_ports(service: Service) -> frozenset[int]:
    """Those of its UDP ports that are well known, or that its annotation lists. A bad annotation is ignored.

    A speaker holds only the first MAX_PORTS ports, so no others count.
    """
    udp = frozenset(each.port for each in service.spec.ports[:MAX_PORTS] if each.protocol == "UDP")
    try:
        return udp and udp & _declared(service.metadata.annotations)
    except ConfigError:
        return udp & WELL_KNOWN


def bad_datagram_ports(annotations: Mapping[str, str]) -> Iterator[str]:
    """A line if the annotation has a bad value."""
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
