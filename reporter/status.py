"""The JSON document of a reporter's `GET /status`. Times are RFC 3339, by the reporter's clock."""

from __future__ import annotations

from enum import StrEnum

import msgspec


class Obstacle(StrEnum):
    """Why a reporter would not mark the Pods of a node that dies now, or would not publish their addresses."""

    API = "api"
    """It cannot list or watch something."""
    POLICY = "policy"
    """The admission policy did not refuse the forbidden dry run."""
    WRITES_REFUSED = "writesRefused"
    """The API server refused its last write."""
    WRITES_FAIL = "writesFail"
    """Its last writes kept timing out, or got a 429 or a server error."""
    NO_SPEAKERS = "noSpeakers"
    """Too few speakers answer it. They may be older than 0.4.0, or behind a firewall or --status-from.
    With `nodes`, too few are left without the speaker of one of these."""
    NO_QUORUM = "noQuorum"
    """Half of the nodes or more seem dead. With two nodes, one does, and the other does not reach its gateway.
    With `nodes`, the death of one of these would lead to that."""
    NOT_IN_RING = "notInRing"
    """The speakers of these `nodes` are no members of the ring, so no speaker would call them dead."""
    PROBES_INTERCEPTED = "probesIntercepted"
    """A proxy accepts all its connections, so every node seems alive."""
    NODE_UNREACHABLE = "nodeUnreachable"
    """These `nodes` do not accept its probes. Their silence would prove nothing, and their refusals may be a firewall's."""
    PODS_UNREACHABLE = "podsUnreachable"
    """The same for all Pods of these `nodes`."""
    CANNOT_PUBLISH = "cannotPublish"
    """It marks Pods, but cannot publish their addresses. So the speakers reset no connection to them.
    It is shown only if some speaker is set to reset connections."""


class ObstacleStatus(msgspec.Struct, frozen=True):
    """One `Obstacle`, with a sentence for people. It concerns all nodes unless it names `nodes`."""

    code: str
    message: str
    nodes: tuple[str, ...] = ()


class Ending(StrEnum):
    """How a report ended."""

    RETURNED = "returned"
    """The node answered again from the same boot, so the marks are removed."""
    REBOOTED = "rebooted"
    """It answered from another boot, so its kubelet decides."""
    CONFIRMED = "confirmed"
    """Kubernetes calls the Node not ready too, or the Node was deleted."""
    OVERRULED = "overruled"
    """The other replica removed a mark, or marked a Pod on a node that this one takes for alive."""


class ReportStatus(msgspec.Struct, frozen=True):
    """One node that this reporter found dead `at`.

    `marked` Pods got a mark from either replica, the first at `marked_at`, which is empty if none did. `spared` counts the
    node's other ready endpoints by `Spared` reason. `ending` is an `Ending`, and empty while the report holds.
    """

    node: str
    at: str
    marked: int = 0
    marked_at: str = ""
    spared: dict[str, int] = {}
    ending: str = ""
    ended_at: str = ""


class Spared(StrEnum):
    """Why a ready endpoint on a dead node gets no mark."""

    OPTED_OUT = "optedOut"
    NO_REPLICA_SET = "noReplicaSet"
    VOLUME = "volume"
    """It has a volume claim or a writable host path."""
    LAST_ENDPOINT = "lastEndpoint"
    """One of its Services has no ready endpoint on a living node."""


class Oversized(msgspec.Struct, frozen=True):
    """A `Pod` (namespace/name) or a `Namespace` that is past a limit, so that it gets no marks. `message` names the limit."""

    kind: str
    name: str
    message: str


class ReporterStatus(msgspec.Struct, frozen=True):
    """The document. `node` is where this replica runs, and `asked` are the nodes whose speakers it follows.

    `marked` has the Pods (namespace/name) that have a mark now, by node. `reports` are the last 100, oldest first.
    `oversized` has at most 100 entries.
    """

    version: str
    node: str
    ready: bool
    now: str
    obstacles: tuple[ObstacleStatus, ...] = ()
    asked: tuple[str, ...] = ()
    marked: dict[str, tuple[str, ...]] = {}
    reports: tuple[ReportStatus, ...] = ()
    oversized: tuple[Oversized, ...] = ()
