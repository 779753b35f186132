"""`vipring doctor --pre` on a real API server, and whether its remedies work there."""

import json
import re
import shlex

import pytest
from typer.testing import CliRunner

from tests.lab.support.doctor_faults import metallb_webhook
from vipring.cli import app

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
