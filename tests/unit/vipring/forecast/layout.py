"""A cluster as its operator describes it. A step edits that description, and all objects are then built anew."""

from dataclasses import dataclass, field, replace

from cluster.objects import ConfigMap
from tests.elected import announce
from tests.unit.vipring.forecast.world import ALL, TRAEFIK, World
from vipring.forecast.document import forecast

EXCLUDE = "node.kubernetes.io/exclude-from-external-load-balancers"
TAINT = {"key": "dedicated", "effect": "NoSchedule"}
PROXY = "edge/traefik"
PROXY_ADDRESS = "198.19.1.1"


@dataclass(frozen=True)
class App:
    """A workload with its Service, which is a LoadBalancer if it has an address. `hosts` lead to it through PROXY."""

    nodes: tuple[str, ...]
    address: str = ""
    local: bool = False
    hosts: tuple[str, ...] = ()
    kind: str = "Deployment"
    labels: dict = field(default_factory=dict)
    pod: dict = field(default_factory=dict)
    service: dict = field(default_factory=dict)


def proxy(*nodes, **fields):
    return App(nodes, **{"address": PROXY_ADDRESS, "labels": TRAEFIK} | fields)


@dataclass(frozen=True)
class Layout:
    """`metallb` is the version of MetalLB, or empty if vipring runs.

    Without `relay`, Cilium has replaced kube-proxy.
    """

    apps: dict[str, App]
    size: int = 3
    servers: tuple[str, ...] = ALL
    excluded: tuple[str, ...] = ()
    tainted: tuple[str, ...] = ()
    maintained: tuple[str, ...] = ()
    metallb: str = "v0.16.2"
    relay: bool = True
    reporter: bool = True
    hold_time: str = "90s"

    def world(self):
        world = World(
            self.size,
            servers=self.servers,
            metallb=bool(self.metallb),
            reporters=("n1", "n2") if self.reporter else (),
        )
        for resource in ("deployments", "pods", "services", "ingresses"):
            world.lists[resource].clear()
        slices = world.lists["endpointslices"]
        world.lists["endpointslices"] = {"default/kubernetes": slices["default/kubernetes"]}
        world.peer["holdTime"] = self.hold_time
        self._describe_nodes(world.lists["nodes"])
        for key, app in self.apps.items():
            self._deploy(world, key, app)
        if not self.relay:
            world.add("kube-system/cilium", "n1", kind="DaemonSet", labels={"k8s-app": "cilium"})
            world.cilium = ConfigMap(data={"kube-proxy-replacement": "true"})
        if self.metallb:
            world.speaker["image"] = f"metallb/speaker:{self.metallb}"
        else:
            self._start_speakers(world)
        return world

    def _describe_nodes(self, nodes):
        for name in self.excluded:
            nodes[name]["metadata"]["labels"][EXCLUDE] = ""
        for name in self.maintained:
            nodes[name]["metadata"]["labels"]["vipring.io/maintenance"] = "true"
        for name in self.tainted:
            nodes[name]["spec"]["taints"] = [TAINT]

    def _deploy(self, world, key, app):
        assert app.pod.get("tolerations") or not set(app.nodes) & set(self.tainted)
        service = app.service | ({"externalTrafficPolicy": "Local"} if app.local else {})
        world.add(
            key,
            *app.nodes,
            address=app.address,
            kind=app.kind,
            labels=app.labels,
            pod=app.pod,
            service=service,
        )
        for host in app.hosts:
            world.add_ingress(host, key, self.apps[PROXY].address)
            world.lists["ingresses"][host] = world.lists["ingresses"].pop(key)

    def _start_speakers(self, world):
        users = {}
        for key, app in self.apps.items():
            users[app.address] = (*users.get(app.address, ()), key)
        announce(world.cluster, world.snapshot().topology, users)
        of_sessions = world.set_sessions(hold_time_s=int(self.hold_time.removesuffix("s"))).edit
        of_relays = world.set_relay(
            **{} if self.relay else {"state": "unavailable", "resets": None, "working_versions": ()}
        ).edit
        world.edit = lambda status: of_relays(of_sessions(status))

    def forecast(self):
        return forecast(self.world().snapshot())

    def after(self, step):
        """Return the cluster after its operator has made a step."""
        if step.id == "apiServers":
            return replace(self, servers=(*self.servers, "a new node", "another"))
        if step.id == "reporter":
            return replace(self, reporter=True)
        if step.id == "holdTime":
            return replace(self, hold_time="9s")
        apps = dict(self.apps)
        key = step.workload.partition(" ")[2]
        if step.id == "optIn":
            apps[key] = replace(apps[key], labels=apps[key].labels | {"vipring.io/mark-unready": "true"})
        if step.nodes:
            apps[key] = replace(apps[key], nodes=step.nodes)
        if step.service:
            apps[step.service] = replace(apps[step.service], local=True)
        return replace(self, apps=apps)
