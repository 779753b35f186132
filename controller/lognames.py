"""The names of the controller's log events. Each docstring is a row of docs/reference/logs.md."""

from enum import StrEnum


class ControllerLog(StrEnum):
    """The log events that only a controller writes."""

    IP_ALLOCATED = "ipAllocated"
    """A Service received an address."""
    CLEAR_ASSIGNMENT = "clearAssignment"
    """A Service lost an address.

    `reason` is {codes controller.allocator.outcome.ClearReason}. With `familyMismatch`, it has no cluster IP of that
    family. With `unclearStatus`, its status had only a hostname, or several addresses of one family.
    """
    SERVICE_DELETED = "serviceDeleted"
    """A deleted Service's address is free again."""
    FOREIGN_STATUS = "foreignStatus"
    """[Another controller](trouble.md#otherloadbalancer) writes a Service's status, or undoes the `annotations` that
    vipring writes.
    """
    CONFIG_UNUSED = "configUnused"
    """Both resources and [a ConfigMap](configmap.md#when-both-sources-exist) exist. Delete the unused one."""
    API_SERVERS_WRITTEN = "apiServersWritten"
    """[The API servers' address](api-address.md) now leads to these `servers`.

    A failed write is an `apiTrouble` of the kind `apiSliceWrites`.
    """
    LAST_VALID_NOT_STORED = "lastValidNotStored"
    """[The record](resources.md#the-stored-pools) cannot be stored, or is too large.

    If the right is missing, reapply the manifest.
    """
    AT_WORK = "atWork"
    """This controller became the leader."""
    STANDING_BY = "standingBy"
    """The Pod in `holder` is the leader."""
    WAITING_FOR_OLD_CONTROLLER = "waitingForOldController"
    """The `pods` know no Lease, and [must end first](operate.md#controllers-without-a-lease)."""
    WRITE_CANCELLED = "writeCancelled"
    """The Lease was not renewed in time, so the write of `what` was cancelled.

    It is repeated after the next renewal.
    """
    LEASE_GIVEN_UP = "leaseGivenUp"
    """The controller released the Lease at shutdown."""
    WITHOUT_LEASE = "withoutLease"
    """The controller may not access the Lease. Reapply the manifest, or run only one replica."""
