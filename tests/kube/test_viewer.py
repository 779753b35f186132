"""The roles for people who only look, on a real API server."""

import json
import re
import shlex

import pytest
from typer.testing import CliRunner

from tests.kube.conftest import MANIFESTS, NAMESPACE, ROOT
from vipring.cli import app
from vipring.health import bundle

pytestmark = pytest.mark.slow(seconds=15)


def test_a_viewer_is_refused_nothing_that_the_commands_read_and_changes_nothing(installed, kubectl, tmp_path):
    kubectl("apply", f"--filename={MANIFESTS}/viewer.yaml", f"--filename={MANIFESTS}/example-resources.yaml")
    kubectl("create", "namespace", "metallb")
    moved = (MANIFESTS / "viewer.yaml").read_text().replace("namespace: metallb-system", "namespace: metallb")
    kubectl("apply", "--namespace=metallb", "--filename=-", stdin=moved)
    kubectl("get", "--namespace=metallb", "role/vipring-viewer")
    kubectl("create", "serviceaccount", "viewer")
    # No controller of DaemonSets runs here.
    template = kubectl.json("daemonset/speaker")["spec"]["template"]
    template["metadata"]["name"] = "speaker-a"
    template["spec"]["nodeName"] = "n1"
    kubectl("create", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "Pod", **template}))
    kubectl("create", "ingress", "shop", "--rule=shop.example.com/=shop:80")
    page = (ROOT / "docs/reference/commands.md").read_text()
    for line in re.findall(r"^kubectl (create .*)--group=ops", page, re.MULTILINE):
        kubectl(
            *shlex.split(line.replace("${NAMESPACE:?}", NAMESPACE)), f"--serviceaccount={NAMESPACE}:viewer"
        )
    kubeconfig = installed.write_kubeconfig(NAMESPACE, "viewer")

    saved = tmp_path / "bundle"
    for words in (
        "status",
        f"doctor --bundle {saved}",
        "doctor --pre",
        "doctor --pre --api-address 198.18.1.100",
        "forecast --max-outage 1h",
        "plan --live",
        "explain web -n default",
    ):
        said = CliRunner().invoke(app, [*words.split(), f"--kubeconfig={kubeconfig}"], catch_exceptions=False)
        assert not re.search("(?i)forbidden|may not", said.output), said.output
    report = bundle.read(saved)
    assert report.snapshot.unread == report.snapshot.inspection.unchecked == {}
    assert report.snapshot.inspection.ingress_backends == (f"{NAMESPACE}/shop",)
    assert {"IPAddressPool", "Pod"} <= {each["kind"] for each in report.objects}

    def may(verb, resource, subresource=""):
        attributes = {"namespace": NAMESPACE, "verb": verb, "resource": resource, "subresource": subresource}
        spec = {"user": f"system:serviceaccount:{NAMESPACE}:viewer", "resourceAttributes": attributes}
        with installed.client() as client:
            answer = client.post("/apis/authorization.k8s.io/v1/subjectaccessreviews", json={"spec": spec})
        return answer.json()["status"]["allowed"]

    assert [may("get", "pods", each) for each in ("proxy", "log", "exec")] == [True, True, False]
    assert [may("list", "secrets"), may("patch", "pods"), may("create", "pods", "proxy")] == [False] * 3
