"""The Kubernetes objects that kubelets and the controller manager would write. Pure."""

import random
from collections.abc import Mapping
from hashlib import sha256
from typing import Any, Final

from chaos.instruments.backend import LINE_PORT

NAMESPACES: Final = tuple(f"team-{number}" for number in range(10))
_IMAGES: Final = 200
_IMAGES_ON_A_NODE: Final = 30

Object = dict[str, Any]


def _digest(text: str) -> str:
    return sha256(text.encode()).hexdigest()


def node(name: str, address: str, now: str) -> Object:
    """A Node of the usual size. Its images differ from other Nodes', or a list would compress unrealistically well."""
    numbers = sorted(random.Random(name).sample(range(_IMAGES), _IMAGES_ON_A_NODE))
    images = [f"registry.example/team/image-{number}" for number in numbers]
    return {
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux"}},
        "status": {
            "addresses": [{"type": "InternalIP", "address": address}],
            "images": [
                {"names": [f"{image}@sha256:{_digest(image)}", f"{image}:v1"], "sizeBytes": 10**8}
                for image in images
            ],
            "nodeInfo": {
                "machineID": _digest(name)[:32],
                "operatingSystem": "linux",
                "architecture": "amd64",
            },
            "conditions": [
                {"type": "Ready", "status": "True", "lastHeartbeatTime": now, "lastTransitionTime": now}
            ],
        },
    }


def pod(name: str, node_name: str, workload: Object) -> Object:
    """A Pod from the template of a DaemonSet or a Deployment."""
    template = workload["spec"]["template"]
    metadata = workload["metadata"]
    owner = {
        "apiVersion": "apps/v1",
        "kind": workload["kind"],
        "name": metadata["name"],
        "uid": metadata["uid"],
    }
    return {
        "metadata": {**template["metadata"], "name": name, "ownerReferences": [owner | {"controller": True}]},
        "spec": {**template["spec"], "nodeName": node_name},
    }


def pod_status(name: str, address: str, now: str, *, ready: bool) -> Object:
    """The patch for a running Pod. Its name begins with that of its container."""
    container = {
        "name": name.partition("-")[0],
        "ready": ready,
        "restartCount": 0,
        "image": "vipring",
        "imageID": "",
        "containerID": f"containerd://{_digest(name)}",
        "state": {"running": {"startedAt": now}},
    }
    return {
        "status": {
            "phase": "Running",
            "podIP": address,
            "podIPs": [{"ip": address}],
            "hostIP": address,
            "startTime": now,
            "conditions": [{"type": "Ready", "status": str(ready), "lastTransitionTime": now}],
            "containerStatuses": [container],
        }
    }


def service(name: str, address: str) -> Object:
    """A LoadBalancer with the traffic policy Cluster."""
    return {
        "metadata": {"name": name},
        "spec": {
            "type": "LoadBalancer",
            "loadBalancerIP": address,
            "allocateLoadBalancerNodePorts": False,
            "selector": {"app": name},
            "ports": [{"name": "lines", "port": LINE_PORT}],
        },
    }


def endpoint_slice(name: str, endpoints: Mapping[str, str]) -> Object:
    """The slice of the Service `name`. `endpoints` has a Pod's address for each node."""
    labels = {
        "kubernetes.io/service-name": name,
        "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io",
    }
    return {
        "metadata": {"name": name, "labels": labels},
        "addressType": "IPv4",
        "endpoints": [
            {"addresses": [address], "nodeName": host, "conditions": {"ready": True, "serving": True}}
            for host, address in endpoints.items()
        ],
        "ports": [{"name": "lines", "port": LINE_PORT}],
    }
