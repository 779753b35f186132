"""A generated cluster whose objects go through the topology's own reduction, without an API server."""

from msgspec import convert, json
from msgspec.structs import replace

from cluster.config.resources.kinds import CONFIGURING, Resource
from reporter import wire
from tests.applications import HOME, Applications, current, meta
from tests.clusters import Cluster
from vipring.forecast.document import forecast
from vipring.health.collecting.objects import pod_facts, service_facts
from vipring.health.collecting.topology.listed import Listed
from vipring.health.collecting.topology.summary import topology_of
from vipring.health.snapshot import Snapshot, Speaker
from vipring.health.topology import TRAEFIK_KINDS
from vipring.kube.apitypes import (
    Autoscaler,
    DetailedService,
    Gateway,
    HttpRoute,
    Ingress,
    PlacedPod,
    PodSlice,
    TraefikObject,
    Workload,
)
from vipring.kube.pods import RunningPod
from vipring.kube.scheduling import PlacedNode

ALL = ("n1", "n2", "n3")
ROUTED = "team-0/web-0"
FRONT = "team-1/web-1"
DIRECT = "team-2/web-2"
SHOP = "shop/shop"
SITE = "shop.test"
TRAEFIK = {"app.kubernetes.io/name": "traefik"}
LOCAL = {"externalTrafficPolicy": "Local"}
STICKY = {"sessionAffinity": "ClientIP"}
CLAIM = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}


class World(Applications):
    """ROUTED goes by BGP, FRONT is Traefik, and SITE leads through it to SHOP. Each has a Pod on every node."""

    def __init__(self, nodes=3, *, reporters=("n1", "n2"), servers=ALL, metallb=False, flags=(), dead=()):
        super().__init__(Cluster(nodes, 3, routed=3, reporters=reporters, dead=dead), servers)
        self.metallb = metallb
        self.unread = {}
        self.kube_proxy = None
        self.cilium = None
        self.edit = lambda status: status
        self.sees_autoscalers = True
        self.addresses = {row.services[0]: row.address for row in self.cluster.rows}
        program = {"image": "metallb/speaker:v0.16.2"} if metallb else {"args": ["speaker", *flags]}
        self.speaker = {"name": "speaker", "env": [{"name": "METALLB_ML_BIND_ADDR"}], **program}
        for key in (ROUTED, DIRECT, SHOP):
            self.run(key)
        self.run(FRONT, labels=TRAEFIK).add_ingress(SITE, SHOP, self.addresses[FRONT])

    def run(self, key, *nodes, **more):
        self.add(key, *nodes or self.cluster.nodes, address=self.addresses.get(key, ""), **more)
        return self

    def set_sessions(self, **fields):
        self.edit = lambda status: replace(
            status, peers=tuple(replace(each, **fields) for each in status.peers)
        )
        return self

    def set_relay(self, **fields):
        self.edit = lambda status: replace(status, relay=replace(status.relay, **fields))
        return self

    def _read(self, resource, *models):
        trees = () if resource in map(str.lower, self.unread) else self.lists[resource].values()
        found = [tuple(convert(tree, model) for model in models) for tree in trees]
        return found if models[1:] else [each for (each,) in found]

    def _listed(self):
        pods = [
            {
                "metadata": meta(f"{HOME}/speaker-{name}"),
                "spec": {"nodeName": name, "containers": [self.speaker]},
                "status": self.lists["nodes"][name]["status"],
            }
            for name in self.cluster.nodes
        ]
        return Listed(
            speakers=convert(pods, list[RunningPod]),
            nodes=self._read("nodes", PlacedNode),
            pods=self._read("pods", PlacedPod, wire.Pod),
            services=self._read("services", DetailedService, wire.Service),
            slices=self._read("endpointslices", PodSlice, wire.Slice),
            deployments=self._read("deployments", Workload),
            daemon_sets=self._read("daemonsets", Workload),
            autoscalers=self._read("horizontalpodautoscalers", Autoscaler) if self.sees_autoscalers else None,
            traefik={kind: self._read(kind.lower(), TraefikObject) for kind in TRAEFIK_KINDS},
            ingresses=self._read("ingresses", Ingress),
            routes=self._read("httproutes", HttpRoute),
            gateways=self._read("gateways", Gateway),
            resources=[(kind, each) for kind in CONFIGURING for each in self._read(kind.plural, Resource)],
            kube_proxy=self.kube_proxy,
            cilium=self.cilium,
            version=self.version,
            unread=self.unread,
        )

    def snapshot(self):
        listed = self._listed()
        made = self.cluster.snapshot()
        services = convert(list(self.lists["services"].values()), list[DetailedService])
        made = replace(
            made,
            speakers=tuple(
                replace(each, status=each.status and self.edit(current(each.status)))
                for each in made.speakers
            ),
            services=tuple(service_facts(each) for each in services if each.spec.type == "LoadBalancer"),
            topology=topology_of(listed),
            config_namespace=HOME,
        )
        if self.metallb:
            speakers = (
                Speaker(node=pod.spec.node_name, pod=pod_facts(pod, speaker=True)) for pod in listed.speakers
            )
            made = replace(made, speakers=tuple(speakers), table=None, reporters=())
        return json.decode(json.encode(made), type=Snapshot)

    def row(self, name, node=None):
        (row,) = (each for each in forecast(self.snapshot(), node).rows if each.name == name)
        return row

    def told(self, name, node=None):
        today = self.row(name, node).today
        return f"{today.outage} {today.cause}"

    def step(self, name, *flags):
        number = self.row(name).step
        return number and forecast(self.snapshot(), flags=flags).steps[number - 1]
