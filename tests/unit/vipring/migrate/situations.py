"""Clusters before, during and after a migration, and the plans for them."""

from functools import cache

from tests.edits import edited
from tests.unit.vipring.migrate.installations import Installation, thing
from tests.unit.vipring.migrate.paper import SHIPPED, Paper
from vipring.kube.objects import Ref, stored
from vipring.migrate import planner
from vipring.migrate.hook import Chart, prepare
from vipring.migrate.rendered import Rendered
from vipring.migrate.steps import Put
from vipring.migrate.workloads import Workload, convert_and_note

NATIVE = Installation(16, False, "native", "lb")
FRR = Installation(14, True, "frr", "lb")
FRR_K8S = Installation(15, True, "frr-k8s", "lb")
IMAGE = "mirror/vipring:1"

# Paths for `changed`
DAEMON_SET = "DaemonSet speaker"
DEPLOYMENT = "Deployment controller"
SPEAKER = f"{DAEMON_SET} spec template spec containers 0"
CONTROLLER = f"{DEPLOYMENT} spec template spec containers 0"
PEER = "BGPPeer router spec"

N1_IS_DOWN = {"Node n1 status conditions": [{"type": "Ready", "status": "Unknown"}]}
A_NODE_LACKS_ITS_SPEAKER = {
    f"{DAEMON_SET} status": {"desiredNumberScheduled": 4, "currentNumberScheduled": 3}
}


def changed(objects, *changes):
    """Return the objects after edits (tests/edits.py), whose paths begin with a kind and a name.

    The name lacks the prefix of the Helm release. A Pod is named by its workload and its node, as in speaker-n1.
    """
    by_kind = {}
    for ref, tree in objects.items():
        name = ref.name.removeprefix("metallb-")
        if ref.kind == "Pod":
            name = f"{name.rpartition('-')[0]}-{tree['spec']['nodeName']}"
        by_name = by_kind.setdefault(ref.kind, {})
        by_name[name] = tree
    return stored(tree for trees in edited(by_kind, *changes).values() for tree in trees.values())


def added(kind, name, meta=(), **fields):
    """Return the edit that adds an object to the speakers' namespace."""
    return {f"{kind} {name}": thing(kind, "lb", name, meta, **fields)}


@cache
def installed(metallb):
    return Paper(metallb).objects


@cache
def migrated(metallb, until="", *, keep_helm=False):
    """Return the objects after a migration, or after its steps up to the one whose title contains `until`."""
    paper = Paper(metallb)
    for step in forward(paper.objects, keep_helm=keep_helm).steps:
        paper.take(step.actions)
        if until and until in step.title:
            break
    return paper.objects


@cache
def upgraded(metallb):
    """Return the objects after `vipring migrate --keep-helm` and the upgrade to vipring's chart."""
    paper = Paper(metallb)
    paper.objects = dict(migrated(metallb, keep_helm=True))
    paper.take([Put(workload.tree, new=False) for workload in chart(metallb).workloads.values()])
    return paper.objects


@cache
def chart(metallb):
    """Return vipring's chart, rendered with the values that suit this installation."""
    paper = Paper(metallb)
    trees = {}
    for old in (paper.speaker, paper.controller):
        shipped = Workload(SHIPPED[Ref(old.ref.kind, "metallb-system", old.part)])
        new = convert_and_note(old, shipped, IMAGE, [])
        trees[old.part] = edited(new.tree, {"metadata labels": {"helm.sh/chart": "vipring-1"}})
    return Chart("lb", "metallb", True, trees["speaker"], {"controller": trees["controller"]})


@cache
def manifest(metallb):
    """Return what `helm get manifest` prints for this installation."""
    trees = metallb.crds() + metallb.objects()
    return Rendered("old.yaml", stored(tree for tree in trees if "sh.helm" not in tree["metadata"]["name"]))


def forward(objects, **options):
    return planner.forward(objects, "lb", SHIPPED, IMAGE, **options)


def back(objects, **options):
    return planner.back(objects, "lb", SHIPPED, **options)


def hook(objects, rendered_chart, **options):
    return prepare(objects, rendered_chart, "key", **options)
