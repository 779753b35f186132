"""Which of several waiting Services is served first, and the former addresses that a Service gets back. Pure.

docs/decisions/091-requests-first.md has the reasons.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterable, Sequence
from enum import IntEnum
from typing import Final, NamedTuple

from cluster.address import Address
from cluster.annotations import FORMER, POOL_ANNOTATIONS, first_annotation, listed_addresses
from cluster.objects import Service
from controller.clashes import seniority
from controller.errors import AllocationError
from controller.outcome import Outcome
from controller.request import requested_addresses
from controller.write import Write


class Rank(IntEnum):
    """What a Service waits for. The lowest is served first."""

    FORMER_ADDRESS = 0
    ADDRESS = 1
    POOL = 2
    OTHER = 3


class Precedence(NamedTuple):
    """`order` is a sort key. `wanted` are the particular addresses that the Service waits for."""

    order: tuple[Rank, tuple[bool, str], str]
    wanted: frozenset[Address] = frozenset()


NONE: Final = Precedence((Rank.OTHER, (False, ""), ""))
"""Such Services keep the order in which they were queued."""


def precedence(
    service: Service,
    current: Sequence[Address],
    former: Iterable[Address],
    in_pool: Callable[[Address], bool],
) -> Precedence:
    """The place of a Service that holds the `current` addresses. Within a rank, the oldest Service is first."""
    try:
        requested = frozenset(requested_addresses(service)).difference(current)
    except AllocationError:
        return NONE
    back = frozenset(filter(in_pool, former))
    if back or requested:
        rank = Rank.FORMER_ADDRESS if requested <= back else Rank.ADDRESS
    elif first_annotation(service, POOL_ANNOTATIONS)[1] and not current:
        rank = Rank.POOL
    else:
        return NONE
    return Precedence((rank, seniority(service), service.metadata.key), back | requested)


def former_addresses(service: Service, write: Write | None) -> tuple[Address, ...]:
    """The addresses that a Service has lost with their pool. `write` is its open one."""
    return listed_addresses(_annotation(service, write))


def with_former(service: Service, write: Write | None, outcome: Outcome, lost: Sequence[Address]) -> Outcome:
    """Add the annotation FORMER. An address stays there until the Service has one of that family again."""
    present = _annotation(service, write)
    if present is None and not lost:
        return outcome
    by_version = (
        {} if outcome.obstacle else {each.version: each for each in (*listed_addresses(present), *lost)}
    )
    for each in outcome.addresses:
        by_version.pop(each.version, None)
    text = ",".join(map(str, by_version.values()))
    return dataclasses.replace(outcome, former=text) if text or present is not None else outcome


def _annotation(service: Service, write: Write | None) -> str | None:
    sent = write.outcome.former if write is not None else None
    return service.metadata.annotations.get(FORMER) if sent is None else sent
