"""The edits that take an address from a Service, and how their owner gets the address back. Pure."""

import contextlib
from collections.abc import Sequence
from enum import StrEnum
from typing import Final, NamedTuple

from cluster.address import Address, by_number
from cluster.annotations import ADDRESS_ANNOTATIONS, POOL_ANNOTATIONS, first_annotation
from cluster.objects import Service
from cluster.text import shown
from controller.allocator import Allocator
from controller.allocator.errors import AllocationError
from controller.allocator.request import requested_addresses


class EditCode(StrEnum):
    """Why the pools no longer let a Service have its address. The values appear in /status and `timeline --json`."""

    POOL_DELETED = "poolDeleted"
    """The pool was deleted, and no other has the address."""
    POOL_INVALID = "poolInvalid"
    """The pool that should have the address is invalid. The Service keeps the address meanwhile."""
    ADDRESS_REMOVED = "addressRemoved"
    """The pool no longer gives out the address."""
    OTHER_POOL_REQUESTED = "otherPoolRequested"
    """The Service names a pool other than that of its address, as after a rename."""
    SERVICE_EXCLUDED = "serviceExcluded"
    """The pool's `serviceAllocation` no longer selects the Service."""


class Edit(NamedTuple):
    """What keeps an address from a Service, and the IPAddressPool that had or has the address."""

    code: EditCode
    pool: str


_WORDS: Final[dict[str, str]] = {
    EditCode.POOL_DELETED: "{pool}, which had {addresses}, was deleted",
    EditCode.POOL_INVALID: "{pool}, which should have {addresses}, is invalid",
    EditCode.ADDRESS_REMOVED: "an edit removed {addresses} from {pool}",
    EditCode.OTHER_POOL_REQUESTED: "{pool} has {addresses}, but the Service requests another pool",
    EditCode.SERVICE_EXCLUDED: "{pool} has {addresses}, but its serviceAllocation leaves the Service out",
}
_UNDO: Final = {
    EditCode.POOL_DELETED: "create {pool} again",
    EditCode.POOL_INVALID: "correct {pool}",
    EditCode.ADDRESS_REMOVED: "put {addresses} back into {pool}",
    EditCode.OTHER_POOL_REQUESTED: "name {pool} in the Service's annotation {annotation}",
    EditCode.SERVICE_EXCLUDED: "let spec.serviceAllocation of {pool} select the Service again",
}


def edit_against(service: Service, address: Address, former_pool: str, allocator: Allocator) -> Edit | None:
    """Return why the pools do not let the Service have an address of `former_pool`, or None if they do."""
    home = allocator.pool_at(address)
    if home is None:
        if (invalid := allocator.invalid.listing(address)) is not None:
            return Edit(EditCode.POOL_INVALID, invalid)
        if allocator.invalid.is_left_out(former_pool):
            return Edit(EditCode.POOL_INVALID, former_pool)
        code = EditCode.ADDRESS_REMOVED if allocator.has_pool(former_pool) else EditCode.POOL_DELETED
        return Edit(code, former_pool)
    if first_annotation(service, POOL_ANNOTATIONS)[1] not in ("", home):
        return Edit(EditCode.OTHER_POOL_REQUESTED, home)
    if allocator.reservations.bar(home, service, holds=True):
        return Edit(EditCode.SERVICE_EXCLUDED, home)
    return None


def edit_in_words(code: str, pool: str, addresses: str) -> str:
    """An edit as a clause. A later release's `code` gets a general one."""
    words = _WORDS.get(code, "{pool} no longer gives out {addresses}")
    return words.format(pool=_pool(pool), addresses=addresses)


def undoing(service: Service, edit: Edit, addresses: Sequence[Address]) -> str:
    """The step that undoes an edit, as an imperative clause."""
    return _UNDO[edit.code].format(
        pool=_pool(edit.pool),
        addresses=" and ".join(map(str, addresses)),
        annotation=first_annotation(service, POOL_ANNOTATIONS)[0],
    )


def requesting(service: Service, addresses: Sequence[Address]) -> str:
    """The step that makes a Service request these addresses, as an imperative clause. Empty if it does already.

    The annotation repeats a request for the other IP family, and cannot stand beside spec.loadBalancerIP.
    """
    requested = valid_requests(service)
    if set(addresses).issubset(requested):
        return ""
    by_version = {address.version: address for address in (*requested, *addresses)}
    value = ",".join(map(str, sorted(by_version.values(), key=by_number)))
    key = first_annotation(service, ADDRESS_ANNOTATIONS)[0]
    meta = service.metadata
    command = (
        f"kubectl annotate --overwrite -n {shown(meta.namespace)} service {shown(meta.name)} {key}={value}"
    )
    removal = "remove the Service's spec.loadBalancerIP and " if service.spec.load_balancer_ip else ""
    return f"{removal}run `{command}`"


def valid_requests(service: Service) -> tuple[Address, ...]:
    """The addresses that a Service requests, or none if its request is invalid."""
    with contextlib.suppress(AllocationError):
        return requested_addresses(service)
    return ()


def _pool(name: str) -> str:
    return f'the IPAddressPool "{shown(name)}"'
