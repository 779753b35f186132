"""What `status` says while a former owner serves for a successor that does not take over."""

import pytest
from msgspec.structs import replace

from speaker.status import ApiStatus, ClaimStatus
from tests.clusters import Cluster
from tests.recorded import recorded
from tests.unit.vipring.health.snapshots import findings
from vipring.health.checks.addresses import address_rows


def pending(successor_says, *, young=False):
    """The snapshot, the former owner and the successor. `successor_says` changes the successor's status."""
    cluster = Cluster(3, 1)
    (vip,) = cluster.owned[cluster.rows[0].owner]
    successor, former = vip.ranking[:2]
    claim = replace(vip.claim, state="handingOver", reason="notOurs", holder=successor)
    cluster.owned[former].append(replace(vip, claim=claim))
    snapshot = cluster.snapshot()

    def changed(status):
        if young and status.node == former:
            return replace(status, vips=(replace(vip, claim=replace(claim, since=status.now)),))
        return successor_says(status) if status.node == successor else status

    speakers = tuple(replace(each, status=changed(each.status)) for each in snapshot.speakers)
    return replace(snapshot, speakers=speakers), former, successor


def asking(status):
    (vip,) = status.vips
    claim = ClaimStatus("asking", "linkDown", since=vip.claim.since)
    return replace(status, vips=(replace(vip, announcing=False, interfaces=(), claim=claim),))


def without_interface(status):
    responder = replace(status.responder, missing_interfaces={status.vips[0].address: ("eth7",)})
    return replace(asking(status), responder=responder)


def behind(status):
    return replace(status, vips=())


def without_api(status):
    return replace(behind(status), api=ApiStatus(connected=False, error="Service: timeout"))


@recorded
@pytest.mark.parametrize(
    ("successor_says", "why"),
    [
        (without_interface, "`interfaces` names eth7"),
        (without_api, "it has lost the API server"),
        (behind, "does not consider itself the owner"),
        (asking, "does not announce (asking)"),
    ],
)
def test_status_says_who_still_serves_and_why(successor_says, why):
    snapshot, former, successor = pending(successor_says)
    assert [(row.state, row.owner) for row in address_rows(snapshot)] == [("announced", former)]
    found = findings(snapshot)
    assert [each.id for each in found if each.severity == "error"] == []
    (cause,) = (each.cause for each in found if each.id == "HandoverPending")
    assert cause.startswith(f"it is still announced by {former}, because the successor {successor} ")
    assert why in cause


def test_a_handover_that_has_just_begun_is_no_fault():
    snapshot, *_ = pending(behind, young=True)
    assert [each.id for each in findings(snapshot) if each.severity != "note"] == []


def test_a_successor_that_announces_is_a_second_owner():
    snapshot, *_ = pending(lambda status: status)
    assert [each.id for each in findings(snapshot) if each.severity != "note"] == ["TwoOwners"]
