"""The Kubernetes objects of the website: nginx behind an Ingress, Traefik, and a Pod that calls ClusterIPs. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from chaos.instruments.webclient import HOST
from chaos.lab.kubelet.config import BUSYBOX_IMAGE

Object = dict[str, Any]

APP: Final = "app"
"""The Deployment of nginx, and its Service. Each Pod answers with its name."""
STICKY: Final = "sticky"
"""A second Service of those Pods, with ClientIP affinity."""
TRAEFIK: Final = "traefik"
LOCAL: Final = "local"
CLUSTER: Final = "cluster"
"""Traefik's Services, named after their traffic policy."""
CALLER: Final = "caller"
APP_PORT: Final = 8080
_TRAEFIK_PORT: Final = 8000
_PING_PORT: Final = 8080
_RBAC: Final = "rbac.authorization.k8s.io"
_NGINX: Final = f"""
daemon off; master_process off; pid /tmp/pid; error_log stderr;
events {{ worker_connections 2048; }}
http {{
  access_log off; keepalive_timeout 1h;
  client_body_temp_path /tmp/a; proxy_temp_path /tmp/b; fastcgi_temp_path /tmp/c; uwsgi_temp_path /tmp/d; scgi_temp_path /tmp/e;
  server {{ listen {APP_PORT}; location / {{ return 200 "$hostname"; }} }}
}}
"""


def named(version: str, kind: str, name: str, **rest: object) -> Object:
    """An object in the namespace `default`, or without a namespace."""
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **rest}


def service(name: str, selector: Mapping[str, str], target_port: int, **spec: object) -> Object:
    """A Service on port 80."""
    ports = [{"name": "http", "port": 80, "targetPort": target_port}]
    return named("v1", "Service", name, spec={"selector": selector, "ports": ports, **spec})


def load_balancer(name: str, app: str, target_port: int, address: str, policy: str) -> Object:
    """A LoadBalancer Service. `policy` is LOCAL or CLUSTER."""
    spec = {"type": "LoadBalancer", "loadBalancerIP": address, "externalTrafficPolicy": policy.capitalize()}
    return service(name, {"app": app}, target_port, **spec)


def application(replicas: int) -> list[Object]:
    """nginx, spread evenly over the nodes, with its Services and its Ingress."""
    command = ["/usr/sbin/nginx", "-e", "stderr", "-c", "/conf/nginx.conf"]
    pod = _server(command, {"port": APP_PORT})
    pod["volumes"] += [{"name": "tmp", "emptyDir": {}}, {"name": "conf", "configMap": {"name": APP}}]
    pod["containers"][0]["volumeMounts"] += [{"name": one, "mountPath": f"/{one}"} for one in ("tmp", "conf")]
    path = {"path": "/", "pathType": "Prefix", "backend": {"service": {"name": APP, "port": {"number": 80}}}}
    return [
        named("v1", "ConfigMap", APP, data={"nginx.conf": _NGINX}),
        _workload(APP, pod, replicas),
        service(APP, {"app": APP}, APP_PORT),
        service(STICKY, {"app": APP}, APP_PORT, sessionAffinity="ClientIP"),
        named(
            "networking.k8s.io/v1",
            "Ingress",
            APP,
            spec={"rules": [{"host": HOST, "http": {"paths": [path]}}]},
        ),
    ]


def traefik(program: Path, addresses: Mapping[str, str], replicas: int | None) -> list[Object]:
    """Traefik with its defaults, except that it calls nobody. LOCAL and CLUSTER get the `addresses`.

    Without `replicas` it is a DaemonSet.
    """
    command = [
        "/traefik",
        "--global.checknewversion=false",
        "--global.sendanonymoususage=false",
        f"--entrypoints.web.address=:{_TRAEFIK_PORT}",
        f"--entrypoints.traefik.address=:{_PING_PORT}",
        "--ping",
        "--providers.kubernetesingress",
    ]
    pod = _server(command, {"port": _PING_PORT, "path": "/ping"})
    pod["volumes"].append({"name": TRAEFIK, "hostPath": {"path": str(program)}})
    pod["containers"][0]["volumeMounts"].append({"name": TRAEFIK, "mountPath": command[0], "readOnly": True})
    read = {
        "": ["services", "secrets", "configmaps", "nodes", "namespaces"],
        "discovery.k8s.io": ["endpointslices"],
        "networking.k8s.io": ["ingresses", "ingressclasses"],
    }
    rules = [
        {"apiGroups": [group], "resources": read[group], "verbs": ["get", "list", "watch"]} for group in read
    ]
    return [
        named("v1", "ServiceAccount", TRAEFIK),
        named(f"{_RBAC}/v1", "ClusterRole", TRAEFIK, rules=rules),
        named(
            f"{_RBAC}/v1",
            "ClusterRoleBinding",
            TRAEFIK,
            roleRef={"apiGroup": _RBAC, "kind": "ClusterRole", "name": TRAEFIK},
            subjects=[{"kind": "ServiceAccount", "name": TRAEFIK, "namespace": "default"}],
        ),
        _workload(TRAEFIK, {**pod, "serviceAccountName": TRAEFIK}, replicas),
        *(load_balancer(name, TRAEFIK, _TRAEFIK_PORT, addresses[name], name) for name in (LOCAL, CLUSTER)),
    ]


def sleeper(name: str, node: str, labels: Mapping[str, str]) -> Object:
    """A Pod that only sleeps."""
    spec = {"nodeName": node, "containers": [{"name": "sleep", "image": BUSYBOX_IMAGE}]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels}, "spec": spec}


def _server(command: Sequence[str], ready: Mapping[str, object]) -> Object:
    """The spec of an unprivileged Pod that has the machine's /usr, read-only."""
    container = {
        "name": Path(command[0]).name,
        "image": BUSYBOX_IMAGE,
        "command": command,
        "volumeMounts": [{"name": "usr", "mountPath": "/usr", "readOnly": True}],
        "readinessProbe": {"httpGet": ready, "periodSeconds": 2, "timeoutSeconds": 5},
    }
    return {
        "terminationGracePeriodSeconds": 2,
        "securityContext": {"runAsUser": 65534, "runAsGroup": 65534},
        "containers": [container],
        "volumes": [{"name": "usr", "hostPath": {"path": "/usr"}}],
    }


def _workload(name: str, pod: Object, replicas: int | None) -> Object:
    """A Deployment that is spread evenly over the nodes, or without `replicas` a DaemonSet."""
    selector = {"matchLabels": {"app": name}}
    template: Object = {"metadata": {"labels": {"app": name}}, "spec": pod}
    spec = {"selector": selector, "template": template}
    if replicas is None:
        return named("apps/v1", "DaemonSet", name, spec=spec)
    spread = {
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": selector,
        "matchLabelKeys": ["pod-template-hash"],
    }
    template["spec"] = {**pod, "topologySpreadConstraints": [spread]}
    return named("apps/v1", "Deployment", name, spec={**spec, "replicas": replicas})
