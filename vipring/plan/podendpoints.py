"""The endpoints that Kubernetes would give a Service that does not exist yet. Pure."""

from collections.abc import Iterable

from cluster.objects import SERVICE_NAME, Endpoint, EndpointConditions, EndpointSlice, ObjectMeta, Service
from cluster.services.families import version_in
from vipring.kube.pods import RunningPod


def awaits_endpoints(service: Service) -> bool:
    """Whether a LoadBalancer comes from a manifest, and would get its endpoints from the Pods that it selects."""
    return service.spec.type == "LoadBalancer" and bool(service.spec.selector) and not service.metadata.uid


def slice_from_pods(service: Service, pods: Iterable[RunningPod]) -> EndpointSlice | None:
    """Return an EndpointSlice with the ready Pods that a Service selects, or None if there are none."""
    meta = service.metadata
    selector = (service.spec.selector or {}).items()
    selected = [
        pod
        for pod in pods
        if pod.metadata.namespace == meta.namespace and selector <= pod.metadata.labels.items() and pod.ready
    ]
    if not selected:
        return None
    return EndpointSlice(
        metadata=ObjectMeta(name=meta.name, namespace=meta.namespace, labels={SERVICE_NAME: meta.name}),
        address_type=f"IPv{version_in(selected[0].status.pod_ip)}",
        endpoints=[
            Endpoint([pod.status.pod_ip], EndpointConditions(ready=True), pod.spec.node_name)
            for pod in selected
        ],
    )
