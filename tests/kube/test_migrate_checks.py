"""What `vipring migrate` finds out before its first change. No Pod runs here."""

import json
import subprocess
import sys
from base64 import b64encode
from datetime import UTC, datetime

import pytest

from chaos.lab.apiserver.tls import make_certificate
from tests.contract.client import eventually
from tests.contract.kubectl import Kubectl
from tests.kube.migration import answering
from tests.kube.nodeless import SERVICE_LB
from tests.unit.vipring.migrate.installations import Installation, rule, thing
from vipring.kube.client import Where
from vipring.kube.objects import Ref, ref_of
from vipring.migrate.errors import MigrateError
from vipring.migrate.shell import Cluster
from vipring.migrate.steps import Admitted, Move, Step

METALLB = Installation(13, mode="frr")


@pytest.fixture(scope="module")
def apply(kubectl):
    def apply(*objects):
        kubectl("apply", "-f", "-", stdin="\n".join(map(json.dumps, objects)))

    apply(thing("Namespace", "", METALLB.namespace), *METALLB.crds())
    kubectl("wait", "--for=condition=Established", "crd", "--all")
    # Without the webhooks, which would block the changes of these tests.
    apply(*METALLB.configuration(()), *(each for each in METALLB.objects() if "webhooks" not in each))
    return apply


@pytest.fixture
def refused(plane, kubectl, apply):
    def refused(*flags, kubeconfig=plane.kubeconfig, stdin=None):
        words = [sys.executable, "-m", "vipring", "migrate", "--json", f"--kubeconfig={kubeconfig}", *flags]
        done = subprocess.run(words, stdin=stdin, capture_output=True, text=True, check=False)
        assert (done.returncode, done.stderr.splitlines()[-1]) == (1, "vipring: nothing was touched")
        assert "vipring" not in kubectl("get", "secrets")
        return json.loads(done.stdout)

    return refused


@pytest.mark.usefixtures("apply")
def test_service_lb_gets_a_warning_and_stops_nothing(plane):
    def warnings():
        words = "migrate", "--dry-run", "--json", f"--kubeconfig={plane.kubeconfig}"
        done = subprocess.run([sys.executable, "-m", "vipring", *words], capture_output=True, check=True)
        return [note for note in json.loads(done.stdout)["notes"] if "ServiceLB" in note]

    assert warnings() == []
    system = Kubectl(plane.kubeconfig, plane.directory, "kube-system")
    system("create", "-f", "-", stdin=SERVICE_LB)
    of_rke2 = SERVICE_LB.replace("k3s", "rke2").replace("web", "shop")
    system("create", "-f", "-", stdin=of_rke2)
    (warning,) = warnings()
    assert "svclb-web" in warning
    assert "svclb-shop" in warning
    system("delete", "daemonset", "svclb-web", "svclb-shop")


def test_a_speaker_that_could_not_start_stops_the_move_before_its_first_step(kubectl, refused):
    def run_as(user):
        patch = {"spec": {"template": {"spec": {"securityContext": {"runAsUser": user}}}}}
        kubectl("patch", "daemonset", "speaker", "-p", json.dumps(patch))

    run_as(65532)
    (line,) = refused("--yes")["refusals"]
    assert "remove runAsUser from the Pod's securityContext" in line
    run_as(None)


def test_the_way_back_waits_until_metallbs_webhook_answers(plane, kubectl, apply):
    (webhooks,) = (each for each in METALLB.objects() if "webhooks" in each)
    pool = Ref(
        "IPAddressPool", METALLB.namespace, kubectl.json("ipaddresspools")["items"][0]["metadata"]["name"]
    )
    move = Move(steps=[Step("wait", [Admitted(ref_of(webhooks), pool)])])

    def pending(**changes):
        for hook in webhooks["webhooks"]:
            hook.update(changes)
        apply(webhooks)
        where = Where(kubeconfig=str(plane.kubeconfig))
        try:
            where.run(lambda client: Cluster(client, METALLB.namespace, 0, print).take(move, []))
        except MigrateError as error:
            return str(error)
        return ""

    try:
        assert "has not written its certificate" in pending()
        authority = make_certificate(["127.0.0.1"], datetime.now(UTC)).ca_pem
        certified = webhooks["webhooks"][0]["clientConfig"] | {
            "caBundle": b64encode(authority.encode()).decode()
        }
        eventually(
            "the webhook is called", lambda: "failed calling webhook" in pending(clientConfig=certified)
        )
        eventually("the write is admitted", lambda: not pending(failurePolicy="Ignore"))
    finally:
        kubectl("delete", "validatingwebhookconfiguration", webhooks["metadata"]["name"])


def test_every_missing_right_is_named(plane, kubectl, apply, refused):
    apply(
        thing("ServiceAccount", METALLB.namespace, "reader"),
        thing("ClusterRole", "", "reader", rules=[rule("*", "*")]),
    )
    kubeconfig = plane.write_kubeconfig(METALLB.namespace, "reader")
    assert "your kubeconfig lacks a right: list nodes" in refused("--yes", kubeconfig=kubeconfig)["refusals"]
    kubectl(
        "create",
        "clusterrolebinding",
        "reader",
        "--clusterrole=reader",
        f"--serviceaccount={METALLB.namespace}:reader",
    )
    assert {line.partition(": ")[2] for line in refused("--yes", kubeconfig=kubeconfig)["refusals"]} >= {
        "create secrets in metallb-system",
        "update daemonsets.apps in metallb-system",
        "escalate clusterroles.rbac.authorization.k8s.io",
        "delete customresourcedefinitions.apiextensions.k8s.io",
    }


def test_a_configuration_that_vipring_refuses(kubectl, apply, refused):
    apply(thing("IPAddressPool", METALLB.namespace, "twin", spec={"addresses": ["198.18.0.0/24"]}))
    try:
        assert "twin" in refused("--yes")["refusals"][0]
    finally:
        kubectl("delete", "ipaddresspool", "twin")


def test_no_at_the_terminal(refused):
    with answering("n") as terminal:
        told = refused(stdin=terminal)
    assert told["found"].startswith("MetalLB 0.13 (frr) from manifests")
    assert (told["refusals"], told["problem"]) == ([], "you did not confirm")
