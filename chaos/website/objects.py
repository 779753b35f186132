"""The Kubernetes objects of the website: nginx behind Ingresses, Traefik, two tiers, and Pods for clients."""

import json
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from chaos.instruments import backend, tiers
from chaos.instruments.webclient import HOST
from chaos.lab.apiserver.tls import make_certificate
from chaos.lab.kubelet.config import BUSYBOX_IMAGE

Object = dict[str, Any]

APP: Final = "app"
"""The Deployment of nginx, and its Service. Each Pod answers with its name."""
STICKY: Final = "sticky"
"""A second Service of those Pods, with ClientIP affinity. The ordinary cluster lacks it."""
COOKIE: Final = "cookie"
AFFINITY: Final = "affinity"
"""Two more Deployments of nginx and their Services, with sticky sessions.

Only chaos/website/sticky.py installs them.
"""
TRAEFIK: Final = "traefik"
TUNED: Final = "tuned"
"""A second Traefik with the recommended settings, which only chaos/website/visitors.py installs."""
LOCAL: Final = "local"
CLUSTER: Final = "cluster"
"""Traefik's Services, named after their traffic policy."""
CALLER: Final = "caller"
"""A DaemonSet of nginx, and its Service. The reporter spares its Pods, and clients run in their network namespaces."""
SITES: Final = tuple(f"site-{number}" for number in range(1, 10))
"""More Services of APP's Pods, each with an Ingress."""
FRONT: Final = "front"
BACK: Final = "back"
"""The Deployments, Services and Ingresses of chaos/instruments/tiers.py."""
GAME: Final = "game"
"""One Pod of chaos/instruments/backend.py, and its LoadBalancer for UDP. Only bench/compare installs them."""
PYTHON: Final = "/usr/bin/python3"
"""It has Debian's python3-grpcio."""
APP_PORT: Final = 8080
GUIDE_FLAGS: Final = (
    "--providers.providersthrottleduration=100ms",
    "--providers.file.filename=/conf/tls.yaml",
)
"""Traefik's settings in docs/reference/ingress.md#traefik: a short throttle, and a default certificate."""
_TRAEFIK_PORT: Final = 8000
_PING_PORT: Final = 8080
_RBAC: Final = "rbac.authorization.k8s.io"
_NGINX: Final = """
daemon off; master_process off; pid /tmp/pid; error_log stderr;
events { worker_connections 2048; }
http {
  access_log off; keepalive_timeout 1h; keepalive_requests 1000000;
  client_body_temp_path /tmp/a; proxy_temp_path /tmp/b; fastcgi_temp_path /tmp/c;
  uwsgi_temp_path /tmp/d; scgi_temp_path /tmp/e;
  server { listen %s; location / { return 200 "$hostname"; } }
}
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


def host(site: str) -> str:
    """The host name of a site's Ingress."""
    return f"{site}.test"


def ingress(name: str, host_name: str, backend: str = "") -> Object:
    """An Ingress of the Service `backend`, or else of that with its own name."""
    target = {"service": {"name": backend or name, "port": {"number": 80}}}
    path = {"path": "/", "pathType": "Prefix", "backend": target}
    rules = [{"host": host_name, "http": {"paths": [path]}}]
    return named("networking.k8s.io/v1", "Ingress", name, spec={"rules": rules})


def _with_files(pod: Object, config_map: str) -> Object:
    """The Pod with a ConfigMap in /conf, and with /tmp."""
    pod["volumes"] += [{"name": "tmp", "emptyDir": {}}, {"name": "conf", "configMap": {"name": config_map}}]
    pod["containers"][0]["volumeMounts"] += [{"name": one, "mountPath": f"/{one}"} for one in ("tmp", "conf")]
    return pod


def _nginx() -> Object:
    command = ["/usr/sbin/nginx", "-e", "stderr", "-c", "/conf/nginx.conf"]
    return _with_files(_server(command, {"port": APP_PORT}), APP)


def nginx(name: str, replicas: int) -> Object:
    """One more Deployment like APP."""
    return _workload(name, _nginx(), replicas)


def application(replicas: int, *, ipv6: bool = False, sticky: bool = True) -> list[Object]:
    """APP, spread evenly over the nodes, with its Service and its Ingress, and CALLER.

    `sticky` adds STICKY, and opts APP's Pods in, so that their marks do not wait for the grace period.
    """
    app = _workload(APP, _nginx(), replicas)
    if sticky:
        app["spec"]["template"]["metadata"]["labels"]["vipring.io/mark-unready"] = "true"
    listen = f"[::]:{APP_PORT} ipv6only=off" if ipv6 else APP_PORT
    return [
        named("v1", "ConfigMap", APP, data={"nginx.conf": _NGINX % listen}),
        app,
        _workload(CALLER, _nginx(), None),
        *(service(name, {"app": name}, APP_PORT) for name in (APP, CALLER)),
        *[service(STICKY, {"app": APP}, APP_PORT, sessionAffinity="ClientIP")] * sticky,
        ingress(APP, HOST),
    ]


def sticky_applications(replicas: int) -> list[Object]:
    """COOKIE behind Traefik, and AFFINITY."""
    cookie = service(COOKIE, {"app": COOKIE}, APP_PORT)
    cookie["metadata"]["annotations"] = {"traefik.ingress.kubernetes.io/service.sticky.cookie": "true"}
    return [
        *(_workload(name, _nginx(), replicas) for name in (COOKIE, AFFINITY)),
        cookie,
        ingress(COOKIE, host(COOKIE)),
        service(AFFINITY, {"app": AFFINITY}, APP_PORT, sessionAffinity="ClientIP"),
    ]


def sites(replicas: int) -> list[Object]:
    """SITES, FRONT and BACK."""
    back = service(BACK, {"app": BACK}, tiers.HTTP_PORT)
    back["spec"]["ports"].append({"name": "grpc", "port": tiers.GRPC_PORT})
    ready = {"port": tiers.HTTP_PORT, "path": "/ready"}
    pods = {name: _server([PYTHON, "/conf/tiers.py", name], ready) for name in (BACK, FRONT)}
    return [
        # The front end finds this Service in its environment, so it comes first.
        back,
        service(FRONT, {"app": FRONT}, tiers.HTTP_PORT),
        *(service(name, {"app": APP}, APP_PORT) for name in SITES),
        *(ingress(name, host(name)) for name in (*SITES, FRONT, BACK)),
        named(
            "v1", "ConfigMap", "tiers", data={"tiers.py": Path(tiers.__file__).read_text(encoding="utf-8")}
        ),
        *(_workload(name, _with_files(pod, "tiers"), replicas) for name, pod in pods.items()),
    ]


def game(node: str, address: str) -> list[Object]:
    """GAME with its Pod on a node. Its Service has the default traffic policy."""
    pod = _with_files(_server([PYTHON, "/conf/backend.py"], {}), GAME)
    pod["containers"][0] |= {
        "env": [{"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
        "readinessProbe": {"tcpSocket": {"port": backend.LINE_PORT}, "periodSeconds": 2},
    }
    pod["securityContext"]["sysctls"] = [{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}]
    balancer = load_balancer(GAME, GAME, backend.LINE_PORT, address, CLUSTER)
    balancer["spec"]["ports"][0] |= {"name": GAME, "protocol": "UDP"}
    program = Path(backend.__file__).read_text(encoding="utf-8")
    return [
        named("v1", "ConfigMap", GAME, data={"backend.py": program}),
        _workload(GAME, {**pod, "nodeName": node}, 1),
        balancer,
    ]


def entrances(owner: str) -> tuple[str, str]:
    """Two more LoadBalancer Services whose addresses a node owns: one of its own Traefik, and one of APP."""
    return f"{TRAEFIK}-{owner}", f"{APP}-{owner}"


def entrance_services(owner: str, addresses: Mapping[str, str]) -> list[Object]:
    """The Services of `entrances`."""
    own, direct = entrances(owner)
    return [
        traefik_service(own, TRAEFIK, addresses[own], LOCAL),
        load_balancer(direct, APP, APP_PORT, addresses[direct], CLUSTER),
    ]


def traefik_command(flags: Sequence[str] = ()) -> list[str]:
    """Traefik with its defaults and these flags, except that it calls nobody."""
    return [
        "/traefik",
        "--global.checknewversion=false",
        "--global.sendanonymoususage=false",
        f"--entrypoints.web.address=:{_TRAEFIK_PORT}",
        f"--entrypoints.traefik.address=:{_PING_PORT}",
        "--ping",
        "--providers.kubernetesingress",
        *flags,
    ]


def traefik_service(name: str, app: str, address: str, policy: str) -> Object:
    """A LoadBalancer Service of TRAEFIK or TUNED."""
    return load_balancer(name, app, _TRAEFIK_PORT, address, policy)


def traefik_workload(
    name: str, program: Path, flags: Sequence[str] = (), replicas: int | None = None
) -> Object:
    """It has the ConfigMap of its name in /conf. Without `replicas` it is a DaemonSet."""
    command = traefik_command(flags)
    pod = _with_files(_server(command, {"port": _PING_PORT, "path": "/ping"}), name)
    pod["volumes"].append({"name": TRAEFIK, "hostPath": {"path": str(program)}})
    pod["containers"][0]["volumeMounts"].append({"name": TRAEFIK, "mountPath": command[0], "readOnly": True})
    workload = _workload(name, {**pod, "serviceAccountName": TRAEFIK}, replicas)
    # By this label of its chart, `vipring forecast` knows an ingress controller that publishes no address.
    workload["spec"]["template"]["metadata"]["labels"]["app.kubernetes.io/name"] = TRAEFIK
    return workload


def traefik(program: Path, addresses: Mapping[str, str], replicas: int | None) -> list[Object]:
    """Traefik, whose Services LOCAL and CLUSTER get the `addresses`. Without `replicas` it is a DaemonSet."""
    made = make_certificate([HOST], datetime.now(UTC))
    store = {"defaultCertificate": {"certFile": made.certificate_pem, "keyFile": made.key_pem}}
    read = {
        "": ["services", "secrets", "configmaps", "nodes", "namespaces"],
        "discovery.k8s.io": ["endpointslices"],
        "networking.k8s.io": ["ingresses", "ingressclasses"],
    }
    rules = [
        {"apiGroups": [group], "resources": read[group], "verbs": ["get", "list", "watch"]} for group in read
    ]
    return [
        named(
            "v1", "ConfigMap", TRAEFIK, data={"tls.yaml": json.dumps({"tls": {"stores": {"default": store}}})}
        ),
        named("v1", "ServiceAccount", TRAEFIK),
        named(f"{_RBAC}/v1", "ClusterRole", TRAEFIK, rules=rules),
        named(
            f"{_RBAC}/v1",
            "ClusterRoleBinding",
            TRAEFIK,
            roleRef={"apiGroup": _RBAC, "kind": "ClusterRole", "name": TRAEFIK},
            subjects=[{"kind": "ServiceAccount", "name": TRAEFIK, "namespace": "default"}],
        ),
        traefik_workload(TRAEFIK, program, replicas=replicas),
        *(traefik_service(name, TRAEFIK, addresses[name], name) for name in (LOCAL, CLUSTER)),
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
