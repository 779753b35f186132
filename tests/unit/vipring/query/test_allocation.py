"""Why the controller has given a Service no address: what `explain` says, and does, in each case."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from typer.testing import CliRunner

from tests.unit.vipring.fakeapi import FakePod, fake_api
from vipring.cli import app

pytestmark = pytest.mark.system

RECORDED = json.loads((Path(__file__).parents[1] / "status.json").read_bytes())
WITHOUT = {**RECORDED["service"], "service": "default/new", "problem": "noIPAllocated", "addresses": []}
SPEAKER = FakePod("n1", json.dumps({**RECORDED, "service": WITHOUT}).encode())
GOOD = {
    "version": "0.1.0",
    "ready": True,
    "config": {"loaded": True, "stale": False, "error": None},
    "pools": [],
    "services": 2,
    "pending": {},
    "waiting_writes": 0,
    "api_errors": {},
}
LOOK = (
    "see `kubectl describe pod -n metallb-system controller-n2 --kubeconfig FILE` "
    "and `kubectl logs -n metallb-system controller-n2 --kubeconfig FILE`"
)


def controller(**changed):
    return FakePod("n2", json.dumps({**GOOD, **changed}).encode(), component="controller")


@pytest.mark.parametrize(
    ("pods", "said"),
    [
        (
            [],
            "no controller runs in metallb-system, so that no Service gets an address: "
            "see `kubectl describe deployment controller -n metallb-system --kubeconfig FILE`",
        ),
        (
            [FakePod("n2", 503, ready=False, phase="Pending", component="controller")],
            "the controller's pod controller-n2 is Pending (it does not answer), so that no Service gets an address: "
            + LOOK,
        ),
        (
            [controller(config={"loaded": False, "stale": True, "error": "address-pools[0]: no name"})],
            "the controller has no good configuration now, nobody gets an address until it is mended: address-pools[0]: no name",
        ),
        (
            [controller(pending={"default/new": "pool lan is full", "default/a": "no"})],
            "the controller cannot give it an address: pool lan is full",
        ),
        (
            [controller(api_errors={"services": "403 Forbidden"})],
            "the controller cannot read services from the API server: 403 Forbidden",
        ),
        (
            [controller(ready=False)],
            "the controller's pod controller-n2 runs, but is not well (it has not read everything yet), "
            "so that no Service gets an address: " + LOOK,
        ),
        (
            [controller()],
            "the controller runs and knows of no hindrance: the address should be there in a moment",
        ),
    ],
    ids=["none", "not running", "refused", "pending", "no API", "not ready", "well"],
)
def test_explain_asks_the_controller_why_a_service_has_no_address(tmp_path, pods, said):
    with fake_api(tmp_path, SPEAKER, *pods) as api:
        told = CliRunner().invoke(app, ["explain", "new", "--kubeconfig", api.kubeconfig])
        document = CliRunner().invoke(app, ["explain", "new", "--json", "--kubeconfig", api.kubeconfig])
    said = said.replace("FILE", api.kubeconfig)
    assert (told.exit_code, told.stdout.splitlines()[-1]) == (1, said)
    assert json.loads(document.stdout)["controller"] == said


def test_explain_says_why_there_is_one_address_where_two_should_be(tmp_path):
    why = 'no available IPs in pool "p": it has no IPv6 addresses'
    one = {**RECORDED, "node": "n2", "service": {**RECORDED["service"], "missing_family": "IPv6"}}
    lacking = controller(lacking={"default/nginx": why})
    with fake_api(tmp_path, FakePod("n2", json.dumps(one).encode()), lacking) as api:
        told = CliRunner().invoke(app, ["explain", "nginx", "--kubeconfig", api.kubeconfig])
    said = f"the controller cannot give it an address of the other family too: {why}"
    assert told.stdout.splitlines()[-1] == said


def test_nothing_is_said_of_the_controller_where_there_is_an_address(tmp_path):
    speaker = FakePod("n2", json.dumps({**RECORDED, "node": "n2"}).encode())
    with fake_api(tmp_path, speaker, controller()) as api:
        told = CliRunner().invoke(app, ["explain", "nginx", "--json", "--kubeconfig", api.kubeconfig])
    assert "controller" not in json.loads(told.stdout)


def test_users_text_stays_text(tmp_path):
    with fake_api(tmp_path, SPEAKER, controller(pending={"default/new": "\x1b[2J" + "x" * 9000})) as api:
        told = CliRunner().invoke(app, ["explain", "new", "--kubeconfig", api.kubeconfig])
    assert "\x1b" not in told.stdout
    assert told.stdout.splitlines()[-1].endswith("… (9004 characters)")


@pytest.mark.parametrize(
    ("holder", "said"),
    [
        ([controller(pending={"default/new": "full"})], "the controller cannot give it an address: full"),
        (
            [FakePod("n2", 503, component="controller")],
            "the controller's pod controller-n2 runs, but is not well",
        ),
        ([controller(at_work=False, api_errors={"leases": "403"})], "no controller is at work: 403"),
        ([], "no controller is at work: one takes the Lease over"),
    ],
    ids=["at work", "silent", "cannot renew", "gone"],
)
def test_of_two_controllers_the_holder_of_the_lease_counts(tmp_path, holder, said):
    idle = json.dumps({**GOOD, "at_work": False, "holder": "controller-n2"}).encode()
    with fake_api(tmp_path, SPEAKER, FakePod("n0", idle, component="controller"), *holder) as api:
        told = CliRunner().invoke(app, ["explain", "new", "--kubeconfig", api.kubeconfig])
    assert told.stdout.splitlines()[-1].startswith(said.replace("FILE", api.kubeconfig))
