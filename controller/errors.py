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
    """An address cannot be assigned to a Service. The text is MetalLB's (internal/allocator)."""

    def __init__(self, *args: object, code: PendingCode = PendingCode.OTHER) -> None:
        super().__init__(*args)
        self.code = code


class RequestError(AllocationError):
    """A Service's request for an address is malformed or ambiguous. It keeps the address that it has."""


class IncompatiblePoolsError(ControllerError):
    """The new pools lack an address that a Service holds. The active pools stay, and no state has changed."""
