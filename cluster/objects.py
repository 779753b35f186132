"""Kubernetes objects, reduced to the fields that vipring reads.

Field names are the API's own (camelCase on the wire, snake_case here). Unknown fields are dropped at
decoding, so that a watch of 10,000 objects holds only what is used. Every Struct is immutable.
"""
# ruff: noqa: D101  (a class that is named after a Kubernetes type needs no docstring)

from collections.abc import Mapping, Sequence

import msgspec

from cluster.classes import is_served
from cluster.flags import flags_of

SERVICE_NAME = "kubernetes.io/service-name"
MANAGED_BY = "endpointslice.kubernetes.io/managed-by"
"""The label that names the controller that manages an EndpointSlice."""

_WIRE_NAMES = {
    "cluster_ip": "clusterIP",
    "cluster_ips": "clusterIPs",
    "external_ips": "externalIPs",
    "load_balancer_ip": "loadBalancerIP",
    "pod_ip": "podIP",
    "host_ip": "hostIP",
    "boot_id": "bootID",
}


def _rename(name: str) -> str:
    if name in _WIRE_NAMES:
        return _WIRE_NAMES[name]
    head, *tail = name.split("_")
    return head + "".join(part.title() for part in tail)


class Object(msgspec.Struct, frozen=True, rename=_rename, omit_defaults=True, gc=False):
    """The base of all Kubernetes Structs: immutable, camelCase in JSON, and encoded without default values.

    They form no reference cycles, so garbage collector tracking is off, which saves 16 bytes each.
    """


class Identity(Object, frozen=True):
    """The metadata that a watch needs from each object. `resource_version` is opaque: compare for equality only."""

    name: str = ""
    namespace: str = ""
    uid: str = ""
    resource_version: str = ""

    @property
    def key(self) -> str:
        """`namespace/name`, or the bare name of an object without a namespace."""
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


class ObjectMeta(Identity, frozen=True):
    generation: int = 0
    labels: dict[str, str] = {}
    annotations: dict[str, str] = {}
    deletion_timestamp: str | None = None
    creation_timestamp: str | None = None
    finalizers: tuple[str, ...] = ()

    def has_annotations(self, wanted: Mapping[str, str | None]) -> bool:
        """Whether these annotations have these values; None stands for one that is absent."""
        return all(self.annotations.get(key) == value for key, value in wanted.items())


class OwnerReference(Object, frozen=True):
    api_version: str = ""
    kind: str = ""
    name: str = ""
    controller: bool = False


class ServicePort(Object, frozen=True):
    port: int = 0
    protocol: str = "TCP"
    name: str = ""
    node_port: int = 0


class ServiceSpec(Object, frozen=True):
    type: str = "ClusterIP"
    cluster_ip: str = ""
    cluster_ips: list[str] = []
    load_balancer_ip: str = ""
    load_balancer_class: str | None = None
    external_traffic_policy: str = ""
    selector: dict[str, str] = {}
    ports: list[ServicePort] = []
    ip_families: list[str] = []
    ip_family_policy: str | None = None
    session_affinity: str = "None"
    external_ips: tuple[str, ...] = ()
    health_check_node_port: int = 0


class LoadBalancerIngress(Object, frozen=True):
    ip: str = ""
    hostname: str = ""


class LoadBalancerStatus(Object, frozen=True):
    ingress: list[LoadBalancerIngress] = []


class ServiceStatus(Object, frozen=True):
    load_balancer: LoadBalancerStatus = LoadBalancerStatus()


class Service(Object, frozen=True):
    metadata: ObjectMeta = ObjectMeta()
    spec: ServiceSpec = ServiceSpec()
    status: ServiceStatus = ServiceStatus()
    past_limits: tuple[str, ...] = ()
    """The size limits (`Limit`) at which `slim_service` has truncated this Service. It is not an API field."""
    port_bits: bytes = b""
    """A bitmap of all ports (portbits.py), if `slim_service` has truncated `spec.ports`. It is not an API field."""

    def is_of_class(self, lb_class: str) -> bool:
        """Whether a vipring with this `--lb-class` serves the Service's loadBalancerClass."""
        return is_served(self.spec.load_balancer_class, lb_class)


class EndpointConditions(Object, frozen=True):
    """EndpointSlice.endpoints[].conditions; None means unknown, which readers treat as ready."""

    ready: bool | None = None
    serving: bool | None = None
    terminating: bool | None = None


class Endpoint(Object, frozen=True):
    addresses: list[str] = []
    conditions: EndpointConditions = EndpointConditions()
    node_name: str | None = None


class EndpointPort(Object, frozen=True):
    """One entry of EndpointSlice.ports. Without a number it stands for all ports."""

    port: int | None = None
    protocol: str | None = None


class EndpointCounts(Object, frozen=True):
    """How many endpoints there are, and how many of them are ready."""

    total: int = 0
    ready: int = 0


class EndpointSlice(Object, frozen=True):
    """A discovery.k8s.io/v1 EndpointSlice. Its service is named by label `kubernetes.io/service-name`."""

    metadata: ObjectMeta = ObjectMeta()
    address_type: str = "IPv4"
    endpoints: list[Endpoint] | None = None
    ports: tuple[EndpointPort, ...] | None = None
    folded: EndpointCounts | None = None
    """The original endpoint counts, if `slim.folded` has merged equivalent endpoints. It is not an API field."""

    @property
    def counts(self) -> EndpointCounts:
        """The numbers of all and of ready endpoints in the original slice, before any were merged to save memory."""
        endpoints = self.endpoints or ()
        return self.folded or EndpointCounts(
            len(endpoints), sum(each.conditions.ready is not False for each in endpoints)
        )

    @property
    def size(self) -> int:
        """The slice's number of endpoints, but at least 1, for checking its Service against the limit MAX_ENDPOINTS."""
        return max(1, self.folded.total if self.folded else len(self.endpoints or ()))

    @property
    def service_key(self) -> str | None:
        """`namespace/name` of the Service this slice belongs to, None without the label."""
        name = self.metadata.labels.get(SERVICE_NAME)
        return f"{self.metadata.namespace}/{name}" if name else None


class NodeCondition(Object, frozen=True):
    """One entry of Node.status.conditions; status is True, False or Unknown."""

    type: str = ""
    status: str = ""
    message: str = ""


class NodeAddress(Object, frozen=True):
    """One entry of Node.status.addresses; type is InternalIP, ExternalIP, Hostname …"""

    type: str = ""
    address: str = ""


def host_ip_of(addresses: Sequence[NodeAddress]) -> str:
    """Which of a Node's addresses its Pods have as `status.hostIP`; empty if none."""
    usual = ("InternalIP", "ExternalIP")
    return next((each.address for kind in usual for each in addresses if each.type == kind), "")


class NodeInfo(Object, frozen=True):
    boot_id: str = ""


class NodeStatus(Object, frozen=True):
    conditions: list[NodeCondition] = []
    addresses: list[NodeAddress] = []
    node_info: NodeInfo = NodeInfo()


class NodeSpec(Object, frozen=True):
    unschedulable: bool = False


class Node(Object, frozen=True):
    metadata: ObjectMeta = ObjectMeta()
    spec: NodeSpec = NodeSpec()
    status: NodeStatus = NodeStatus()

    @property
    def silent(self) -> bool:
        """Whether the Node's condition `Ready` is Unknown, as after about 40 s without a report from its kubelet.

        The Pods of such a node stay in phase Running indefinitely.
        """
        return any(each.type == "Ready" and each.status == "Unknown" for each in self.status.conditions)

    @property
    def host_ip(self) -> str:
        """The address that this Node's Pods have as `status.hostIP`, or empty if there is none."""
        return host_ip_of(self.status.addresses)


class Namespace(Object, frozen=True):
    """A v1 Namespace. Address pools can be restricted to namespaces with certain labels."""

    metadata: ObjectMeta = ObjectMeta()


class ConfigMap(Object, frozen=True):
    """A v1 ConfigMap. kubectl puts values that are not valid UTF-8 into `binaryData`."""

    metadata: ObjectMeta = ObjectMeta()
    data: dict[str, str] | None = None
    binary_data: dict[str, str] | None = None


class PodStatus(Object, frozen=True):
    phase: str = ""
    pod_ip: str = ""
    host_ip: str = ""


class Variable(Object, frozen=True):
    """One entry of Container.env. `value` is a string, except in a file that the API server would refuse."""

    name: str = ""
    value: object = ""


class Container(Object, frozen=True):
    """One entry of Pod.spec.containers: which program runs, and how."""

    name: str = ""
    image: str = ""
    command: list[str] = []
    args: list[str] = []
    env: list[Variable] | None = None

    @property
    def flags(self) -> dict[str, str | None]:
        """The flags in the container's `command` and `args`, by name without dashes."""
        return flags_of([*self.command, *self.args])

    @property
    def role(self) -> str:
        """The container's vipring subcommand: `speaker`, `controller` or `reporter`. Empty if it has none of them."""
        roles = ("speaker", "controller", "reporter")
        return next((word for word in [*self.command, *self.args][:2] if word in roles), "")

    def variable(self, name: str) -> str:
        """Return the literal value of an environment variable, or "" if it is absent."""
        return next((str(each.value) for each in self.env or () if each.name == name), "")

    def config_map(self, own_namespace: str) -> tuple[str, str]:
        """The namespace of a speaker's or controller's configuration, and the name of its ConfigMap."""
        namespace = self.flags.get("namespace") or self.variable("METALLB_NAMESPACE")
        # Assume that a variable reference, $(NAME), expands to the Pod's own namespace, as it nearly always does.
        literal = namespace and not namespace.startswith("$(")
        return (namespace if literal else own_namespace), self.flags.get("config") or "config"


class PodSpec(Object, frozen=True):
    node_name: str = ""
    containers: list[Container] = []


class Pod(Object, frozen=True):
    metadata: ObjectMeta = ObjectMeta()
    spec: PodSpec = PodSpec()
    status: PodStatus = PodStatus()

    @property
    def has_ended(self) -> bool:
        """Whether all its containers have ended for good."""
        return self.status.phase in {"Succeeded", "Failed"}
