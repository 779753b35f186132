"""Tells from the Services whether this cluster has announced an address before. Sans-IO.

The responders' own memory ends when all speakers restart. docs/internals/layer2.md#address-conflicts has the rules.
"""

from cluster.address import Address
from cluster.annotations import reserved_addresses
from cluster.objects import Service
from cluster.services.unannouncedips import unannounced_addresses
from speaker.decide.readonly import DecisionView


class EarlierUse:
    """Reads the controller's record, and remembers which addresses were assigned before this speaker started."""

    def __init__(self, decider: DecisionView) -> None:
        self._decider = decider
        self._at_start: dict[str, tuple[str, ...]] | None = None
        """The addresses that each Service had in this speaker's first list, by UID. None until that is complete."""

    def note_start(self) -> None:
        """Remember the addresses in the first list of Services. Later calls have no effect."""
        if self._at_start is None:
            services = self._decider.services.values()
            self._at_start = {service.metadata.uid: _assigned(service) for service in services}

    def was_announced(self, address: Address) -> bool | None:
        """Whether the address counts as announced before. None if the Services do not tell."""
        known = self._decider.services
        users = [known[key] for key in self._decider.users(address) if key in known]
        unlisted = [service for service in users if address not in unannounced_addresses(service)]
        if users and not unlisted:
            return False
        return True if any(self._had_at_start(service, address) for service in unlisted) else None

    def _had_at_start(self, service: Service, address: Address) -> bool:
        return self._at_start is None or str(address) in self._at_start.get(service.metadata.uid, ())


def _assigned(service: Service) -> tuple[str, ...]:
    in_status = (entry.ip for entry in service.status.load_balancer.ingress)
    return (*in_status, *map(str, reserved_addresses(service)))
