"""`vipring doctor --pre` on a real API server, and whether doctor's remedies work there."""

import json
import re
import shlex

import pytest
from typer.testing import CliRunner

from tests.lab.support.doctor_faults import metallb_webhook
from vipring.cli import app
from vipring.kube.finalizers import CLEANUP, PATIENCE_S, stuck

pytestmark = pytest.mark.slow(seconds=15)


def test_the_commands_in_the_findings_remove_metallbs_webhooks(installed, api, kubectl):
    def found():
        said = CliRunner().invoke(app, ["doctor", "--pre", "--json", f"--kubeconfig={installed.kubeconfig}"])
        return [
            each for each in json.loads(said.stdout)["findings"] if each["object"] != "kube-proxy's strictARP"
        ]

    assert found() == []
    configuration = metallb_webhook()
    (hook,) = configuration["webhooks"]
    hook |= {"sideEffects": "None", "admissionReviewVersions": ["v1"]}
    hook["rules"][0] |= {"apiVersions": ["v1beta1"], "operations": ["CREATE"]}
    api.call(
        "POST",
        "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations",
        configuration,
        expect=201,
    )
    webhook = {"clientConfig": hook["clientConfig"], "conversionReviewVersions": ["v1"]}
    patch = {"spec": {"conversion": {"strategy": "Webhook", "webhook": webhook}}}
    kubectl("patch", "crd", "bgppeers.metallb.io", "--type=merge", "-p", json.dumps(patch))
    left = found()
    assert [each["id"] for each in left] == ["LeftoverWebhook"] * 2
    for each in left:
        kubectl(*shlex.split(re.search("`kubectl (.+)`", each["remedy"])[1]))
    assert found() == []


def test_the_command_for_a_stuck_deletion_removes_only_service_lbs_finalizer(api, kubectl):
    path = "/api/v1/namespaces/default/services"
    for name, finalizers in (("a", [CLEANUP]), ("b", ["example.org/backup", CLEANUP])):
        spec = {"type": "LoadBalancer", "ports": [{"port": 80}]}
        api.call(
            "POST", path, {"metadata": {"name": name, "finalizers": finalizers}, "spec": spec}, expect=201
        )
    kubectl("delete", "service", "a", "b", "-n", "default", "--wait=false")
    (found,) = stuck([("default/a", PATIENCE_S), ("default/b", PATIENCE_S)])
    kubectl(*shlex.split(re.search("`kubectl (.+)`", found.remedy)[1]))
    api.call("GET", f"{path}/a", expect=404)
    assert api.get(f"{path}/b")["metadata"]["finalizers"] == ["example.org/backup"]
