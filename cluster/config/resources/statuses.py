"""The `status` Structs of the resources.

Conditions on the configuration kinds are vipring's addition. All other fields have MetalLB's names.
"""

from collections.abc import Sequence
from typing import Annotated

from msgspec import Meta

from cluster.config.resources.fields import IMMUTABLE, Part, schema

_Fixed = Annotated[str, Meta(max_length=253), IMMUTABLE]


class Condition(Part, frozen=True):
    """Whether something holds, and why."""

    type: str
    status: Annotated[str, schema(enum=["True", "False", "Unknown"])]
    reason: str
    message: str
    last_transition_time: Annotated[str, schema(format="date-time")] = ""
    observed_generation: int = 0


_Conditions = Annotated[
    tuple[Condition, ...], schema(**{"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"]})
]


class Checked(Part, frozen=True):
    """The condition Valid says what the controller thinks of this object among all others."""

    conditions: _Conditions = ()


class PoolStatus(Checked, frozen=True, omit_defaults=False):
    """How many addresses are in use and free, and whether the pool is valid."""

    assigned_ipv4: int = 0
    assigned_ipv6: int = 0
    available_ipv4: int = 0
    available_ipv6: int = 0


class Interface(Part, frozen=True):
    """An interface of the node."""

    name: str = ""


class _OfService(Part, frozen=True):
    node: _Fixed = ""
    service_name: _Fixed = ""
    service_namespace: _Fixed = ""


class L2Status(_OfService, frozen=True):
    """The node that answers for a Service. Without interfaces it answers on all."""

    interfaces: tuple[Interface, ...] = ()


class BgpStatus(_OfService, frozen=True):
    """The BGPPeers to which one node announces a Service."""

    peers: tuple[str, ...] = ()


class State(Part, frozen=True):
    """Whether the controller, or one speaker, has taken the configuration."""

    result: Annotated[str, schema(enum=["Valid", "Invalid", "Unknown"])] = "Unknown"
    error_summary: str = ""
    conditions: _Conditions = ()


def state_of(condition: str, errors: Sequence[str]) -> State:
    """Build a process's ConfigurationState status, which lists up to 20 of its configuration errors.

    `condition` is the `type` of the single condition in that status.
    """
    if not errors:
        return State("Valid", conditions=(Condition(condition, "True", "Reconciled", ""),))
    summary = "\n".join(errors[:20])
    return State("Invalid", summary, (Condition(condition, "False", "ConfigurationError", summary),))
