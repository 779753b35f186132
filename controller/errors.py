"""The errors of the controller."""

from __future__ import annotations

from enum import StrEnum


class PendingCode(StrEnum):
    """Why a Service has no address."""

    UNKNOWN_POOL = "unknownPool"
    POOL_EXHAUSTED = "poolExhausted"
    NOT_IN_POOL = "notInPool"
    OTHER = "other"


class ControllerError(Exception):
    """Base of all errors raised by this package."""


class AllocationError(ControllerError):
    """An address cannot be given to a service; the text is MetalLB's (internal/allocator). No state was touched."""

    def __init__(self, *args: object, code: PendingCode = PendingCode.OTHER) -> None:
        super().__init__(*args)
        self.code = code


class RequestError(AllocationError):
    """The address that a service asks for is no address, or asked for twice. One that it has stays."""


class IncompatiblePoolsError(ControllerError):
    """New pools do not hold an address that a service has. The pools in force stay; no state was touched."""
