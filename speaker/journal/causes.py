"""Names the cause of a move, for the journal, the Event `nodeAssigned` and the metrics. Pure."""

from __future__ import annotations

from enum import StrEnum


class Cause(StrEnum):
    """Why an address came to a node, or left the wire. The values are in `timeline --json` and in metric labels."""

    NODE_DEAD = "nodeDead"
    SPEAKER_LEFT = "speakerLeft"
    SPEAKER_JOINED = "speakerJoined"
    LINK_LOST = "linkLost"
    LINK_RESTORED = "linkRestored"
    MAINTENANCE = "maintenance"
    NODE_CHANGED = "nodeChanged"
    ENDPOINTS_CHANGED = "endpointsChanged"
    CONFIG_CHANGED = "configChanged"
    SERVICE_CHANGED = "serviceChanged"
    ASSIGNED = "assigned"
    RELEASED = "released"
    STALLED = "stalled"
    TWO_OWNERS = "twoOwners"
    UNKNOWN = "unknown"
