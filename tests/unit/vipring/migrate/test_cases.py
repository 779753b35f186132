"""Whole plans for installations that differ in one respect, compared with recorded/cases.txt."""

import json
import re
from functools import cache
from pathlib import Path

import pytest

from speaker.decide.views import EXCLUDE_LABEL
from tests.edits import GONE, edited, plus
from tests.recorded import record, record_change
from tests.unit.vipring.migrate.installations import Installation, thing
from tests.unit.vipring.migrate.paper import SHIPPED, Paper
from vipring.kube.objects import CRD, REVISION, WEBHOOKS, Ref, ref_of, stored
from vipring.migrate import planner
from vipring.migrate.announcements import SESSION, Baseline, Item
from vipring.migrate.errors import MigrateError
from vipring.migrate.hook import Chart, prepare
from vipring.migrate.metallb import SAVED, unpacked
from vipring.migrate.rendered import Rendered
from vipring.migrate.script import Script
from vipring.migrate.steps import (
    Clear,
    Create,
    Delete,
    End,
    Established,
    Gone,
    HandOver,
    Observed,
    Patch,
    Pods,
    Put,
    Ready,
    rights,
)
from vipring.migrate.workloads import Workload, converted

NATIVE = Installation(16, False, "native", "lb")
FRR = Installation(14, True, "frr", "lb")
FRR_K8S = Installation(15, True, "frr-k8s", "lb")
DAEMONS, DEPLOYMENT = "DaemonSet speaker", "Deployment controller"
IMAGE = "mirror/vipring:1"


def nested(objects):
    """The objects by kind and short name. Pods are named by their workload and node, as in speaker-n1."""
    found = {}
    for ref, tree in objects.items():
        name = ref.name.removeprefix("metallb-")
        if ref.kind == "Pod":
            name = f"{name.rpartition('-')[0]}-{tree['spec']['nodeName']}"
            tree = edited(tree, {"metadata name": name})  # noqa: PLW2901
        found.setdefault(ref.kind, {})[name] = tree
    return found


def flat(objects):
    return stored(tree for kind in objects.values() for tree in kind.values() if "kind" in tree)


def forward(objects, **options):
    return planner.forward(objects, "lb", SHIPPED, IMAGE, **options)


def after(start, last_step="", **options):
    """The objects after a migration, or after its steps up to the one with these words."""
    paper = Paper(start)
    for step in forward(paper.objects, **options).steps:
        paper.take(step.actions)
        if last_step and last_step in step.title:
            break
    return paper.objects


def shipped(kind, part):
    return Workload(SHIPPED[Ref(kind, "metallb-system", part)])


@cache
def chart(start):
    paper = Paper(start)
    new = (
        converted(old, shipped(old.ref.kind, old.part), IMAGE, [])
        for old in (paper.speaker, paper.controller)
    )
    speaker, controller = (
        edited(each.tree, {"metadata labels": {"helm.sh/chart": "vipring-1"}}) for each in new
    )
    return Chart("lb", "metallb", True, speaker, {"controller": controller})


@cache
def manifest(start):
    return Rendered(
        "old.yaml",
        stored(each for each in start.crds() + start.objects() if "sh.helm" not in each["metadata"]["name"]),
    )


def back(objects, to=None, **options):
    return planner.back(objects, "lb", SHIPPED, to=to and manifest(to), **options)


def hook(start):
    return lambda objects, values=(), **options: prepare(
        objects, edited(chart(start), dict(values)), "key", **options
    )


def upgraded():
    paper = Paper(FRR)
    paper.objects = dict(after(FRR, keep_helm=True))
    paper.take([Put(each.tree, new=False) for each in chart(FRR).workloads.values()])
    return paper.objects


def half_back():
    """A rollback to a release with frr-k8s that has ended after its first speaker."""
    paper = Paper(FRR)
    paper.objects = upgraded()
    for step in back(paper.objects, FRR_K8S).steps:
        paper.take(step.actions)
        if "speaker on n1" in step.title:
            break
    return paper.objects


SITUATIONS = {
    "native": (lambda: Paper(NATIVE).objects, forward),
    "old": (lambda: Paper(Installation(13, False, "frr", "lb")).objects, forward),
    "frr": (lambda: Paper(FRR).objects, forward),
    "frr-k8s": (lambda: Paper(FRR_K8S).objects, forward),
    "keep": (lambda: Paper(FRR_K8S).objects, lambda objects, **options: forward(objects, keep_helm=True, **options)),
    "controller-done": (lambda: after(FRR, "Replace the controller"), lambda objects: planner.forward(objects, "lb", SHIPPED)),
    "resume": (lambda: after(FRR_K8S, "speaker on n1"), forward),
    "done": (lambda: after(NATIVE), forward),
    "keep-later": (lambda: after(FRR), lambda objects: forward(objects, keep_helm=True)),
    "keep-again": (upgraded, lambda objects: forward(objects, keep_helm=True)),
    "back": (lambda: after(FRR_K8S), back),
    "back-early": (lambda: after(FRR, "no Pod is replaced"), back),
    "back-to": (upgraded, lambda objects, to=FRR: back(objects, to)),
    "back-again": (half_back, lambda objects, to=FRR_K8S: back(objects, to)),
    "back-other": (half_back, lambda objects: back(objects, FRR)),
    "hook": (lambda: Paper(FRR).objects, hook(FRR)),
    "hook-frr-k8s": (lambda: Paper(FRR_K8S).objects, hook(FRR_K8S)),
    "hook-kept": (lambda: after(FRR, keep_helm=True), hook(FRR)),
    "hook-again": (upgraded, hook(FRR)),
}  # a table  # fmt: skip

POD = f"{DAEMONS} spec template spec"
CONTROLLER_POD = f"{DEPLOYMENT} spec template spec"
SPEAKER = f"{POD} containers 0"
CONTROLLER = f"{CONTROLLER_POD} containers 0"
CHART_SPEAKER = "daemon_set spec template spec containers 0"
PEER = "BGPPeer router spec"
DOWN = {"Node n1 status": {}}
LACKING = {f"{DAEMONS} status": {"desiredNumberScheduled": 4, "currentNumberScheduled": 3}}
BY_HAND = {f"{DAEMONS} spec updateStrategy type": "OnDelete"}
UNREADY = {"Pod speaker-n2 status": {}}
ARGO = {f"{DAEMONS} metadata annotations argocd.argoproj.io/tracking-id": "app:apps/DaemonSet:lb/speaker"}
NO_RING = {f"{SPEAKER} env name=METALLB_ML_BIND_ADDR": GONE}
DUAL = {"IPAddressPool pool spec addresses": plus("2001:2::/120")}
TAINTED = {
    "Node n2 spec taints": [
        {"key": "a", "value": "b", "effect": "NoSchedule"},
        {"key": "c", "effect": "PreferNoSchedule"},
    ]
}
OF_RELEASE = {"annotations": {"meta.helm.sh/release-name": "metallb"}}
APPLIED = [
    {"manager": "k", "operation": "Apply", "subresource": "status"},
    {"manager": "vipring", "operation": "Update"},
    {"manager": "helm", "operation": "Apply"},
]


def added(kind, name, namespace="lb", meta=(), **fields):
    return {f"{kind} {name}": thing(kind, namespace, name, meta, **fields)}


def flags(*words, of=SPEAKER):
    return {f"{of} args": plus(*words)}


def own_frr(**router):
    spec = {"bgp": {"routers": [router]}, "nodeSelector": {"matchLabels": {"rack": "none"}}}
    return added("FRRConfiguration", "mine", spec=spec) | {"Node n1 metadata labels": {"rack": "none"}}


def neighbour(**more):
    return [{"address": "198.19.0.1", **more}]


CASES = {
    "no speakers": ("native", {"DaemonSet": {}}),
    "two sets of speakers": ("native hook", {"DaemonSet": lambda old: old | {"b": edited(old["speaker"], {"metadata": {"name": "b", "namespace": "lb"}})}}),
    "speakers of another release": ("hook", {f"{DAEMONS} metadata name": "other-speaker"}),
    "speakers of another class": ("hook", {f"{DAEMONS} metadata name": "other-speaker"} | flags("--lb-class=b")),
    "node name as a flag": ("native", {f"{SPEAKER} env name=METALLB_NODE_NAME": GONE} | flags("--node-name=n")),
    "no controller": ("native hook", {DEPLOYMENT: GONE}),
    "other container in the controller": ("native", {f"{CONTROLLER} name": "other"}),
    "no controller Pod": ("hook back-to", {"Pod controller-n1": GONE}),
    "unready controller": ("resume", {"Pod controller-n1 status": {}}),
    "controller with Recreate": ("done", {f"{DEPLOYMENT} spec strategy": {"type": "Recreate"}}),
    "controller without a Lease": ("native", flags("--require-lease=false", of=CONTROLLER)),
    "class": ("keep back", flags("--lb-class=b") | flags("--lb-class=b", of=CONTROLLER) | added("Lease", "vipring-controller")),
    "no saved MetalLB": ("done back resume controller-done", {f"Secret {SAVED}": GONE}),
    "no manifest": ("back-to", {}, {"to": None}),
    "manifest beside a saved MetalLB": ("back", {}, {"to": FRR}),
    "manifest of native mode": ("back-to", added("BFDProfile", "fast"), {"to": Installation(15, True, "native", "lb")}),
    "manifest with other names": ("back-to", added("BFDProfile", "fast"), {"to": Installation(15, False, "frr", "lb")}),
    "manifest with another frr-k8s": ("back-again", {}, {"to": Installation(16, True, "frr-k8s", "lb")}),
    "other selector": ("hook back-to", {f"{DAEMONS} spec selector matchLabels": {"app.kubernetes.io/component": "speaker"}}),
    "other MetalLB than the saved one": ("controller-done", {f"{SPEAKER} image": "metallb/speaker:v0.14.9"}),
    "operator": ("native hook", {f"{DAEMONS} metadata ownerReferences": [{"kind": "MetalLB", "name": each} for each in "ab"]}),
    "version 0.12": ("native", {f"{SPEAKER} image": "metallb/speaker:v0.12.1"}),
    "no version": ("frr", {f"{SPEAKER} image": "metallb/speaker:main"} | DUAL | added("ServiceL2Status", "a")),
    "status objects": ("native frr", added("ServiceL2Status", "a")),
    "old kinds": ("frr", added("AddressPool", "a") | added("AddressPool", "b") | added("ConfigMap", "bgpextras", data={"extras": "x"})),
    "label of an earlier move": ("native", {f"{each} spec template metadata labels {REVISION}": "old" for each in (DAEMONS, DEPLOYMENT)}),
    "taken name": ("native", added("ClusterRole", "lb:speaker", "", rules=[]) | added("Role", "vipring-speaker", rules=[])),
    "binding for others": ("native", {"RoleBinding pod-lister subjects": [{"name": "speaker", "namespace": "other"}], "RoleBinding controller subjects": plus({"name": "other"})}),
    "bindings without accounts": ("keep", {"RoleBinding pod-lister subjects": None, "ClusterRoleBinding metallb:speaker subjects": plus({"name": "metallb-controller"})}),
    "node down": ("native keep resume back hook", DOWN | {"Pod controller-n1 spec terminationGracePeriodSeconds": 30}),
    "node gone": ("native", {"Node n1": GONE}),
    "unready speaker": ("native resume done back-early", UNREADY),
    "unready new speaker": ("resume", {"Pod speaker-n1 status": {}}),
    "ending speaker": ("native", {"Pod speaker-n3 metadata deletionTimestamp": "now"}),
    "pending speakers": ("native", {"Pod speaker-n2 spec nodeName": GONE, "Pod speaker-n3 spec nodeName": GONE, "Pod speaker-n3 spec affinity nodeAffinity requiredDuringSchedulingIgnoredDuringExecution nodeSelectorTerms": [{"matchFields": [{"values": ["n3"]}]}]}),
    "node without a speaker": ("native keep resume done back back-early hook", LACKING),
    "skipped nodes": ("native done back", LACKING, {"skipped": ["n2", "n4"]}),
    "troubled node": ("native", {}, {"troubled": ["n3"]}),
    "OnDelete": ("native done", BY_HAND),
    "unready frr-k8s": ("back-again", {"Pod frr-k8s-n1 status": {}, "Pod frr-k8s-statuscleaner-n1 status": {}}),
    "changed frr-k8s": ("back-again", {"Service frr-k8s-webhook-service spec ports": [], "ConfigMap excludel2 data more": "x"}),
    "taints": ("native hook", TAINTED),
    "taints of a skipped node": ("hook", TAINTED, {"skipped": ["n2"]}),
    "other architecture": ("native resume hook hook-kept", {"Node n2 metadata labels kubernetes.io/arch": "s390x"}),
    "excluded node": ("keep hook", {f"Node n2 metadata labels {EXCLUDE_LABEL}": ""} | flags("--ignore-exclude-lb")),
    "reporter": ("back", added("Pod", "reporter", meta={"labels": {"component": "reporter"}}, spec={})),
    "Argo CD": ("native keep", ARGO | {f"{POD} imagePullSecrets": [{"name": "pull"}]} | added("Secret", "pull")),
    "Flux": ("frr", {f"{DEPLOYMENT} metadata managedFields": [{"manager": "other"}, {"manager": "helm-controller"}]}),
    "no records of Helm": ("frr keep controller-done", {"Secret sh.helm.release.v1.metallb.v1": GONE}),
    "no chart": ("native", {}, {"keep_helm": True}),
    "applied by Helm": ("keep back-to hook", {f"{each} * metadata managedFields": APPLIED for each in ("DaemonSet", "Deployment")}),
    "owned secret": ("frr hook", {"Secret * metadata ownerReferences": [{"kind": "Deployment", "name": "metallb-controller"}]}),
    "changed resources": ("back", {"BGPPeer router metadata generation": 1}),
    "no peers": ("keep back hook-frr-k8s", {"BGPPeer": {}}),
    "no session states": ("back", {f"{CRD} bgpsessionstates.frrk8s.metallb.io": GONE}),
    "monitored frr-k8s": ("keep", added("Service", "metallb-frr-k8s-monitor-service", meta=OF_RELEASE, spec={})),
    "frr-k8s of another release": ("frr-k8s", {"DaemonSet frr-k8s metadata annotations": {}, f"{PEER} bfdProfile": "fast"}),
    "frr-k8s in another namespace": ("frr-k8s", flags("--frrk8s-namespace=other")),
    "kept frr-k8s": ("hook-frr-k8s", {"DaemonSet frr-k8s metadata annotations helm.sh/resource-policy": "keep"}),
    "own session of frr-k8s": ("frr-k8s keep resume hook-frr-k8s back-other", own_frr(neighbors=neighbour())),
    "own session in a VRF": ("frr-k8s", own_frr(vrf="red", neighbors=neighbour())),
    "both sessions in a VRF": ("frr-k8s", own_frr(vrf="red", neighbors=neighbour(sourceaddress="198.19.0.2")) | {f"{PEER} vrf": "red"}),
    "own session from another source": ("frr-k8s", own_frr(neighbors=neighbour(sourceaddress="198.19.0.2")) | {f"{PEER} sourceAddress": "198.19.0.3"}),
    "own session with an invalid selector": ("frr-k8s", own_frr(neighbors=neighbour()) | {f"{PEER} nodeSelectors": [{"matchLabels": 1}]}),
    "both families": ("native frr frr-k8s controller-done hook", DUAL),
    "both families, but disableMP": ("frr", DUAL | {f"{PEER} disableMP": True, f"{PEER} holdTime": "9s", f"{PEER} enableGracefulRestart": False}),
    "password with a space": ("native frr hook", {f"{PEER} password": "a "}),
    "iBGP": ("hook", {f"{PEER} peerASN": 64500} | added("BGPAdvertisement", "a"), {"values": {f"{CHART_SPEAKER} args": plus("--default-local-pref=7")}}),
    "no ring": ("keep hook", NO_RING),
    "ring by flags": ("keep", NO_RING | flags("--ml-bindaddr=0.0.0.0", "--ml-bindport=7000")),
    "ring without labels": ("native", {f"{SPEAKER} env name=METALLB_ML_LABELS": GONE}),
    "ring without a secret": ("native", {f"{SPEAKER} env name=METALLB_ML_SECRET_KEY_PATH": GONE}),
    "secret under another key": ("old", {f"{SPEAKER} env name=METALLB_ML_SECRET_KEY valueFrom secretKeyRef key": "other"}),
    "no secret yet": ("hook hook-again", {"Secret memberlist": GONE}),
    "flags": ("native frr", flags("--host=localhost", "--novel", "--tls-min-version=VersionTLS13", "--ignore-exclude-lb=always")),
    "other host and port": ("frr", flags("--host=::", "--port=8000") | {f"{DAEMONS} spec template metadata annotations": {"prometheus.io/scrape": "true", "prometheus.io/scheme": "https"}}),
    "HTTPS on another port": ("native", flags("--port=8000") | {f"{SPEAKER} ports 0 containerPort": 8000}),
    "no metrics": ("native done", flags("--port=0") | {f"{DAEMONS} spec template metadata annotations": {"prometheus.io/scrape": "true"}}),
    "customised Pods": ("native", {
        f"{DAEMONS} metadata annotations kubectl.kubernetes.io/last-applied-configuration": "{}", f"{DAEMONS} spec template metadata labels app": "mine",
        f"{SPEAKER} command": ["/speaker"], f"{POD} terminationGracePeriodSeconds": 600, f"{POD} priorityClassName": "mine", f"{POD} shareProcessNamespace": True,
        f"{POD} initContainers": [{"name": "mine", "volumeMounts": [{"name": "mine"}]}], f"{POD} volumes": plus({"name": "mine"}),
    }),
    "small limits": ("native", {f"{each} resources": {"limits": {"cpu": "1", "memory": "10Mi"}} for each in (SPEAKER, CONTROLLER)}),
    "large limits": ("native", {f"{each} resources": {"limits": {"memory": "9Gi"}} for each in (SPEAKER, CONTROLLER)}),
    "privileged": ("native", {f"{SPEAKER} securityContext": {"privileged": True}}),
    "no security context": ("native", {f"{SPEAKER} securityContext": GONE} | {f"{SPEAKER} env": plus({"name": "VIPRING_RELAY", "value": "off"})}),
    "chart without speakers": ("hook hook-frr-k8s hook-again", {}, {"values": {"daemon_set": {}}}),
    "chart without a controller": ("hook", {}, {"values": {"deployments": {}, "daemon_set metadata annotations vipring.io/ignored-values": "a.b"}}),
    "chart without CRDs": ("hook", {f"{CRD} * metadata annotations": OF_RELEASE["annotations"]}, {"values": {"crds": False}}),
    "chart with more replicas": ("hook-again", {}, {"values": {"deployments controller spec replicas": 7}}),
    **{f"chart with {each} unavailable": ("hook", DOWN | LACKING, {"values": {"daemon_set spec updateStrategy rollingUpdate maxUnavailable": each}}) for each in (0, 2, "50%", "51%")},
    "chart with OnDelete": ("hook hook-again", DOWN, {"values": {"daemon_set spec updateStrategy type": "OnDelete", f"{CHART_SPEAKER} image": "newer"}}),
    "upgrade after a migration": ("hook hook-again", added("Secret", SAVED)),
    "other converter": ("hook", {f"{CRD} bgppeers.metallb.io spec conversion webhook clientConfig service namespace": "other"}),
    "stopped controller": ("hook", {f"{DEPLOYMENT} spec replicas": 0, f"{DEPLOYMENT} spec strategy": {"type": "Recreate"}, f"{DEPLOYMENT} metadata managedFields": APPLIED}),
    "other port of MetalLB": ("frr", flags("--port=9120")),
    "OnDelete with a broken speaker": ("done", BY_HAND | UNREADY),
    "OnDelete with a troubled node": ("done back", BY_HAND, {"troubled": ["n2"]}),
    "replaced by hand": ("frr-k8s", {f"{SPEAKER} args": ["speaker"]}),
    "vipring without a chart": ("keep-later", {f"Secret {SAVED}": GONE, f"{DAEMONS} metadata annotations": {}}),
    "password after the migration": ("controller-done resume keep-later", {f"{PEER} password": "a "}),
    "protected objects": ("back", {"ConfigMap excludel2 metadata annotations": {"vipring.io/annotations-before-migration": "{}"}}),
    "two other architectures": ("native", {"Node n2 metadata labels kubernetes.io/arch": "s390x", "Node n3 metadata labels kubernetes.io/arch": "ppc64le"}),
    "two sessions of frr-k8s": ("frr-k8s keep", own_frr(neighbors=neighbour()) | added("FRRConfiguration", "more", spec={"bgp": {"routers": [{}, {"neighbors": neighbour()}]}}) | {f"{PEER} sourceAddress": "198.19.0.3", f"{PEER} nodeSelectors": plus({"matchLabels": {"rack": "b"}})}),
    "own session on other nodes": ("frr-k8s", own_frr(neighbors=neighbour()) | {f"{PEER} nodeSelectors": [{"matchLabels": {"rack": "b"}}]}),
    "BFD with FRR": ("frr frr-k8s", {f"{PEER} bfdProfile": "fast", f"{PEER} dualStackAddressFamily": True} | DUAL),
    "no saved MetalLB and no chart": ("back back-early", {f"Secret {SAVED}": GONE, f"{DAEMONS} metadata annotations": {}}),
    "no saved MetalLB before the speakers": ("back-early", {f"Secret {SAVED}": GONE, f"{SPEAKER} args": []}),
    "a node without a speaker is down": ("keep hook", {"Pod speaker-n1": GONE} | DOWN),
    "an unready speaker on a dead node": ("resume", {"Pod speaker-n1 status": {}} | DOWN),
    "only a CPU limit": ("native", {f"{SPEAKER} resources": {"limits": {"cpu": "1"}}}),
    "frr-k8s that is no longer the release's": ("hook-frr-k8s", {"DaemonSet frr-k8s metadata annotations": {}}),
    "images that differ after the migration": ("controller-done", {f"{SPEAKER} args": ["speaker"], f"{SPEAKER} image": "own/vipring:2"}),
    "no image for an untouched controller": ("controller-done", {f"{CONTROLLER} args": [], f"{CONTROLLER} image": "metallb/controller:v0.14.2"}),
    "webhooks gone": ("hook", {WEBHOOKS: {}, f"{CRD} bgppeers.metallb.io": GONE}),
    "Pod of the hook": ("hook", added("Pod", "hook", meta={"labels": {"app.kubernetes.io/component": "hook"}}, spec={})),
}  # a table  # fmt: skip


def leaves(value, path=""):
    """Each value with its path. An item of a list is known by its name, so that the order does not matter."""
    if isinstance(value, dict):
        return {leaf for key, each in value.items() for leaf in leaves(each, f"{path}.{key}")}
    if isinstance(value, list):
        names = (each.get("name", "") if isinstance(each, dict) else "" for each in value)
        return {
            leaf for name, each in zip(names, value, strict=True) for leaf in leaves(each, f"{path}[{name}]")
        }
    return {f"{path.removeprefix('.spec.template').replace('.spec.containers', '')}={value}"}


@cache
def shipped_leaves(kind, part):
    return leaves(shipped(kind, part).tree)


def conversion(new, old):
    """What the new workload has of neither the old nor the shipped one, and what it leaves out of each."""
    has = leaves(new.tree)
    had = leaves(old)
    model = shipped_leaves(new.ref.kind, new.part)
    for verb, found in (("gets", has - had - model), ("drops", had - has), ("lacks", model - has)):
        yield from (f"  {new.part} {verb} {each}" for each in sorted(found))


def told(action):
    match action:
        case Put(tree, new):
            strategy = tree.get("spec", {}).get("updateStrategy") or tree.get("spec", {}).get("strategy", {})
            marks = sorted(
                each.rpartition("/")[2]
                for each in tree["metadata"].get("annotations") or ()
                if "kubebuilder" not in each
            )
            return " ".join(
                ["create" if new else "put", str(ref_of(tree)), strategy.get("type", ""), *marks]
            ).strip()
        case Create(tree):
            return f"create {ref_of(tree)}"
        case End(pods) | Gone(pods) | Ready(pods):
            labels = pods.labels.replace("app.kubernetes.io/", "").replace(
                "name=metallb,instance=metallb,", ""
            )
            more = f" {action.ring} {action.port}" if isinstance(action, Ready) else ""
            return f"{type(action).__name__} {labels} {pods.node}{more}"
    return " ".join([type(action).__name__, *(str(getattr(action, name)) for name in action.__slots__)])


def described(situation, objects, **options):
    try:
        move = SITUATIONS[situation][1](flat(objects), **options)
    except MigrateError as error:
        return [str(error)]
    lines = [
        move.found,
        *(f"refusal: {each}" for each in move.refusals),
        *(f"note: {each}" for each in move.notes),
    ]
    lines += [f"values {move.helm_values}, reporter {move.has_reporter}", f"{move.speakers}", f"{move.terms}"]
    lines += [f"ending {sorted(each.name for each in move.ending)}"]
    lines += [
        f"{each.replicas} {each.part}, {each.unavailable} first of {[len(one) for one in each.old]}"
        for each in move.rollouts
    ]
    for step in move.steps:
        lines.append(f"{step.title}: {'; '.join(map(told, step.actions))}")
        for tree in (each.tree for each in step.actions if isinstance(each, Put)):
            if tree["metadata"]["name"] == SAVED:
                saved = unpacked(tree)
                parts = (saved.rbac, saved.crds, saved.webhooks, saved.leftovers, saved.frr_daemons)
                lines += [f"  saves {[each['metadata']['name'] for each in part]}" for part in parts]
            elif "resourceNames" in str(tree.get("rules")) and "controller" in str(tree["rules"]):
                leases = (each for each in tree["rules"] if "leases" in each["resources"])
                lines += [f"  names {each['resourceNames']}" for each in leases if "resourceNames" in each]
            elif tree["kind"] in ("DaemonSet", "Deployment") and Workload(tree).ours:
                lines += conversion(Workload(tree), objects[tree["kind"]][Workload(tree).part])
    # A release changes the shipped image, and with it the revision.
    return [re.sub(r"\b[0-9a-f]{10}\b|(?<=/vipring:)v[\w.]+", "X", line) for line in lines]


@cache
def unchanged(situation):
    objects = nested(SITUATIONS[situation][0]())
    return objects, described(situation, objects)


@pytest.mark.parametrize("situation", SITUATIONS)
def test_each_situation(situation):
    record(*described(situation, unchanged(situation)[0]))


@pytest.mark.parametrize("case", CASES)
def test_what_a_difference_changes(case):
    situations, changes, *options = CASES[case]
    for situation in situations.split():
        objects, lines = unchanged(situation)
        record_change(
            f"{situation}:", lines, described(situation, edited(objects, changes), **dict(*options))
        )


PODS = Pods("lb", "a=b", "n1")
ROLE = Ref("Role", "lb", "a:b")
ACTIONS = [
    Put(thing("Role", "lb", "a:b"), new=True), Put(thing("RoleBinding", "lb", "a", roleRef={"kind": "Role"}), new=False),
    Put(thing("Secret", "lb", "a", data={"secretkey": "c2VjcmV0LWtleQ=="}), new=True), Create(thing("Secret", "lb", "a")), HandOver(ROLE, ""),
    Patch(ROLE, {"a": None}), Delete(ROLE), Delete(Ref("Node", "", "n1"), orphan=True, wait=False), Clear(Ref("Pod", "lb")),
    Observed(Ref("DaemonSet", "lb", "a")), Observed(Ref("DaemonSet", "lb", "a"), 1), End(Pods("lb", "a=b")), Gone(PODS), Ready(PODS),
    *(Ready(Pods("lb", "a=b", node), port=7472) for node in ("n1", "n2", "n3", "n4")), Established("lb", "n1"), Established("lb", "n2"),
]  # a table  # fmt: skip
ROUTERS = (Item(SESSION, "n1", "198.18.0.1"), Item(SESSION, "n1", "198.18.0.2"))
ROUTES = (
    Item("bgp", "n1", each) for each in ("198.19.0.1/32", "198.19.1.0/24", "2001:2::1/128", "2001:2::/32")
)
BASELINE = Baseline(
    frozenset({*ROUTERS, *ROUTES, Item("layer2", "n1", "198.19.0.2")}), partial={ROUTERS[0]: 1}
)


def commands(script):
    for action in ACTIONS:
        try:
            yield from script.command(action).splitlines()
        except MigrateError as error:
            yield str(error)
    yield from (f"{path.as_posix()}: {json.dumps(text)}" for path, text in script.files.items())


def test_each_action_as_a_command():
    excused = edited(
        BASELINE, {"excused": frozenset(Item(SESSION, node, "198.18.0.3") for node in ("n1", "n2"))}
    )
    plain = list(commands(Script(baseline=BASELINE)))
    record(*plain)
    record_change("files:", plain, commands(Script("config", Path("out"), baseline=excused, context="lab")))
    record_change(
        "skipped peer:", plain, commands(Script(baseline=edited(BASELINE, {"skipped_peers": frozenset("a")})))
    )


def test_the_rights_of_each_action():
    record(*(f"{type(each).__name__}: {', '.join(map(str, rights(each)))}" for each in ACTIONS))
