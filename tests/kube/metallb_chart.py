"""A chart with the objects of an `Installation`, and what MetalLB's controller writes after Helm."""

import base64
import json
from datetime import UTC, datetime

import yaml

from chaos.lab.apiserver.tls import make_certificate
from tests.chart.helm import objects
from tests.unit.vipring.migrate.installations import KEY, thing
from vipring.kube.objects import CRD, WEBHOOKS


def write_chart(directory, metallb):
    """Nobody serves its webhooks, so the configuration goes in while the value `webhooks` is false."""
    (directory / "templates").mkdir(parents=True)
    version = f"0.{metallb.minor}.2"
    (directory / "Chart.yaml").write_text(f"apiVersion: v2\nname: metallb\nversion: {version}\n")
    (directory / "values.yaml").write_text("webhooks: true\n")
    for number, tree in enumerate(metallb.crds() + metallb.objects()):
        name = tree["metadata"]["name"]
        if name.endswith("-memberlist") or name.startswith("sh.helm."):
            continue
        tree["metadata"].pop("annotations", None)
        if tree["kind"] != CRD:
            labels = {"helm.sh/chart": f"metallb-{version}", "app.kubernetes.io/instance": "metallb"}
            tree["metadata"]["labels"] = labels
        if name == "metallb-speaker" and tree["kind"] == "DaemonSet":
            # As with MetalLB's chart, a roll waits for each speaker.
            probe = {"httpGet": {"path": "/metrics", "port": 7472}, "periodSeconds": 1}
            container = tree["spec"]["template"]["spec"]["containers"][0]
            readiness = container.setdefault("readinessProbe", probe)
            readiness["initialDelaySeconds"] = 3
        text = yaml.safe_dump(tree)
        if tree["kind"] == WEBHOOKS:
            text = f"{{{{ if .Values.webhooks }}}}\n{text}{{{{ end }}}}\n"
        (directory / "templates" / f"{number}.yaml").write_text(text)
    return directory


def act_as_controller(kubectl):
    """Create the ring's secret, and write a certificate into the CRD under another field manager than Helm's."""
    uid = kubectl.json("deployment", "metallb-controller")["metadata"]["uid"]
    owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "metallb-controller", "uid": uid}
    secret = thing("Secret", "", "metallb-memberlist", {"ownerReferences": [owner]}, data={"secretkey": KEY})
    kubectl("create", "-f", "-", stdin=json.dumps(secret))
    bundle = base64.b64encode(make_certificate(["127.0.0.1"], datetime.now(UTC)).ca_pem.encode()).decode()
    patch = {"spec": {"conversion": {"webhook": {"clientConfig": {"caBundle": bundle}}}}}
    kubectl(
        "patch",
        "crd/bgppeers.metallb.io",
        "--type=merge",
        "--field-manager=controller",
        "-p",
        json.dumps(patch),
    )


def install(helm, kubectl, chart, configuration):
    """The release `metallb`, with this configuration. Its revision 2 is the one to roll back to."""
    helm("install", "metallb", chart, "--create-namespace", "--set=webhooks=false")
    kubectl("wait", "--for=condition=Established", "crd", "--all")
    kubectl("create", "-f", "-", stdin="\n".join(map(json.dumps, configuration)))
    act_as_controller(kubectl)
    helm("upgrade", "metallb", chart, "--set=webhooks=true")


def sync(release, chart, *flags):
    """What Argo CD does without pruning: render without `lookup`, run the hook, apply.

    Returns whether the hook passed.
    """
    rendered = list(objects(release.helm("template", "metallb", chart, *flags)).values())
    for tree in rendered:
        own_labels = tree["metadata"].setdefault("labels", {})
        own_labels["app.kubernetes.io/instance"] = "metallb"
    hooks = [tree for tree in rendered if "helm.sh/hook" in tree["metadata"].get("annotations", {})]

    def given(trees):
        return {"stdin": "\n".join(map(json.dumps, trees))}

    if hooks:
        hooks.sort(key=lambda tree: tree["kind"] == "Job")
        job = f"job/{hooks[-1]['metadata']['name']}"
        release.kubectl("create", "--field-manager=argocd-controller", "-f", "-", **given(hooks))
        release.kubectl("wait", job, "--for=jsonpath={.status.conditions[0].status}=True", "--timeout=120s")
        passed = release.kubectl.json(job)["status"].get("succeeded")
        release.kubectl("delete", "--ignore-not-found", "-f", "-", **given(hooks))
        if not passed:
            return False
    rest = [tree for tree in rendered if tree not in hooks]
    release.kubectl("apply", "--server-side", "--field-manager=argocd-controller", "-f", "-", **given(rest))
    return True


def crd(kind, group, version="v1beta1"):
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object"}}
    served = {"name": version, "served": True, "storage": True, "schema": schema}
    spec = {
        "group": group,
        "names": {"kind": kind, "plural": plural},
        "scope": "Namespaced",
        "versions": [served],
    }
    labels = {"app.kubernetes.io/instance": "metallb"}
    return thing("CustomResourceDefinition", "", f"{plural}.{group}", {"labels": labels}, spec=spec)
