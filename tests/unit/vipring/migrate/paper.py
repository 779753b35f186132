"""A cluster on paper: actions change its objects, and its DaemonSets and Deployments make Pods at once."""

from copy import deepcopy

from chaos.lab.apiserver.patch import merge_patch
from tests.unit.vipring.migrate.installations import thing
from vipring.kube.objects import labelled, of_kind, ref_of, stored
from vipring.migrate import planner
from vipring.migrate.command import shipped
from vipring.migrate.steps import Delete, End, Patch, Put
from vipring.migrate.workloads import Workload, node_of

NODES = ("n1", "n2", "n3")
SHIPPED = shipped()
READY = {"conditions": [{"type": "Ready", "status": "True"}]}


class Paper:
    def __init__(self, installation):
        self.installation = installation
        self.objects = stored(
            [*installation.crds(), *installation.objects(), *installation.configuration(NODES)]
        )
        self.objects |= stored(thing("Node", "", node, status=READY) for node in NODES)
        self._numbers = iter(range(1_000_000))  # itertools.count cannot be copied since Python 3.14
        self._make_pods()

    @property
    def speaker(self):
        return Workload(self.objects[self.installation.ref("DaemonSet", "speaker")])

    @property
    def controller(self):
        return Workload(self.objects[self.installation.ref("Deployment", "controller")])

    def add(self, kind, name, **fields):
        self.objects |= stored([thing(kind, self.installation.namespace, name, **fields)])

    def forward(self, image=None):
        return planner.forward(self.objects, self.installation.namespace, SHIPPED, image)

    def back(self):
        return planner.back(self.objects, self.installation.namespace, SHIPPED)

    def lasting(self):
        """All objects that no program makes again by itself, and which images run."""
        objects = {
            ref: tree for ref, tree in self.objects.items() if ref.kind not in ("Pod", "FRRConfiguration")
        }
        return objects, self.images()

    def images(self):
        return sorted(pod["spec"]["containers"][0]["image"] for pod in of_kind(self.objects, "Pod").values())

    def take(self, actions):
        for action in actions:
            match action:
                case Put(tree, new):
                    assert new == (ref_of(tree) not in self.objects)
                    if tree["kind"] == "Deployment":
                        self._end_pods(tree)
                    self.objects[ref_of(tree)] = tree
                case Patch(ref, body):
                    self.objects[ref] = merge_patch(self.objects[ref], body)
                case End(pods):
                    labels = dict(pair.split("=") for pair in pods.labels.split(","))
                    for ref, pod in of_kind(self.objects, "Pod").items():
                        if labelled(pod, labels) and node_of(pod) == pods.node:
                            del self.objects[ref]
                case Delete(ref) if ref.kind == "Pod":
                    # It may have gone with its Deployment.
                    self.objects.pop(ref, None)
                case Delete(ref, orphan):
                    tree = self.objects.pop(ref)
                    if ref.kind in ("DaemonSet", "Deployment") and not orphan:
                        self._end_pods(tree)
            self._make_pods()
        return self

    def _end_pods(self, tree):
        for ref in Workload(tree).pods(self.objects):
            del self.objects[ref]

    def _make_pods(self):
        for ref, tree in of_kind(self.objects, "DaemonSet", "Deployment").items():
            if tree["spec"].get("replicas") == 0:
                self._end_pods(tree)
                continue
            taken = {pod["spec"]["nodeName"] for pod in Workload(tree).pods(self.objects).values()}
            for node in sorted(set(NODES if ref.kind == "DaemonSet" else NODES[:1]) - taken):
                template = deepcopy(tree["spec"]["template"])
                spec = template["spec"] | {"nodeName": node}
                self.add(
                    "Pod",
                    f"{ref.name}-{next(self._numbers)}",
                    meta=template["metadata"],
                    spec=spec,
                    status=READY,
                )
