"""Finds the pool addresses of Services that no node announces. Sans-IO."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final, NamedTuple

from cluster.address import Address
from speaker.decide.changes import ServiceAddress
from speaker.decide.diagnosis import address_problem, pooled_addresses
from speaker.decide.queries import DecisionState

SERVICES_PER_TICK: Final = 50
POD_START_S: Final = 50.0
"""An address that was never announced waits this much longer for a ready endpoint: Pods take time to start."""


class _Found(NamedTuple):
    counts_from: float
    problem: str


class Unannounced:
    """Goes through all Services after each change, a few at a time. A speaker at rest does nothing."""

    def __init__(self) -> None:
        self._batches = -1
        self._to_do: list[str] = []
        self._found: dict[str, dict[Address, _Found]] = {}

    def tick(
        self, decider: DecisionState, ownerless: Collection[Address], now: float
    ) -> dict[ServiceAddress, None]:
        """Services and addresses. Those in `ownerless` were announced before, and count at once. `now` is monotonic seconds."""
        if not self._to_do and self._batches != decider.batches:
            self._batches = decider.batches
            ours = (key for key, each in decider.services.items() if each.status.load_balancer.ingress)
            self._to_do = list({*ours, *self._found})
        for _ in range(min(SERVICES_PER_TICK, len(self._to_do))):
            self._check(decider, self._to_do.pop(), ownerless, now)
        lost = (ServiceAddress(key, address) for address in ownerless for key in decider.users(address))
        return dict.fromkeys((*lost, *(each for each, _ in self.problems(now))))

    def problems(self, now: float) -> Iterator[tuple[ServiceAddress, str]]:
        """What the scan has found so far and counts by now, each with its `address_problem`."""
        for key, addresses in self._found.items():
            for address, (start, problem) in addresses.items():
                if start <= now:
                    yield ServiceAddress(key, address), problem

    def _check(self, decider: DecisionState, key: str, ownerless: Collection[Address], now: float) -> None:
        before = self._found.pop(key, {})
        for address in pooled_addresses(decider, key):
            if (problem := address_problem(decider, key, address)) is not None:
                starting = problem == "noReadyEndpoint" and address not in ownerless
                start = now + POD_START_S if starting else now
                if address in before:
                    start = min(start, before[address].counts_from)
                self._found.setdefault(key, {})[address] = _Found(start, problem)
