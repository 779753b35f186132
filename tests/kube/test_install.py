"""The manual's installation from plain manifests on a real Kubernetes, and what its service accounts then ask for."""

import itertools
import os
import re
import shutil
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import anyio
import pytest

from chaos.lab.apply import documents
from chaos.lab.errors import DeadlineError
from chaos.lab.kubernetes.audit import AuditLog, Call
from chaos.lab.lab import Lab
from chaos.lab.plan import NODE_ASN, ROUTER_ASN, ROUTERS
from chaos.lab.settings import LabSettings
from tests.contract.kubectl import Kubectl
from tests.kube.conftest import MANIFESTS, NAMESPACE, ROOT
from tests.lab.support.strangers import assert_nothing_leaks

ADDRESS = "198.18.1.240"
NGINX = "/api/v1/namespaces/default/services/nginx"
OURS = f"/apis/metallb.io/v1beta1/namespaces/{NAMESPACE}"
EVERY_KIND = f"""
---
{{apiVersion: metallb.io/v1beta1, kind: BFDProfile, metadata: {{name: quick}}, spec: {{}}}}
---
{{apiVersion: metallb.io/v1beta1, kind: Community, metadata: {{name: names}}, spec: {{}}}}
---
{{apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {{name: all}}}}
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: {{name: conflicts-only-on-a-rack-without-nodes}}
spec: {{localPref: 200, nodeSelectors: [{{matchLabels: {{rack: new}}}}]}}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/basic-auth
metadata: {{name: peer}}
stringData: {{password: lab}}
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: {{name: router}}
spec: {{myASN: {NODE_ASN}, peerASN: {ROUTER_ASN}, peerAddress: {ROUTERS["bird"].address}}}
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: {{name: absent}}
spec: {{myASN: {NODE_ASN}, peerASN: {ROUTER_ASN}, peerAddress: 198.18.9.9, passwordSecret: {{name: peer}}}}
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {{name: reserved}}
spec:
  addresses: [198.18.2.0/24]
  serviceAllocation: {{namespaceSelectors: [{{matchLabels: {{team: a}}}}]}}
"""
KEPT = {
    "for MetalLB's speakers, which run under these roles during a move": {
        *(f"speaker: {verb} endpoints" for verb in ("list", "watch")),
        "speaker: get endpointslices",
    },
    "the controller uses them only after a conflict, or where it may not patch": {
        "controller: get services",
        "controller: update services/status",
    },
    "a server-side apply needs it for a new object, but is audited as a patch": {
        "controller: create configmaps",
    },
    "for the port of HTTPS, which the manifest leaves off; test_secure_metrics.py sees them in use": {
        f"{account}: create {kind}"
        for account in ("speaker", "controller")
        for kind in ("tokenreviews", "subjectaccessreviews")
    },
}
"""Rights that this test need not see in use, by the reason why they stay."""


class Right(NamedTuple):
    """One verb on one resource, as a role of the manifest grants it to one account."""

    account: str
    verb: str
    group: str
    resource: str

    def __str__(self) -> str:
        return f"{self.account}: {self.verb} {self.resource}"

    def allows(self, call: Call) -> bool:
        return (call.account, call.verb, call.group, call.resource) == self


def rights() -> list[Right]:
    objects = documents(MANIFESTS / "vipring.yaml")
    bound = {
        one["roleRef"]["name"]: tuple(subject["name"] for subject in one["subjects"])
        for one in objects
        if "roleRef" in one
    }
    return [
        Right(*granted)
        for role in objects
        for rule in role.get("rules", ())
        for granted in itertools.product(
            bound[role["metadata"]["name"]], rule["verbs"], rule["apiGroups"], rule["resources"]
        )
    ]


def manual_commands() -> str:
    page = "".join(
        (ROOT / "docs" / name).read_text() for name in ("reference/install.md", "guide/first-service.md")
    )
    blocks = re.findall(r"<!-- tested: manifests -->\n```(?:sh)?\n(.*?)```", page, re.DOTALL)
    # The lab has no controller that reports a Deployment's rollout.
    return "\n".join(re.findall(r"^kubectl (?!rollout status).*", "".join(blocks), re.MULTILINE))


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The manifests with addresses of the lab's network in the examples, as the manual asks."""
    directory = tmp_path_factory.mktemp("checkout")
    shutil.copytree(MANIFESTS, directory / "manifests")
    for example in directory.glob("manifests/example-*.yaml"):
        example.write_text(example.read_text().replace("192.168.1.", "198.18.1."))
    return directory


@pytest.fixture(scope="module")
async def lab(checkout: Path) -> AsyncIterator[Lab]:
    async with Lab(settings=LabSettings(kubernetes="real", routers=("bird",))) as found:
        environment = {"PATH": os.environ["PATH"], "HOME": str(checkout), "KUBECONFIG": str(found.kubeconfig)}
        done = await anyio.run_process(
            ["bash", "-ec", manual_commands()], cwd=checkout, env=environment, check=False
        )
        assert (done.returncode, done.stderr.decode()) == (0, "")
        yield found


@pytest.fixture(scope="module")
def kubectl(lab: Lab, checkout: Path) -> Kubectl:
    return Kubectl(lab.kubeconfig, checkout, NAMESPACE)


async def nginx_answers(lab: Lab) -> None:
    async def answers() -> bool:
        code, _ = await lab.run("client", ["curl", "-fsS", "--noproxy", "*", "-m", "1", f"http://{ADDRESS}/"])
        return code == 0

    await lab.wait(answers, 120, f"nginx at {ADDRESS}")


async def listed(lab: Lab, path: str, count: int, **selectors: str) -> list[dict]:
    """Wait for so many objects at least."""

    async def enough() -> list[dict]:
        found, _ = await lab.api.list(path, dict, **selectors)
        return found if len(found) >= count else []

    return await lab.wait(enough, 60, f"{count} of {path}")


async def test_the_manual_leads_to_a_service_that_answers(lab: Lab, kubectl: Kubectl) -> None:
    await nginx_answers(lab)
    assert ADDRESS in kubectl("get", "service", "nginx", "--namespace=default")
    kubectl("rollout", "status", "daemonset/speaker")
    kubectl("rollout", "status", "deployment/controller")
    controllers = kubectl.json("pods", "--selector=component=controller")["items"]
    assert len({pod["spec"]["nodeName"] for pod in controllers}) == 2
    assert ADDRESS in (await lab.run("n1", ["nft", "list", "table", "ip", "kube-proxy"]))[1]
    page = f"/api/v1/namespaces/{NAMESPACE}/pods/{controllers[0]['metadata']['name']}:7472/proxy/metrics"
    assert "metallb_" in kubectl("get", "--raw", f"{page}?uid={controllers[0]['metadata']['uid']}")
    await assert_nothing_leaks(lab, NAMESPACE)


async def configure_every_kind(lab: Lab, kubectl: Kubectl) -> None:
    kubectl("apply", "-f", "-", stdin=EVERY_KIND)
    await listed(lab, f"{OURS}/servicebgpstatuses", 3)
    await listed(lab, f"{OURS}/servicel2statuses", 1)
    await listed(lab, f"{OURS}/configurationstates", 1, field_selector="metadata.name=controller")
    # An object that has lost its labels is replaced.
    kubectl("patch", "configurationstate", "controller", "--type=merge", "-p", '{"metadata":{"labels":null}}')
    await listed(lab, f"{OURS}/configurationstates", 1, label_selector="metallb.io/component-type=controller")
    await listed(lab, f"{OURS}/configurationstates", 1, label_selector="metallb.io/node-name=n2")
    kubectl("patch", "configurationstate", "speaker-n2", "--type=merge", "-p", '{"metadata":{"labels":null}}')
    await listed(lab, f"{OURS}/configurationstates", 1, label_selector="metallb.io/node-name=n2")


async def withdraw_and_announce(lab: Lab, kubectl: Kubectl) -> None:
    """Status objects are deleted, and Events repeat."""

    async def withdrawn() -> bool:
        return not kubectl.json("servicel2statuses,servicebgpstatuses")["items"]

    await lab.api.patch(NGINX, {"spec": {"type": "ClusterIP"}}, dict)
    await lab.wait(withdrawn, 60, "no status objects")
    await lab.api.patch(NGINX, {"spec": {"type": "LoadBalancer"}}, dict)
    await listed(lab, f"{OURS}/servicel2statuses", 1)
    await nginx_answers(lab)


async def restart_a_speaker_under_a_foreign_status(lab: Lab, kubectl: Kubectl) -> None:
    """The new speaker starts with an overwritten address, because no controller repairs the status."""
    kubectl("delete", "deployment", "controller", "--cascade=foreground")
    await lab.api.patch(
        f"{NGINX}/status", {"status": {"loadBalancer": {"ingress": [{"ip": "198.18.7.7"}]}}}, dict
    )
    kubectl("delete", "pods", "--selector=component=speaker", "--field-selector=spec.nodeName=n1")


async def test_no_call_is_refused_and_no_right_is_without_use(lab: Lab, kubectl: Kubectl) -> None:
    audit = AuditLog(lab.run_dir)
    granted = rights()
    kept = set().union(*KEPT.values())
    assert kept <= set(map(str, granted))
    await configure_every_kind(lab, kubectl)
    for _ in range(2):
        await withdraw_and_announce(lab, kubectl)
    await restart_a_speaker_under_a_foreign_status(lab, kubectl)

    def unused() -> set[str]:
        calls = set(audit.requests())
        return {str(right) for right in granted if not any(map(right.allows, calls))}

    async def all_used() -> bool:
        return unused() <= kept

    with suppress(DeadlineError):
        await lab.wait(all_used, 30)
    refused = {call[:4] for call in audit.requests() if call.code in (400, 403, 422)}
    assert refused == set()
    assert unused() - kept == set()


def test_the_controller_may_change_no_other_lease(kubectl: Kubectl) -> None:
    kubectl(
        "apply",
        "-f",
        "-",
        stdin="---\n{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: other}}",
    )
    controller = f"--as=system:serviceaccount:{NAMESPACE}:controller"
    assert kubectl("get", "lease", "vipring-controller", controller)
    assert "Forbidden" in kubectl(
        "patch", "lease", "other", "--type=merge", "-p", "{}", controller, fails=True
    )
