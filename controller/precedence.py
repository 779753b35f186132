"""Which of several waiting Services is served first: docs/decisions/091-requests-first.md. Pure."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterable
from typing import NamedTuple

from cluster.address import Address
from cluster.annotations import POOL_ANNOTATIONS, first_annotation
from cluster.objects import Service
from cluster.services.families import versions_of
from controller.allocator import Allocator
from controller.clashes import seniority
from controller.errors import AllocationError
from controller.request import requested_addresses


class Request(NamedTuple):
    """What a Service waits for: `former` addresses, `new` ones, or else any address of one pool."""

    age: tuple[bool, str]
    key: str
    former: frozenset[Address]
    new: frozenset[Address]

    @property
    def addresses(self) -> frozenset[Address]:
        """Both kinds."""
        return self.former | self.new


def request_of(service: Service, former: Iterable[Address], allocator: Allocator) -> Request | None:
    """None if the Service has what it asks for, or accepts any address. Its own request replaces a `former` address."""
    key = service.metadata.key
    held = allocator.addresses_of(key)
    try:
        asked = {each.version: each for each in requested_addresses(service)}
    except AllocationError:
        return None
    back = frozenset(
        each for each in former if asked.get(each.version, each) == each and allocator.covers(each)
    )
    new = frozenset(asked.values()).difference(held, back)
    pool = first_annotation(service, POOL_ANNOTATIONS)[1]
    if back or new or (pool and (allocator.pool_of(key) != pool or len(held) < len(versions_of(service)))):
        return Request(seniority(service), key, back, new)
    return None


def _in_order(requests: Collection[Request]) -> list[Request]:
    """Former addresses, new ones, another Service's former ones, and pools. Within each, the oldest Service is first."""
    former = frozenset[Address]().union(*(each.former for each in requests))
    return sorted(
        requests,
        key=lambda each: (not each.addresses, bool(each.new), bool(each.new & former), each.age, each.key),
    )


class Rounds:
    """Orders the queue. A round serves its requests first, and what is queued meanwhile waits for the next round."""

    def __init__(self, allocator: Allocator, request_of: Callable[[str], Request | None]) -> None:
        self._allocator = allocator
        self._request_of = request_of
        self.restart()

    def restart(self) -> None:
        """Drop the rest of this round."""
        self._requests: deque[Request] = deque()
        self._others: deque[str] = deque()
        self._blocked: list[Request] = []
        """The requests that had their turn while an address was taken. They get another if it becomes free in this round."""
        self._releases = self._allocator.releases

    def next(self, queue: Collection[str]) -> str:
        """The key whose turn it is. It may have left the queue since the round began. The queue must not be empty."""
        if not (self._requests or self._others):
            self._begin(queue)
        elif self._releases != self._allocator.releases:
            self._releases = self._allocator.releases
            self._requests.extendleft(each for each in reversed(self._blocked) if not self._is_blocked(each))
            self._blocked = [*filter(self._is_blocked, self._blocked)]
        if not self._requests:
            self._allocator.spare(())
            return self._others.popleft()
        request = self._requests.popleft()
        if self._is_blocked(request):
            self._blocked.append(request)
        return request.key

    def _begin(self, queue: Collection[str]) -> None:
        self.restart()
        requests = {key: each for key in queue if (each := self._request_of(key))}
        self._requests += _in_order(requests.values())
        self._others += (key for key in queue if key not in requests)
        # A dual-stack Service that requests one address takes any of the other family.
        self._allocator.spare(address for each in self._requests for address in each.addresses)

    def _is_blocked(self, request: Request) -> bool:
        return any(map(self._allocator.is_taken, request.addresses))
