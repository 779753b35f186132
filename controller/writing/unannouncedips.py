"""Tracks the assigned addresses that no speaker has announced yet, for the annotation that lists them. Pure.

docs/internals/layer2.md#the-record-on-the-service gives the reasons.
"""

import dataclasses
from collections.abc import Iterator

from cluster.address import Address
from cluster.annotations import reserved_addresses
from cluster.config.model import Config
from cluster.objects import Service
from cluster.services.unannouncedips import has_copied_record, record_text, unannounced_addresses
from controller.allocator.outcome import Outcome
from controller.allocator.service import current_addresses
from controller.writing.writes import Write


@dataclasses.dataclass(slots=True)
class _Record:
    """What is known of one Service's addresses, and which change of its annotation is still to be written."""

    assigned: tuple[Address, ...] = ()
    unannounced: tuple[Address, ...] = ()
    listed: tuple[Address, ...] = ()
    """The addresses that belong in the annotation: those of `unannounced` that are advertised on layer 2."""
    is_due: bool = False
    """Whether `listed` has changed since the API server last accepted it."""
    has_news: bool = False
    """Whether that change adds an address. Only then may a missing annotation be written."""

    def mark_written(self) -> None:
        """Record that nothing is to be written until `listed` changes."""
        self.is_due = False
        self.has_news = False


class Unannounced:
    """Decides the annotation `vipring.io/unannounced-ips` of each Service.

    A layer 2 address is listed from its assignment until a speaker reports that it has announced it. Each change of
    that list is written once. What another program does to the annotation afterwards stays.
    """

    def __init__(self) -> None:
        self.additions = 0
        """A counter that rises whenever an address is newly listed."""
        self._records: dict[str, _Record] = {}

    def listed(self) -> Iterator[tuple[str, Address]]:
        """Yield each listed address, with the key of its Service."""
        return ((key, address) for key, record in self._records.items() for address in record.listed)

    def adopt(self, service: Service) -> None:
        """Take over what earlier controllers have left on a Service of the first list."""
        assigned = (*current_addresses(service), *reserved_addresses(service))
        listed = unannounced_addresses(service)
        self._store(service.metadata.key, _Record(assigned, listed, listed))

    def record_announced(self, key: str, address: Address) -> None:
        """Record that a speaker has announced an address of a Service."""
        if (record := self._records.get(key)) is not None:
            record.unannounced = tuple(other for other in record.unannounced if other != address)

    def record_written(self, service: Service, outcome: Outcome) -> None:
        """Record that the API server has accepted a write of this outcome, whatever it has then stored."""
        record = self._records.get(service.metadata.key)
        if record is not None and outcome.unannounced == _text(service, record):
            record.mark_written()

    def record_restored(self, key: str) -> None:
        """Have the annotation written once more, because a restore of etcd has brought back an earlier one."""
        record = self._records.setdefault(key, _Record())
        record.is_due = True
        record.has_news = True

    def forget(self, key: str) -> None:
        """Forget a Service that was deleted, or that belongs to another load balancer."""
        self._records.pop(key, None)

    def apply(
        self, service: Service, write: Write | None, outcome: Outcome, config: Config | None
    ) -> Outcome:
        """List the outcome's new addresses, and return it with the annotation's value if that is to be written.

        `write` is the pending update of the Service, if any. Without a `config`, no address is listed.
        """
        key = service.metadata.key
        if has_copied_record(service):
            # Git would only put the copy back, and a server-side apply would fail on the conflict.
            self._store(key, _Record(outcome.addresses))
            return outcome
        present = unannounced_addresses(service)
        # A Service that appears with its own record comes from a restore of etcd.
        record = self._records.get(key) or _Record(is_due=bool(present))
        record.unannounced = tuple(
            address
            for address in outcome.addresses
            if config is not None and (address in record.unannounced or address not in record.assigned)
        )
        record.assigned = outcome.addresses
        self._list(record, _on_layer2(service, record, config) if config is not None else ())
        if write is None and present and present == record.listed:
            record.mark_written()
        self._store(key, record)
        if record.is_due and (record.has_news or present or not record.listed):
            return dataclasses.replace(outcome, unannounced=_text(service, record))
        # A pending write keeps its value, or it would look outdated and be sent again.
        return (
            outcome if write is None else dataclasses.replace(outcome, unannounced=write.outcome.unannounced)
        )

    def _list(self, record: _Record, addresses: tuple[Address, ...]) -> None:
        if not set(addresses).issubset(record.listed):
            record.has_news = True
            self.additions += 1
        record.is_due |= addresses != record.listed
        record.listed = addresses

    def _store(self, key: str, record: _Record) -> None:
        """Keep no record of a Service that never had an address, because most Services are no LoadBalancers."""
        if record.assigned or record.listed or record.is_due or key in self._records:
            self._records[key] = record


def _text(service: Service, record: _Record) -> str:
    return record_text(service, record.listed) if record.listed else ""


def _on_layer2(service: Service, record: _Record, config: Config) -> tuple[Address, ...]:
    """Return the unannounced addresses that an L2Advertisement selects, since only ARP and NDP need the record.

    An address whose pool is gone or left out stays as it is, because that pool may return.
    """
    found = []
    for address in record.unannounced:
        pool = config.held.get(address) or config.pool_of(address)
        advertisements = () if pool is None else pool.advertisements_for(service.metadata.labels)
        is_selected = any(advertisement.protocol == "layer2" for advertisement in advertisements)
        if is_selected or (pool is None and address in record.listed):
            found.append(address)
    return tuple(found)
