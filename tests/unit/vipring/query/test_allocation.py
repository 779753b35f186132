"""Why the controller has given a Service no address: what `explain` says, and does, in each case."""

import json
from pathlib import Path

import pytest
from typer.testing import CliRunner

from cluster.remedies.allocation import Allocation
from tests.unit.vipring.fakeapi import FakePod, fake_api
from tests.unit.vipring.health.snapshots import remedies
from vipring.cli import app

pytestmark = pytest.mark.system

RECORDED = json.loads((Path(__file__).parents[1] / "status.json").read_bytes())
WITHOUT = {**RECORDED["service"], "service": "default/new", "problem": "noIPAllocated", "addresses": []}
SPEAKER = FakePod("n1", json.dumps({**RECORDED, "service": WITHOUT}).encode())
GOOD = {
    "version": "0.1.0",
    "ready": True,
    "config": {"loaded": True, "stale": False, "error": None},
    "pools": [{"name": "lan", "capacity": 1, "addresses": 1, "services": 1}],
    "services": 2,
    "pending": {},
    "waiting_writes": 0,
    "api_errors": {},
}


def controller(**changed):
    changed["remedies"] = remedies(Allocation.OTHER, *changed.get("pending", ()), *changed.get("lacking", ()))
    return FakePod("n2", json.dumps({**GOOD, **changed}).encode(), component="controller")


def explained(tmp_path, service, *pods):
    """The ids of the findings, and the field `controller`, which the text must have too."""
    with fake_api(tmp_path, *pods) as api:
        asked = ["explain", service, "--kubeconfig", api.kubeconfig]
        told = CliRunner().invoke(app, asked)
        printed = CliRunner().invoke(app, [*asked, "--json"])
    document = json.loads(printed.stdout)
    assert all(part in told.stdout for part in document["controller"].split("; "))
    return [each["id"] for each in document.get("findings", ())], document["controller"]


@pytest.mark.parametrize(
    ("pods", "expected", "words"),
    [
        (
            [],
            ["ControllerAbsent", "ServiceStarting"],
            "`kubectl describe replicaset -n metallb-system --kubeconfig ",
        ),
        (
            [FakePod("n2", 503, ready=False, phase="Pending", component="controller")],
            ["ControllerAbsent", "ServiceStarting"],
            "Pending",
        ),
        (
            [controller(config={"loaded": False, "stale": True, "error": "pools[0]: no name"})],
            ["ConfigRefused", "ServiceStarting"],
            "pools[0]: no name",
        ),
        (
            [controller(pending={"default/new": "lan is full", "default/a": "no"})],
            ["ServicePending"],
            "no address: lan is full",
        ),
        (
            [controller(api_errors={"services": "403 Forbidden"})],
            ["ApiServerUnreachable", "ServiceStarting"],
            "services: 403 Forbidden",
        ),
        ([controller(ready=False)], ["ControllerNotReady", "ServiceStarting"], "it is still loading objects"),
        ([controller()], ["ServiceStarting"], "reports no problem"),
        ([FakePod("n2", 503, component="controller")], ["ServiceStarting"], "reason is unknown: 503"),
        (
            [controller(pools=[], pending={"default/new": "no pools"})],
            [],
            "cannot give it an address: no pools",
        ),
    ],
    ids=["none", "not running", "refused", "pending", "no API", "not ready", "well", "silent", "no pools"],
)
def test_explain_says_why_the_controller_gives_a_service_no_address(tmp_path, pods, expected, words):
    kinds, said = explained(tmp_path, "new", SPEAKER, *pods)
    assert (kinds, words in said) == (expected, True)


def test_explain_says_why_there_is_one_address_where_two_should_be(tmp_path):
    why = 'no available IPs in pool "p": it has no IPv6 addresses'
    one = {**RECORDED, "node": "n2", "service": {**RECORDED["service"], "missing_family": "IPv6"}}
    lacking = controller(lacking={"default/nginx": why})
    _, said = explained(tmp_path, "nginx", FakePod("n2", json.dumps(one).encode()), lacking)
    assert f"no address of the second family: {why}" in said


def test_nothing_is_said_of_the_controller_where_there_is_an_address(tmp_path):
    speaker = FakePod("n2", json.dumps({**RECORDED, "node": "n2"}).encode())
    with fake_api(tmp_path, speaker, controller()) as api:
        told = CliRunner().invoke(app, ["explain", "nginx", "--json", "--kubeconfig", api.kubeconfig])
    assert "controller" not in json.loads(told.stdout)


def test_users_text_stays_text(tmp_path):
    with fake_api(tmp_path, SPEAKER, controller(pending={"default/new": "\x1b[2J" + "x" * 9000})) as api:
        told = CliRunner().invoke(app, ["explain", "new", "--kubeconfig", api.kubeconfig])
    assert "\x1b" not in told.stdout
    assert "characters)" in told.stdout


@pytest.mark.parametrize(
    ("holder", "said"),
    [
        ([controller(pending={"default/new": "full"})], "no address: full"),
        ([FakePod("n2", 503, ready=False, component="controller")], "no controller is the leader"),
        ([controller(at_work=False, api_errors={"leases": "403"})], "leases: 403"),
        ([], "no controller is the leader: one takes the Lease over"),
    ],
    ids=["at work", "silent", "cannot renew", "gone"],
)
def test_of_two_controllers_the_holder_of_the_lease_counts(tmp_path, holder, said):
    idle = json.dumps({**GOOD, "at_work": False, "holder": "controller-n2"}).encode()
    first = FakePod("n0", idle, component="controller")
    assert said in explained(tmp_path, "new", SPEAKER, first, *holder)[1]
