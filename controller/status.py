"""What a controller tells about itself at /status, as JSON."""

from __future__ import annotations

from typing import Final

import msgspec

from cluster.config.reading import MISSING
from controller.allocator import FamilyUsage
from controller.metrics import Duty, EventCounts

SHOWN_HOST_BITS: Final = 16


class ConfigStatus(msgspec.Struct, frozen=True):
    """Whether a configuration is in force, and why the one that is written is not.

    `source` is configmap or resources, and `unused` a sentence on the other one. With `bgp_only` the error is that of a
    BGP object, and allocation goes on. `ignored` has a line for each bad value of an annotation in the configuration.
    `host_bits` has one for each pool's CIDR with host bits, up to SHOWN_HOST_BITS.
    """

    loaded: bool
    stale: bool
    error: str | None
    source: str | None = None
    unused: str = ""
    bgp_only: bool = False
    ignored: tuple[str, ...] = ()
    missing: bool | None = None
    """The error only says that there is no configuration. Null before 0.3.0."""
    host_bits: tuple[str, ...] = ()


class PoolStatus(msgspec.Struct, frozen=True):
    """One pool: addresses it can hand out, addresses in use, services that hold one; the first two also for each family."""

    name: str
    capacity: int
    addresses: int
    services: int
    families: dict[str, FamilyUsage] = {}


class ControllerStatus(msgspec.Struct, frozen=True):
    """The document.

    `pending` names each service that wants an address and has none, with the reason, and `lacking` each that has one and is to
    have one of each family. `contested` names those whose status
    another controller writes, with what it puts there. `events` counts the Kubernetes Events of this process.
    `warnings` is what else is wrong, by service. `holder` is the pod that has the Lease. A controller that stands by
    is not `at_work`, and knows no pools or services. `waiting` names the services in their grace period, with the reason.
    `blocked` says why it does not ask for the Lease yet, with the remedy.
    """

    version: str
    ready: bool
    config: ConfigStatus
    pools: tuple[PoolStatus, ...]
    services: int
    pending: dict[str, str]
    waiting_writes: int
    api_errors: dict[str, str]
    contested: dict[str, list[str]] = {}
    events: EventCounts = EventCounts()
    warnings: dict[str, list[str]] = {}
    lacking: dict[str, str] = {}
    at_work: bool = True
    holder: str = ""
    waiting: dict[str, str] = {}
    blocked: str = ""
    pending_codes: dict[str, str] = {}
    """For each Service in `pending`: a `PendingCode`."""


def controller_status(
    duty: Duty,
    *,
    version: str,
    ready: bool,
    waiting_writes: int,
    api_errors: dict[str, str],
    contested: dict[str, list[str]],
    events: EventCounts,
    blocked: str = "",
) -> ControllerStatus:
    """The document as of now. `api_errors` are the present failures by kind of object."""
    core = duty.core
    return ControllerStatus(
        version=version,
        ready=ready,
        config=ConfigStatus(
            loaded=core.config is not None,
            stale=core.config_error is not None,
            error=core.config_error,
            source=core.config.source if core.config is not None else "resources" if core.no_pool else None,
            unused=core.unused,
            bgp_only=core.refusal is not None and core.refusal.bgp_only,
            ignored=core.config.ignored if core.config is not None else (),
            host_bits=core.config.host_bits[:SHOWN_HOST_BITS] if core.config is not None else (),
            missing=core.refusal == MISSING,
        ),
        pools=tuple(
            PoolStatus(usage.pool, usage.capacity, usage.addresses, usage.services, dict(usage.families))
            for usage in core.allocator.usage()
        ),
        services=core.services,
        pending={key: pending.error for key, pending in sorted(core.pending.items())},
        waiting_writes=waiting_writes,
        api_errors=api_errors,
        contested=contested,
        events=events,
        warnings=core.warnings,
        lacking=dict(sorted(core.lacking.items())),
        at_work=duty.at_work,
        holder=duty.holder,
        waiting=dict(sorted(core.grace.waiting.items())),
        blocked=blocked,
        pending_codes={key: pending.code for key, pending in sorted(core.pending.items())},
    )
