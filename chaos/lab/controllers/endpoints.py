"""Endpoints and EndpointSlices of a Service, from the Pods that its selector finds. Pure.

Rules of the endpointslice controller (staging/src/k8s.io/endpointslice utils.go): ready means the Pod's Ready
condition and not terminating, serving means the condition alone. Each IP family of a Service has slices of its own.
"""

from collections.abc import Iterator, Mapping, Sequence

from chaos.lab.objects.pods import Pod
from chaos.lab.objects.services import Service, ServicePort

_MAX_ENDPOINTS = 100
MANAGED_BY = "endpointslice-controller.k8s.io"

Ports = tuple[tuple[str, str, int], ...]
"""Name, protocol and number of each port."""


def selects(service: Service, pod: Pod) -> bool:
    """Is the Pod one of the Service's?"""
    return (
        bool(service.spec.selector)
        and pod.metadata.namespace == service.metadata.namespace
        and all(pod.metadata.labels.get(k) == v for k, v in service.spec.selector.items())
    )


def target(port: ServicePort, pod: Pod) -> int | None:
    """The Pod's port that a service port leads to; None when the Pod has no port of that name."""
    if isinstance(port.target_port, int):
        return port.target_port or port.port
    for container in pod.spec.containers:
        for found in container.ports:
            if found.name == port.target_port and found.protocol == port.protocol:
                return found.container_port
    return int(port.target_port) if port.target_port.isdigit() else None


def _ports(service: Service, pod: Pod) -> Ports:
    found = ((port.name, port.protocol, target(port, pod)) for port in service.spec.ports)
    return tuple((name, protocol, number) for name, protocol, number in found if number is not None)


def _families(service: Service) -> Sequence[str]:
    return service.spec.ip_families or ("IPv4",)


def _ip(pod: Pod, family: str) -> str:
    """The Pod's address of an IP family; empty where it has none."""
    found = [pod.status.pod_ip, *(each.ip for each in pod.status.pod_ips)]
    return next((ip for ip in found if ip and (":" in ip) == (family == "IPv6")), "")


def _grouped(service: Service, pods: Sequence[Pod], family: str) -> dict[Ports, list[Pod]]:
    groups: dict[Ports, list[Pod]] = {}
    for pod in sorted(pods, key=lambda p: p.metadata.name):
        if selects(service, pod) and _ip(pod, family) and not pod.finished:
            groups.setdefault(_ports(service, pod), []).append(pod)
    return groups


def _target_ref(pod: Pod) -> dict[str, str]:
    meta = pod.metadata
    return {"kind": "Pod", "namespace": meta.namespace, "name": meta.name, "uid": meta.uid}


def _owner(service: Service) -> list[dict[str, object]]:
    meta = service.metadata
    return [
        {
            "apiVersion": "v1",
            "kind": "Service",
            "name": meta.name,
            "uid": meta.uid,
            "controller": True,
            "blockOwnerDeletion": True,
        }
    ]


def slices(service: Service, pods: Sequence[Pod]) -> dict[str, dict[str, object]]:
    """The EndpointSlices that there should be, by name."""
    wanted: dict[str, dict[str, object]] = {}
    for family in _families(service):
        # No Service has a dot in its name, so no other one's slices are called like this.
        ending = ".ipv6" if family == "IPv6" else ""
        for number, (ports, members) in enumerate(_portions(_grouped(service, pods, family))):
            name = f"{service.metadata.name}-{number}{ending}"
            wanted[name] = {
                "apiVersion": "discovery.k8s.io/v1",
                "kind": "EndpointSlice",
                "metadata": {
                    "name": name,
                    "namespace": service.metadata.namespace,
                    "labels": {
                        "kubernetes.io/service-name": service.metadata.name,
                        "endpointslice.kubernetes.io/managed-by": MANAGED_BY,
                    },
                    "ownerReferences": _owner(service),
                },
                "addressType": family,
                "endpoints": [_endpoint(service, p, family) for p in members],
                "ports": [{"name": n, "protocol": proto, "port": port} for n, proto, port in ports],
            }
    return wanted


def _portions(groups: Mapping[Ports, Sequence[Pod]]) -> Iterator[tuple[Ports, Sequence[Pod]]]:
    """Ports and Pods of each slice; one without any where there is no Pod."""
    for ports, members in sorted(groups.items()) or [((), [])]:
        for start in range(0, max(len(members), 1), _MAX_ENDPOINTS):
            yield ports, members[start : start + _MAX_ENDPOINTS]


def _endpoint(service: Service, pod: Pod, family: str) -> dict[str, object]:
    serving = pod.ready or service.spec.publish_not_ready_addresses
    terminating = pod.metadata.deletion_timestamp is not None
    ready = serving and (not terminating or service.spec.publish_not_ready_addresses)
    return {
        "addresses": [_ip(pod, family)],
        "conditions": {"ready": ready, "serving": serving, "terminating": terminating},
        "nodeName": pod.spec.node_name,
        "targetRef": _target_ref(pod),
    }


def endpoints(service: Service, pods: Sequence[Pod]) -> Mapping[str, object]:
    """The Endpoints object, for readers of the former generation.

    It has the Service's first IP family, without terminating Pods.
    """
    subsets = []
    family = _families(service)[0]
    for ports, members in sorted(_grouped(service, pods, family).items()):
        living = [p for p in members if p.metadata.deletion_timestamp is None]
        ready = [p for p in living if p.ready or service.spec.publish_not_ready_addresses]
        waiting = [p for p in living if p not in ready]
        if living:
            subsets.append(
                {
                    **({"addresses": [_address(p, family) for p in ready]} if ready else {}),
                    **({"notReadyAddresses": [_address(p, family) for p in waiting]} if waiting else {}),
                    "ports": [{"name": n, "protocol": proto, "port": number} for n, proto, number in ports],
                }
            )
    return {
        "apiVersion": "v1",
        "kind": "Endpoints",
        "metadata": {
            "name": service.metadata.name,
            "namespace": service.metadata.namespace,
            "labels": dict(service.metadata.labels),
        },
        "subsets": subsets,
    }


def _address(pod: Pod, family: str) -> dict[str, object]:
    return {"ip": _ip(pod, family), "nodeName": pod.spec.node_name, "targetRef": _target_ref(pod)}
