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
    """A failed self-check. Its `code` is an `Obstacle`."""

    code: str
    """The obstacle's code."""
    message: str
    """The obstacle in words."""
    nodes: tuple[str, ...] = ()
    """The nodes that it concerns. Empty for all."""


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
    """A node failure that this reporter detected. `spared` is keyed by `Spared`, and `ending` is an `Ending`."""

    node: str
    """The dead node."""
    at: str
    """When the reporter found it dead."""
    marked: int = 0
    """The number of Pods that either replica marked as not ready."""
    marked_at: str = ""
    """When the first was marked, or empty."""
    spared: dict[str, int] = {}
    """The number of the node's other ready endpoints, [by reason](reporter.md#which-pods-are-marked)."""
    ending: str = ""
    """[How the report ended](timeline.md#reports). Empty while the failure lasts."""
    ended_at: str = ""
    """When it ended."""


class Spared(StrEnum):
    """Why the reporter leaves a Pod on a dead node ready."""

    OPTED_OUT = "optedOut"
    NO_REPLICA_SET = "noReplicaSet"
    VOLUME = "volume"
    """The Pod has a PersistentVolumeClaim or a writable hostPath volume."""
    LAST_ENDPOINT = "lastEndpoint"
    """One of the Pod's Services has no ready endpoint on a live node."""


class Oversized(msgspec.Struct, frozen=True):
    """A Pod or Namespace that the reporter skips, because it exceeds a limit."""

    kind: str
    """`Pod` or `Namespace`."""
    name: str
    """Its name, with the namespace for a Pod."""
    message: str
    """The limit that it exceeds."""


class ReporterStatus(msgspec.Struct, frozen=True):
    """The response to a reporter's `GET /status`."""

    version: str
    """The reporter's version of vipring."""
    node: str
    """The node on which this replica runs."""
    ready: bool
    """Whether it is [ready](#readiness)."""
    now: str
    """The reporter's clock."""
    obstacles: tuple[ObstacleStatus, ...] = ()
    """What [keeps it from working](trouble.md#reportercannotwork). Most obstacles are shown only after 10 s."""
    asked: tuple[str, ...] = ()
    """The nodes whose speakers it follows."""
    marked: dict[str, tuple[str, ...]] = {}
    """The Pods that have a mark, by node, each with its namespace."""
    reports: tuple[ReportStatus, ...] = ()
    """Its last 100 [reports](timeline.md#reports), oldest first."""
    oversized: tuple[Oversized, ...] = ()
    """Up to 100 Pods and namespaces that are [past a limit](reporter.md#large-objects)."""
    undone: dict[str, list[str]] = {}
    """Under the key `ConfigMap`, the ConfigMap of marked Pods while its
    [corrections are undone](events.md#undone-writes).
    """
