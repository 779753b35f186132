"""The result of reconciling one Service: its addresses, Events and log lines. Pure."""

import dataclasses
from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from typing import Final, Literal

from cluster.address import Address
from cluster.config.model import Source
from cluster.eventreasons import EventReason, OnService
from cluster.lognames import CommonLog, Operation
from cluster.objects import LoadBalancerIngress, Service
from cluster.remedies.advice import Advice
from cluster.remedies.allocation import Allocation
from controller.allocator.errors import PendingCode
from controller.allocator.reasons import listed
from controller.lognames import ControllerLog

_GENERAL: Final = Advice(Allocation.OTHER)


class ClearReason(StrEnum):
    """Why a Service loses an address: the `reason` of the log event `clearAssignment`."""

    NOT_LOAD_BALANCER = "notLoadBalancer"
    NO_CLUSTER_IP = "noClusterIP"
    NOT_ALLOWED_BY_CONFIG = "notAllowedByConfig"
    IN_USE_BY_ANOTHER = "inUseByAnother"
    DIFFERENT_IP_REQUESTED = "differentIPRequested"
    DIFFERENT_POOL_REQUESTED = "differentPoolRequested"
    FAMILY_MISMATCH = "familyMismatch"
    UNCLEAR_STATUS = "unclearStatus"


@dataclasses.dataclass(frozen=True, slots=True)
class EventFact:
    """A Kubernetes Event to post on the service; reason and message are MetalLB's.

    `Notices` appends the text of `advice` to the message.
    """

    type: Literal["Normal", "Warning"]
    reason: EventReason
    message: str
    advice: Advice | None = dataclasses.field(default=None, compare=False)

    @property
    def lasting(self) -> bool:
        """Whether the Event reports a persistent problem, which every reconciliation finds again until it is fixed."""
        if self.reason == OnService.CLEAR_ASSIGNMENT:
            return False
        return self.type == "Warning" or self.reason == OnService.ADDITIONAL_ASSIGN_FAILED


@dataclasses.dataclass(frozen=True, slots=True)
class LogFact:
    """A log line to emit. `name` is the log event, or the error message if `op` names a failed operation.

    For a line about the configuration, `event` is an optional Kubernetes Event. It is posted on the configuration's
    ConfigMap, or else on the first IPAddressPool by name.
    """

    name: CommonLog | ControllerLog | Literal["allocation failed"]
    fields: Mapping[str, str]
    op: Operation | None = None
    event: EventFact | None = None


@dataclasses.dataclass(frozen=True, slots=True)
class Outcome:
    """The desired state of a Service. If `address` is None, status.loadBalancer is empty.

    `pool` is the pool of the address. `second` is a dual-stack Service's other address, and `lacks` says why that is
    missing. `error` says why allocation failed. `obstacle` is a code for why none was attempted, such as
    "notLoadBalancer". `lost` says why the Service could not keep an earlier address.

    `reserved` and `former` are the new values of the annotations vipring.io/reserved-ips (addresses that another
    controller overwrote) and vipring.io/former-ips (addresses lost with their pool). `unannounced` is that of
    vipring.io/unannounced-ips. An empty string removes the annotation, and None leaves it unchanged.
    """

    address: Address | None
    pool: str | None = None
    error: str | None = None
    obstacle: str | None = None
    lost: str | None = None
    events: tuple[EventFact, ...] = ()
    facts: tuple[LogFact, ...] = ()
    second: Address | None = None
    lacks: str | None = None
    reserved: str | None = None
    error_code: PendingCode = PendingCode.OTHER
    former: str | None = None
    unannounced: str | None = None
    advice: Advice = dataclasses.field(default=_GENERAL, compare=False)
    """The remedy for `error`, or else for `lacks`."""
    awaits_pools: bool = False
    """Whether the Service could have an address, but waits until the pools have settled."""

    @property
    def addresses(self) -> tuple[Address, ...]:
        """The addresses that the Service should have: none, one, or one of each IP family."""
        return tuple(address for address in (self.address, self.second) if address is not None)

    @property
    def ingress(self) -> list[LoadBalancerIngress]:
        """status.loadBalancer.ingress as it should be."""
        return ingress_of(self.addresses)


@dataclasses.dataclass(frozen=True, slots=True)
class Pending:
    """A Service that wants an address and has none: the version of it that was reconciled, the error and its remedy."""

    service: Service
    error: str
    code: PendingCode = PendingCode.OTHER
    advice: Advice = _GENERAL

    def repeats(self, other: Pending | None) -> bool:
        """Whether `other` is the same error for the same request. A change of the status alone makes no difference."""
        return (
            other is not None
            and self.error == other.error
            and self.service.spec == other.service.spec
            and self.service.metadata.uid == other.service.metadata.uid
            and self.service.metadata.annotations == other.service.metadata.annotations
        )


def ingress_of(addresses: Iterable[Address]) -> list[LoadBalancerIngress]:
    """Build the status.loadBalancer.ingress entries for these addresses."""
    return [LoadBalancerIngress(ip=str(address)) for address in addresses]


class Findings:
    """Collects the Events and log lines about one Service while its addresses are decided."""

    def __init__(self, key: str, source: Source) -> None:
        self._source = source
        self._key = key
        self._facts: list[LogFact] = []
        self._events: list[EventFact] = []
        self._lost: list[str] = []
        self._error: str | None = None
        self._error_code = PendingCode.OTHER
        self._lacks: str | None = None
        self._advice = _GENERAL
        self.invalid = False

    def record_invalid_request(self, error: str) -> None:
        """Record, once, a warning that the Service's address request is invalid. It keeps its present addresses."""
        if not self.invalid:
            self.invalid = True
            text = f"invalid requested loadbalancer IPs: {error}"
            self._events.append(
                EventFact("Warning", OnService.LOAD_BALANCER_FAILED, text, Advice(Allocation.INVALID_REQUEST))
            )

    def record_too_few_cluster_ips(self, error: str) -> None:
        """Record a warning that the Service requires dual stack, but has a clusterIP of only one family."""
        self._events.append(
            EventFact("Warning", OnService.NOT_ENOUGH_CLUSTERIPS, error, Advice(Allocation.ONE_CLUSTER_IP))
        )

    def record_loss(self, address: Address, reason: ClearReason, why: str) -> None:
        """Record that the Service loses an address. `reason` is a code, and `why` the explanation for users."""
        self._lost.append(why)
        self._facts.append(cleared(self._key, str(address), reason, why))
        if reason in {ClearReason.NOT_ALLOWED_BY_CONFIG, ClearReason.IN_USE_BY_ANOTHER}:
            self._events.append(taken_event(self._key, why))
        elif reason == ClearReason.FAMILY_MISMATCH:
            self._events.append(
                EventFact("Normal", OnService.CLEAR_ASSIGNMENT, f'Released IP "{address}": {why}')
            )

    def record_failure(self, error: str, code: PendingCode, advice: Advice) -> None:
        """Record the error, log line and warning Event for a failed allocation."""
        self._error = error
        self._error_code = code
        self._advice = advice
        self._facts.append(
            LogFact("allocation failed", {"service": self._key, "error": error}, op=Operation.ALLOCATE_IP)
        )
        text = f'Failed to allocate IP for "{self._key}": {error}'
        self._events.append(EventFact("Warning", OnService.ALLOCATION_FAILED, text))

    def record_assignment(
        self, addresses: Sequence[Address], pool: str | None, *, additional: bool = False
    ) -> None:
        """Record the log lines and the Event for newly assigned addresses.

        `additional` marks a Service's second one.
        """
        for address in addresses:
            self._facts.append(
                LogFact(
                    ControllerLog.IP_ALLOCATED, {"service": self._key, "ip": str(address), "pool": pool or ""}
                )
            )
        text = (
            f'Assigned additional IP "{addresses[0]}"'
            if additional
            else f"Assigned IP {listed(addresses, self._source)}"
        )
        self._events.append(EventFact("Normal", OnService.IP_ALLOCATED, text))

    def record_one_only(self, kept: Address, error: str, *, needs_both: bool, advice: Advice) -> None:
        """Record that a dual-stack Service keeps one address, but gets none of the other family.

        `needs_both` is true for RequireDualStack, and makes the resulting Event a warning.
        """
        self._lacks = error
        self._advice = advice
        if needs_both:
            text = f'Failed to allocate IP for "{self._key}": {error}; it keeps "{kept}"'
            self._events.append(EventFact("Warning", OnService.ALLOCATION_FAILED, text, advice))
        else:
            text = f"cannot assign additional IP in PreferDualStack: {error}"
            self._events.append(EventFact("Normal", OnService.ADDITIONAL_ASSIGN_FAILED, text, advice))

    def outcome(self, addresses: Sequence[Address], pool: str | None) -> Outcome:
        """Build the Outcome from these addresses and the collected errors, Events and log lines."""
        first, second = (*addresses, None, None)[:2]
        return Outcome(
            first,
            pool,
            error=self._error,
            lost="; ".join(self._lost) or None,
            events=tuple(self._events),
            facts=tuple(self._facts),
            second=second,
            lacks=self._lacks,
            error_code=self._error_code,
            advice=self._advice,
        )


def taken_event(key: str, why: str) -> EventFact:
    """The Warning for a Service that loses an address without having asked for another."""
    text = f'current IP for "{key}" not allowed by config, will attempt for new IP assignment: {why}'
    return EventFact("Warning", OnService.CLEAR_ASSIGNMENT, text)


def cleared(key: str, ip: str, reason: ClearReason, why: str = "") -> LogFact:
    """The log line for a Service that loses the address in its status."""
    fields = {"service": key, "ip": ip, "reason": reason.value}
    return LogFact(ControllerLog.CLEAR_ASSIGNMENT, fields | {"error": why} if why else fields)
