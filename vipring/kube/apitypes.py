"""Services, EndpointSlices, workloads and routes as the commands read them.

pods.py has vipring's Pods, and scheduling.py has the Nodes.
"""

import msgspec

from cluster.objects import (
    Container,
    Endpoint,
    EndpointPort,
    EndpointSlice,
    LoadBalancerIngress,
    Object,
    ObjectMeta,
    OwnerReference,
    Service,
    ServicePort,
    ServiceSpec,
)
from vipring.kube.objects import Tree
from vipring.kube.scheduling import Placement


class _Reference(Object, frozen=True):
    kind: str = ""
    namespace: str = ""
    name: str = ""


class _TargetedPort(ServicePort, frozen=True):
    target_port: int | str = 0


class _RangedSpec(ServiceSpec, frozen=True):
    ports: tuple[_TargetedPort, ...] = ()  # type: ignore[assignment]  # safe override: frozen
    load_balancer_source_ranges: list[str] | None = None
    external_name: str = ""


class _ModedIngress(LoadBalancerIngress, frozen=True):
    ip_mode: str | None = None


class _LoadBalancer(Object, frozen=True):
    ingress: tuple[_ModedIngress, ...] = ()


class _ModedStatus(Object, frozen=True):
    load_balancer: _LoadBalancer = _LoadBalancer()


class DetailedService(Service, frozen=True):
    """A v1 Service with extra fields that only the command line needs."""

    spec: _RangedSpec = _RangedSpec()
    status: _ModedStatus = _ModedStatus()  # type: ignore[assignment]  # safe override: frozen


class _PodEndpoint(Endpoint, frozen=True):
    target_ref: _Reference | None = None
    hints: dict[str, object] | None = None


class _NamedPort(EndpointPort, frozen=True):
    name: str | None = None


class PodSlice(EndpointSlice, frozen=True):
    """An EndpointSlice with the Pod of each endpoint."""

    ports: tuple[_NamedPort, ...] | None = None
    endpoints: list[_PodEndpoint] | None = None  # type: ignore[assignment]  # safe override: frozen


class _OwnedMeta(ObjectMeta, frozen=True):
    owner_references: tuple[OwnerReference, ...] = ()


class _Probe(Object, frozen=True):
    initial_delay_seconds: int = 0


class _Mount(Object, frozen=True):
    name: str = ""
    mount_path: str = ""
    read_only: bool = False


class ContainerPort(Object, frozen=True):
    """A port that a container declares."""

    name: str = ""
    container_port: int = 0
    host_port: int = 0
    protocol: str = "TCP"


class _Container(Container, frozen=True):
    ports: tuple[ContainerPort, ...] = ()
    readiness_probe: _Probe = _Probe()
    startup_probe: _Probe = _Probe()
    volume_mounts: tuple[_Mount, ...] = ()


class PlacedPod(Object, frozen=True):
    """An application's Pod, with its owners and the fields that decide where it may run."""

    metadata: _OwnedMeta = _OwnedMeta()
    spec: Placement = Placement()


class _ServingSpec(Object, frozen=True):
    containers: tuple[_Container, ...] = ()
    init_containers: tuple[_Container, ...] = ()


class ServingPod(Object, frozen=True):
    """An application's Pod, with its labels and ports."""

    metadata: ObjectMeta = ObjectMeta()
    spec: _ServingSpec = _ServingSpec()

    @property
    def tcp_ports(self) -> list[ContainerPort]:
        """The declared TCP ports, with those of the init containers, which may be sidecars."""
        containers = (*self.spec.containers, *self.spec.init_containers)
        return [port for container in containers for port in container.ports if port.protocol == "TCP"]


class _ConfigMapReference(Object, frozen=True):
    name: str = ""
    key: str = ""


class _ValueSource(Object, frozen=True):
    config_map_key_ref: _ConfigMapReference | None = None


class _SourcedVariable(Object, frozen=True):
    name: str = ""
    value: str = ""
    value_from: _ValueSource = _ValueSource()


class _EnvironmentSource(Object, frozen=True):
    prefix: str = ""
    config_map_ref: _ConfigMapReference | None = None


class ConfiguredContainer(Object, frozen=True):
    """A container's environment variables, with the ConfigMaps that they come from."""

    env: tuple[_SourcedVariable, ...] = ()
    env_from: tuple[_EnvironmentSource, ...] = ()


class _ConfiguredSpec(Object, frozen=True):
    host_network: bool = False
    containers: tuple[ConfiguredContainer, ...] = ()


class ConfiguredPod(Object, frozen=True):
    """A Pod with the environment of its containers."""

    metadata: ObjectMeta = ObjectMeta()
    spec: _ConfiguredSpec = _ConfiguredSpec()


class _TemplateSpec(Placement, frozen=True):
    containers: tuple[_Container, ...] = ()
    host_network: bool = False
    node_name: str = ""
    volumes: tuple[dict[str, object], ...] = ()
    topology_spread_constraints: tuple[Object, ...] = ()


class _Template(Object, frozen=True):
    metadata: ObjectMeta = ObjectMeta()
    spec: _TemplateSpec = _TemplateSpec()


class _RollingUpdate(Object, frozen=True):
    max_unavailable: int | str = 1
    max_surge: int | str = "25%"


class _Strategy(Object, frozen=True):
    type: str = "RollingUpdate"
    rolling_update: _RollingUpdate | None = None


class _WorkloadSpec(Object, frozen=True):
    replicas: int = 1
    update_strategy: _Strategy = _Strategy()
    template: _Template = _Template()
    strategy: _Strategy = _Strategy()
    selector: dict[str, object] | None = None


class _WorkloadStatus(Object, frozen=True):
    replicas: int = 0
    desired_number_scheduled: int = 0
    current_number_scheduled: int = 0
    updated_number_scheduled: int = 0


class Workload(Object, frozen=True):
    """A DaemonSet or a Deployment."""

    metadata: _OwnedMeta = _OwnedMeta()
    spec: _WorkloadSpec = _WorkloadSpec()
    status: _WorkloadStatus = _WorkloadStatus()


class _AutoscalerSpec(Object, frozen=True):
    scale_target_ref: OwnerReference = OwnerReference()


class Autoscaler(Object, frozen=True):
    """A HorizontalPodAutoscaler, with the workload that it scales."""

    metadata: _OwnedMeta = _OwnedMeta()
    spec: _AutoscalerSpec = _AutoscalerSpec()


class _Backend(Object, frozen=True):
    service: _Reference | None = None


class _Path(Object, frozen=True):
    backend: _Backend = _Backend()


class _Http(Object, frozen=True):
    paths: tuple[_Path, ...] = ()


class _Rule(Object, frozen=True):
    http: _Http = _Http()
    host: str = ""


class _IngressSpec(Object, frozen=True):
    default_backend: _Backend = _Backend()
    rules: tuple[_Rule, ...] = ()


class Ingress(Object, frozen=True):
    """An Ingress, reduced to its hosts, its addresses and the fields that refer to Services."""

    metadata: ObjectMeta = ObjectMeta()
    spec: _IngressSpec = _IngressSpec()
    status: _ModedStatus = _ModedStatus()


class _Filter(Object, frozen=True):
    type: str = ""
    extension_ref: _Reference = _Reference()


class _RouteRule(Object, frozen=True):
    backend_refs: tuple[_Reference, ...] = ()
    filters: tuple[_Filter, ...] = ()


class _RouteSpec(Object, frozen=True):
    hostnames: tuple[str, ...] = ()
    parent_refs: tuple[_Reference, ...] = ()
    rules: tuple[_RouteRule, ...] = ()


class HttpRoute(Object, frozen=True):
    """An HTTPRoute of the Gateway API."""

    metadata: _Reference = _Reference()
    spec: _RouteSpec = _RouteSpec()


class _GatewayAddress(Object, frozen=True):
    value: str = ""


class _GatewayStatus(Object, frozen=True):
    addresses: tuple[_GatewayAddress, ...] = ()


class Gateway(Object, frozen=True):
    """A Gateway, with its addresses."""

    metadata: _Reference = _Reference()
    status: _GatewayStatus = _GatewayStatus()


class TraefikObject(Object, frozen=True):
    """An IngressRoute, a TraefikService or a Middleware. Some of their CRDs have no schema, so `spec` is untyped."""

    metadata: ObjectMeta = ObjectMeta()
    spec: Tree = msgspec.field(default_factory=dict)
