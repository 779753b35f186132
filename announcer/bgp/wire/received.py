"""Validates a peer's UPDATEs. A speaker stores no received routes, but some errors must end the session.

RFC 7606 defines the handling of each error. `IGNORED` is its treat-as-withdraw, and `TAKEN_WITHOUT` its attribute
discard.
"""

import struct
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import IntEnum
from typing import Final

from announcer.bgp.wire.attributes import FLAGS, LONG, OPTIONAL, TRANSITIVE, Attribute
from announcer.bgp.wire.notification import Code, PeerError
from announcer.bgp.wire.prefixes import Family, count, named


class Treatment(IntEnum):
    """The error handling of RFC 7606 for the routes of an UPDATE. A higher value is more severe."""

    TAKEN = 0
    TAKEN_WITHOUT = 1
    """The routes are accepted, and the malformed attribute is discarded."""
    IGNORED = 2


@dataclass(frozen=True, slots=True)
class Received:
    """The summary of a received UPDATE that does not end the session. `problem` describes its error, or is empty."""

    announced: int
    withdrawn: int
    treatment: Treatment = Treatment.TAKEN
    problem: str = ""


def _length(*allowed: int) -> Callable[[bytes, int], bool]:
    return lambda value, _size: len(value) in allowed


def _multiple(size: int) -> Callable[[bytes, int], bool]:
    return lambda value, _size: bool(value) and len(value) % size == 0


def _origin(value: bytes, _size: int) -> bool:
    return len(value) == 1 and value[0] <= 2


def _as_path(value: bytes, size: int) -> bool:
    """Whether an AS_PATH has only complete, non-empty segments of known types. An AS number has `size` bytes."""
    position = 0
    while position + 2 <= len(value):
        kind = value[position]
        numbers = value[position + 1]
        if not 1 <= kind <= 4 or numbers == 0:
            return False
        position += 2 + numbers * size
    return position == len(value)


@dataclass(frozen=True, slots=True)
class _Rule:
    """How a path attribute is validated. An `internal` attribute is discarded if an eBGP peer sends it."""

    valid: Callable[[bytes, int], bool]
    broken: Treatment = Treatment.IGNORED
    internal: bool = False


_RULES: Final[Mapping[int, _Rule]] = {
    Attribute.ORIGIN: _Rule(_origin),
    Attribute.AS_PATH: _Rule(_as_path),
    Attribute.NEXT_HOP: _Rule(_length(4)),
    Attribute.MULTI_EXIT_DISC: _Rule(_length(4)),
    Attribute.LOCAL_PREF: _Rule(_length(4), internal=True),
    Attribute.ATOMIC_AGGREGATE: _Rule(_length(0), Treatment.TAKEN_WITHOUT),
    Attribute.AGGREGATOR: _Rule(lambda value, size: len(value) == size + 4, Treatment.TAKEN_WITHOUT),
    Attribute.COMMUNITIES: _Rule(_multiple(4)),
    Attribute.ORIGINATOR_ID: _Rule(_length(4), internal=True),
    Attribute.CLUSTER_LIST: _Rule(_multiple(4), internal=True),
    Attribute.EXTENDED_COMMUNITIES: _Rule(_multiple(8)),
    Attribute.LARGE_COMMUNITIES: _Rule(_multiple(12)),
}


def read_update(body: bytes, *, internal: bool, four_byte_asn: bool) -> Received:
    """Read the body of an UPDATE, of at least 4 bytes. Raises PeerError where the session has to end."""
    withdrawn, rest = _field(body, "withdrawn routes")
    attributes, prefixes = _field(rest, "path attributes")
    reading = _Reading(internal=internal, as_bytes=4 if four_byte_asn else 2)
    reading.withdrawn = count(withdrawn, Family.IPV4)
    reading.announced = count(prefixes, Family.IPV4)
    reading.read_attributes(attributes)
    if reading.announced:
        reading.check_mandatory(next_hop=bool(prefixes))
    return Received(reading.announced, reading.withdrawn, reading.treatment, reading.problem)


def _field(data: bytes, name: str) -> tuple[bytes, bytes]:
    """Split off a field that has a two-byte length prefix. Returns the field and the remaining bytes."""
    length = int.from_bytes(data[:2])
    if len(data) < 2 + length:
        raise PeerError(Code.UPDATE, 1, f"the {name} are longer than the message")
    return data[2 : 2 + length], data[2 + length :]


class _Reading:
    """The parser state of one UPDATE: its prefix counts, the attributes seen, and the most severe error."""

    def __init__(self, *, internal: bool, as_bytes: int) -> None:
        self.announced = 0
        self.withdrawn = 0
        self.treatment = Treatment.TAKEN
        self.problem = ""
        self._internal = internal
        self._as_bytes = as_bytes
        self._seen: set[int] = set()

    def read_attributes(self, data: bytes) -> None:
        while data:
            flags = data[0]
            size = 2 if flags & LONG else 1
            start = 2 + size
            length = int.from_bytes(data[2:start])
            if len(data) < start + length or len(data) < start:
                self._record_error(Treatment.IGNORED, "an attribute is cut off")
                return
            self._take(flags, data[1], data[start : start + length])
            data = data[start + length :]

    def check_mandatory(self, *, next_hop: bool) -> None:
        """Record an error if a mandatory path attribute is missing. With `next_hop`, NEXT_HOP is mandatory too."""
        wanted = [Attribute.ORIGIN, Attribute.AS_PATH]
        wanted += [Attribute.NEXT_HOP] if next_hop else []
        wanted += [Attribute.LOCAL_PREF] if self._internal else []
        for kind in wanted:
            if kind not in self._seen:
                self._record_error(Treatment.IGNORED, f"{kind.name} is missing")

    def _take(self, flags: int, kind: int, value: bytes) -> None:
        if kind in self._seen:
            if kind in (Attribute.REACH, Attribute.UNREACH):
                raise PeerError(Code.UPDATE, 1, f"attribute {kind} comes twice")
            self._record_error(Treatment.TAKEN_WITHOUT, f"attribute {kind} comes twice")
            return
        self._seen.add(kind)
        rule = _RULES.get(kind)
        if kind in (Attribute.REACH, Attribute.UNREACH):
            self._count_prefixes(kind, value)
        elif rule is None:
            if not flags & OPTIONAL:
                raise PeerError(Code.UPDATE, 2, f"well-known attribute {kind}", bytes([flags, kind]))
        elif rule.internal and not self._internal:
            pass
        elif flags & (OPTIONAL | TRANSITIVE) != FLAGS[kind]:
            self._record_error(rule.broken, f"{Attribute(kind).name} has wrong flags")
        elif not rule.valid(value, self._as_bytes):
            self._record_error(rule.broken, f"{Attribute(kind).name} is malformed")

    def _count_prefixes(self, kind: int, value: bytes) -> None:
        """Count the prefixes of MP_REACH_NLRI or MP_UNREACH_NLRI (RFC 4760). Unsupported families are ignored."""
        if len(value) < (5 if kind == Attribute.REACH else 3):
            raise PeerError(Code.UPDATE, 9, f"attribute {kind} is cut off")
        number, of_kind = struct.unpack_from("!HB", value)
        start = 3 if kind == Attribute.UNREACH else 5 + value[3]
        if len(value) < start:
            raise PeerError(Code.UPDATE, 9, f"attribute {kind} is cut off")
        family = named(number, of_kind)
        if family is None:
            return
        found = count(value[start:], family)
        if kind == Attribute.REACH:
            self.announced += found
        else:
            self.withdrawn += found

    def _record_error(self, treatment: Treatment, problem: str) -> None:
        """Record an error of the UPDATE, keeping only the most severe one (RFC 7606 section 3 h)."""
        if treatment > self.treatment:
            self.treatment = treatment
            self.problem = problem
