"""What objects of several kinds have in common."""

import msgspec

from cluster.objects import ObjectMeta


class Object(msgspec.Struct, frozen=True, rename="camel", omit_defaults=True):
    """Base of the Structs here: immutable, camelCase on the wire, defaults left out when encoded."""


class OwnerReference(Object, frozen=True):
    """One entry of metadata.ownerReferences."""

    api_version: str = ""
    kind: str = ""
    name: str = ""
    uid: str = ""
    controller: bool = False


class Meta(ObjectMeta, frozen=True):
    """metadata with what controllers need of it."""

    creation_timestamp: str = ""
    deletion_grace_period_seconds: int | None = None
    owner_references: list[OwnerReference] = msgspec.field(default_factory=list)


class Condition(Object, frozen=True):
    """One entry of status.conditions."""

    type: str
    status: str
    reason: str = ""
    message: str = ""
    last_transition_time: str = ""
    last_heartbeat_time: str = ""
