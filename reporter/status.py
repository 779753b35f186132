"""The JSON document of a reporter's `GET /status`. Times are RFC 3339, by the reporter's clock."""

from enum import StrEnum

import msgspec


class Unready(StrEnum):
    """Why a reporter is not ready, as /readyz says it. Each docstring is a row of docs/reference/http.md."""

    FIRST_LIST = "waiting for the first list of {}"
    """If this persists, look for `apiTrouble` in the log."""
    POLICY = "the admission policy is not confirmed: {}"
    """If this persists, [restore the policy](trouble.md#reportercannotwork)."""
    NO_SPEAKER = "no speaker has answered yet: {}; {}"
    """Wait for the speakers' upgrade, or
    [let the reporter reach them](reporter.md#firewalls-networkpolicies-and-service-meshes). After about 15 s it becomes
    ready anyway, [unless it would replace a working reporter](reporter.md#readiness).
    """


class Obstacle(StrEnum):
    """Why a reporter would not mark the Pods of a node that dies now, or would not publish their addresses."""

    API = "api"
    """The reporter cannot list or watch some kind of object."""
    POLICY = "policy"
    """The admission policy did not reject the forbidden dry-run patch with which the reporter tests it."""
    WRITES_REFUSED = "writesRefused"
    """The API server rejected the reporter's last write."""
    WRITES_FAIL = "writesFail"
    """The reporter's last writes kept timing out, or got a 429 or a server error."""
    NO_SPEAKERS = "noSpeakers"
    """Too few speakers answer the reporter.

    A firewall or --status-from may block them. If the status lists `nodes`, too few would be left after the death of
    one of those nodes.
    """
    NO_QUORUM = "noQuorum"
    """At least half of the nodes seem dead. In a two-node cluster, the survivor also cannot reach its gateway.

    If the status lists `nodes`, the quorum would be lost after the death of one of those nodes.
    """
    NOT_IN_RING = "notInRing"
    """Too few speakers have the nodes in `ObstacleStatus.nodes` as ring members to confirm their death."""
    PROBES_INTERCEPTED = "probesIntercepted"
    """A proxy accepts all of the reporter's connections, so every node seems alive."""
    NODE_UNREACHABLE = "nodeUnreachable"
    """The nodes in `ObstacleStatus.nodes` accept no probe from the reporter, so it could not detect their death."""
    PODS_UNREACHABLE = "podsUnreachable"
    """No Pod on the nodes in `ObstacleStatus.nodes` accepts the reporter's probes."""
    CANNOT_PUBLISH = "cannotPublish"
    """The reporter marks Pods but cannot publish their addresses, so the speakers reset no connections to them.

    This is reported only if some speaker is configured to reset connections.
    """


class ObstacleStatus(msgspec.Struct, frozen=True):
    """A failed self-check, with its `Obstacle` code and a readable message. Empty `nodes` means all nodes."""

    code: str
    message: str
    nodes: tuple[str, ...] = ()


class Ending(StrEnum):
    """Why the reporter stopped handling a node as dead."""

    RETURNED = "returned"
    """The node answered again without having rebooted, so its Pods are made ready again."""
    REBOOTED = "rebooted"
    """The node answered with a new boot ID, so the readiness of its Pods is left to the kubelet."""
    CONFIRMED = "confirmed"
    """Kubernetes calls the Node not ready too, or the Node was deleted."""
    OVERRULED = "overruled"
    """The other replica disagreed: it restored a Pod, or marked one on a node that this replica considers alive."""


class ReportStatus(msgspec.Struct, frozen=True):
    """A node failure that this reporter detected at the time `at`.

    `marked` counts the Pods that either replica marked as not ready. `marked_at` is the time of the first, or empty.
    `spared` counts the node's other ready endpoints by `Spared` reason. `ending` is an `Ending`, or empty while the
    failure lasts.
    """

    node: str
    at: str
    marked: int = 0
    marked_at: str = ""
    spared: dict[str, int] = {}
    ending: str = ""
    ended_at: str = ""


class Spared(StrEnum):
    """Why the reporter leaves a Pod on a dead node ready."""

    OPTED_OUT = "optedOut"
    NO_REPLICA_SET = "noReplicaSet"
    VOLUME = "volume"
    """The Pod has a PersistentVolumeClaim or a writable hostPath volume."""
    LAST_ENDPOINT = "lastEndpoint"
    """One of the Pod's Services has no ready endpoint on a live node."""


class Oversized(msgspec.Struct, frozen=True):
    """A Pod (namespace/name) or Namespace that the reporter skips, because it exceeds the limit in `message`."""

    kind: str
    name: str
    message: str


class ReporterStatus(msgspec.Struct, frozen=True):
    """The response to a reporter's `GET /status`.

    `node` is where this replica runs, and `asked` are the nodes whose speakers it polls. `marked` has the Pods
    (namespace/name) now marked as not ready, by node. `reports` are the last 100 node failures, oldest first.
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
    undone: dict[str, list[str]] = {}
    """Names the ConfigMap of marked Pods while another program keeps undoing the writes to it.

    Its form is {"ConfigMap": [name]}.
    """
