"""A status on its way: from the decision to the API server, and back by the watch."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.address import Address
from cluster.objects import Service
from controller.outcome import Outcome, ingress_of


@dataclass(slots=True)
class Write:
    """A status that has to be written, or that the server has and the watch has yet to show.

    `sent` are the addresses that writes may have brought to the server. `echoes` are all statuses sent since the watch was last
    up to date. `written_for` is the object for which it was written last, and `stored` what the server answered.
    """

    outcome: Outcome
    sent: frozenset[Address] = frozenset()
    echoes: frozenset[tuple[Address, ...]] = frozenset()
    written_for: Service | None = None
    stored: Service | None = None

    def send(self) -> None:
        """A request leaves with this status."""
        self.sent |= frozenset(self.outcome.addresses)
        self.echoes |= {self.outcome.addresses}

    def is_shown(self, service: Service) -> bool:
        """Whether the watch has caught up. After several statuses the same addresses do not prove it: they may be the old ones."""
        if self.written_for is None or service.status.load_balancer.ingress != self.outcome.ingress:
            return False
        return len(self.echoes) < 2 or self.stored in (None, service)

    def is_echo(self, service: Service) -> bool:
        """Whether the watch shows a status that this controller sent."""
        return service.status.load_balancer.ingress in map(ingress_of, self.echoes)
