"""The Kubernetes objects of a generated `Cluster` and its applications, as the API server lists them."""

from collections import defaultdict
from copy import deepcopy
from ipaddress import IPv4Address

from msgspec.structs import replace

from speaker.relaystatus import RelayPartStatus
from tests.clusterapi import BALLAST
from tests.clusters import ROUTER, Cluster

HOME = "metallb-system"
UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute"}
_READY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}


def meta(key, **more):
    namespace, _, name = key.rpartition("/")
    return {"name": name, "namespace": namespace, "uid": name, **BALLAST, **more}


def current(status):
    """A speaker's status with the resets on, and with the default hold time."""
    peers = tuple(replace(each, hold_time_s=90) for each in status.peers)
    return replace(status, peers=peers, relay=replace(status.relay, resets=RelayPartStatus(on=True)))


class Applications:
    """`lists` has the objects by resource and key. The nodes in `servers` run an API server."""

    def __init__(self, cluster: Cluster, servers=("n1", "n2", "n3")):
        self.cluster = cluster
        self.lists = defaultdict(dict)
        self.version = {"minor": "34"}
        for name, address in cluster.nodes.items():
            status = {**_READY, "addresses": [{"type": "InternalIP", "address": address}]}
            self.put("nodes", name, {"kubernetes.io/hostname": name}, spec={}, status=status)
        endpoints = [{"addresses": [cluster.nodes.get(name, "198.19.0.1")]} for name in servers]
        self.put(
            "endpointslices",
            "default/kubernetes",
            {"kubernetes.io/service-name": "kubernetes"},
            endpoints=endpoints,
        )
        for kind, network in (("l2", "198.19.0.0/17"), ("bgp", "198.19.128.0/17")):
            self.put("ipaddresspools", f"{HOME}/{kind}", spec={"addresses": [network]})
            self.put(f"{kind}advertisements", f"{HOME}/{kind}", spec={"ipAddressPools": [kind]})
        self.peer = {"myASN": 64512, "peerASN": 64513, "peerAddress": ROUTER.partition(":")[0]}
        self.put("bgppeers", f"{HOME}/router", spec=self.peer)

    def put(self, resource, key, labels=None, **body):
        self.lists[resource][key] = {"metadata": meta(key, labels=labels or {}), **body}
        return self.lists[resource][key]

    def add(self, key, *nodes, address="", kind="Deployment", pod=(), labels=(), service=(), workload=()):
        """A workload with a Pod on each of the nodes, and its Service. The last arguments extend the objects."""
        namespace, _, name = key.partition("/")
        selector = {"app": name, **dict(labels)}
        spec = {"containers": [{"name": "main", "env": [{"name": "TOKEN", "value": "hunter2"}]}], **dict(pod)}
        owner = {"apiVersion": "apps/v1", "kind": kind, "name": name, "controller": True}
        if kind == "Deployment":
            owner |= {"kind": "ReplicaSet", "name": f"{name}-abc"}
            template = {"metadata": {"labels": selector}, "spec": deepcopy(spec)}
            wanted = {"replicas": len(nodes), "selector": {"matchLabels": selector}, "template": template}
            self.put("deployments", key, spec=wanted | dict(workload))
        spec["tolerations"] = [*spec.get("tolerations", ()), {**UNREACHABLE, "tolerationSeconds": 300}]
        endpoints = []
        for number, node in enumerate(nodes):
            ip = str(IPv4Address("198.18.128.0") + len(self.lists["pods"]))
            own = f"{name}-{number}"
            body = {"spec": {**spec, "nodeName": node}, "status": {**_READY, "podIPs": [{"ip": ip}]}}
            made = self.put("pods", f"{namespace}/{own}", {**selector, "pod-template-hash": "abc"}, **body)
            made["metadata"]["ownerReferences"] = [owner]
            endpoints.append({"addresses": [ip], "nodeName": node, "targetRef": {"name": own, "uid": own}})
        self.put("endpointslices", key, {"kubernetes.io/service-name": name}, endpoints=endpoints)
        wanted = {
            "type": "LoadBalancer" if address else "ClusterIP",
            "selector": selector,
            "ports": [{"port": 80}],
        }
        self.put("services", key, selector, spec=wanted | dict(service), status=_published(address))

    def add_ingress(self, host, backend, address=""):
        namespace, _, name = backend.partition("/")
        rule = {"host": host, "http": {"paths": [{"backend": {"service": {"name": name}}}]}}
        self.put("ingresses", f"{namespace}/{name}", spec={"rules": [rule]}, status=_published(address))

    def serve_by(self, api):
        """Let a `ClusterApi` list these objects, and none of the other kinds that the commands read."""
        empty = (
            "bfdprofiles",
            "communities",
            "ingresses",
            "horizontalpodautoscalers",
            "ingressclasses",
            "gatewayclasses",
            "validatingwebhookconfigurations",
            "ciliuml2announcementpolicies",
            "ciliumloadbalancerippools",
        )
        api.lists = {kind: list(self.lists[kind].values()) for kind in (*self.lists, *empty)}
        api.documents["version"] = self.version
        api.documents["journal"] = {
            "node": "",
            "instance": "1",
            "now": 1.0,
            "wall": self.cluster.now.timestamp(),
        }
        absent = (
            "config",
            "vipring-last-valid",
            "kube-proxy",
            "kube-proxy-config",
            "bgppeers.metallb.io",
            "gateway.networking.k8s.io",
            "traefik.io",
            "traefik.containo.us",
            "projectcontour.io",
            "networking.istio.io",
            "k8s.nginx.org",
            "route.openshift.io",
        )
        api.refused |= dict.fromkeys(absent, 404)
        api.edit = current


def _published(address):
    return {"loadBalancer": {"ingress": [{"ip": address}] if address else []}}
