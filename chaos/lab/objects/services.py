"""Services and their EndpointSlices."""

import msgspec

from chaos.lab.objects.base import Meta, Object


class ServicePort(Object, frozen=True):
    """One entry of Service.spec.ports."""

    port: int
    name: str = ""
    protocol: str = "TCP"
    target_port: int | str = 0
    node_port: int = 0


class ServiceSpec(Object, frozen=True):
    """Service.spec."""

    type: str = "ClusterIP"
    cluster_ip: str = msgspec.field(default="", name="clusterIP")
    cluster_ips: list[str] = msgspec.field(default_factory=list, name="clusterIPs")
    ip_families: list[str] = []
    selector: dict[str, str] = {}
    ports: list[ServicePort] = []
    external_traffic_policy: str = "Cluster"
    publish_not_ready_addresses: bool = False
    external_ips: list[str] = msgspec.field(default_factory=list, name="externalIPs")


class Ingress(Object, frozen=True):
    """One entry of status.loadBalancer.ingress."""

    ip: str = ""


class LoadBalancer(Object, frozen=True):
    """status.loadBalancer."""

    ingress: list[Ingress] = []


class ServiceStatus(Object, frozen=True):
    """Service.status."""

    load_balancer: LoadBalancer = LoadBalancer()


class Service(Object, frozen=True):
    """A v1 Service."""

    metadata: Meta = Meta()
    spec: ServiceSpec = ServiceSpec()
    status: ServiceStatus = ServiceStatus()


class EndpointPort(Object, frozen=True):
    """One entry of an EndpointSlice's ports."""

    port: int | None = None
    name: str | None = ""
    protocol: str = "TCP"


class EndpointConditions(Object, frozen=True):
    """Conditions of an endpoint; None counts as ready."""

    ready: bool | None = None
    serving: bool | None = None
    terminating: bool | None = None


class Endpoint(Object, frozen=True):
    """One entry of an EndpointSlice's endpoints."""

    addresses: list[str] = []
    conditions: EndpointConditions = EndpointConditions()
    node_name: str | None = None


class EndpointSlice(Object, frozen=True):
    """A discovery.k8s.io/v1 EndpointSlice."""

    metadata: Meta = Meta()
    address_type: str = "IPv4"
    endpoints: list[Endpoint] | None = None
    ports: list[EndpointPort] | None = None
