"""Services, EndpointSlices, workloads and Ingresses as the commands read them. pods.py has Pods, and scheduling.py Nodes."""

from __future__ import annotations

from cluster.objects import (
    Container,
    Endpoint,
    EndpointSlice,
    LoadBalancerIngress,
    Object,
    ObjectMeta,
    Service,
    ServiceSpec,
)
from vipring.kube.scheduling import Placement


class _Reference(Object, frozen=True):
    namespace: str = ""
    name: str = ""


class _RangedSpec(ServiceSpec, frozen=True):
    load_balancer_source_ranges: list[str] | None = None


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


class PodSlice(EndpointSlice, frozen=True):
    """An EndpointSlice with the Pod of each endpoint."""

    endpoints: list[_PodEndpoint] | None = None  # type: ignore[assignment]  # safe override: frozen


class _TemplateSpec(Placement, frozen=True):
    containers: tuple[Container, ...] = ()


class _Template(Object, frozen=True):
    metadata: ObjectMeta = ObjectMeta()
    spec: _TemplateSpec = _TemplateSpec()


class _RollingUpdate(Object, frozen=True):
    max_unavailable: int | str = 1


class _UpdateStrategy(Object, frozen=True):
    type: str = "RollingUpdate"
    rolling_update: _RollingUpdate | None = None


class _WorkloadSpec(Object, frozen=True):
    replicas: int = 1
    update_strategy: _UpdateStrategy = _UpdateStrategy()
    template: _Template = _Template()


class _WorkloadStatus(Object, frozen=True):
    replicas: int = 0
    desired_number_scheduled: int = 0
    current_number_scheduled: int = 0
    updated_number_scheduled: int = 0


class Workload(Object, frozen=True):
    """A DaemonSet or a Deployment."""

    metadata: ObjectMeta = ObjectMeta()
    spec: _WorkloadSpec = _WorkloadSpec()
    status: _WorkloadStatus = _WorkloadStatus()


class _Backend(Object, frozen=True):
    service: _Reference | None = None


class _Path(Object, frozen=True):
    backend: _Backend = _Backend()


class _Http(Object, frozen=True):
    paths: tuple[_Path, ...] = ()


class _Rule(Object, frozen=True):
    http: _Http = _Http()


class _IngressSpec(Object, frozen=True):
    default_backend: _Backend = _Backend()
    rules: tuple[_Rule, ...] = ()


class Ingress(Object, frozen=True):
    """An Ingress, reduced to the fields that refer to Services."""

    metadata: _Reference = _Reference()
    spec: _IngressSpec = _IngressSpec()
