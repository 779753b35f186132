"""The first line and the remedies fit what the command has seen: the API server's error, a route, and the table."""

import pytest
from msgspec.structs import replace

from cluster.errors import ApiFault
from speaker.relaystatus import Gap, UnprotectedStatus
from speaker.status import ApiStatus, Unready
from tests.edits import edited
from tests.recorded import recorded
from tests.unit.vipring.health.changes import WEB, A, cluster, leader, service, shop, status, unready
from tests.unit.vipring.health.connections import NO_ARP, OUTSIDE, PEER, tried, unreachable
from tests.unit.vipring.health.snapshots import ago, diagnosis, findings, told
from vipring.health.overview import overview

ROUTED_TOO = {"table addresses 0 routed": True, "table addresses 0 nodes": ("n1", "n2", "n3")}


@recorded
@pytest.mark.parametrize("code", [*ApiFault, ""])
def test_only_rejected_tokens_are_cured_by_a_restart(code):
    api = ApiStatus(False, "services: any text", code)
    (found,) = findings(
        shop(status("n1,n2", api=api), leader(api_errors={"leases": "x"}, api_error_code=code))
    )
    restarts = (
        "rollout restart daemonset -n metallb-system speaker" in found.remedy,
        "controller-n1" in found.remedy,
    )
    assert restarts == (code == ApiFault.UNAUTHORIZED,) * 2
    (found,) = findings(cluster(unready("n3", Unready.FIRST_LIST), status("n3", api=api)))
    assert ("delete pod -n metallb-system speaker-n3" in found.remedy) == (code == ApiFault.UNAUTHORIZED)


def test_each_kind_of_error_has_its_own_finding():
    known = shop(
        status("n1", api=ApiStatus(False, "x", ApiFault.FORBIDDEN)),
        status("n2", api=ApiStatus(False, "x", ApiFault.NO_ANSWER)),
    )
    assert told(known) == [
        ("warning", "ApiServerUnreachable", "n1"),
        ("warning", "ApiServerUnreachable", "n2"),
    ]


@pytest.mark.parametrize(
    "ending",
    [{"outcome": "noRoute", "node_outcome": None}, NO_ARP, unreachable(PEER), {"node_outcome": "connected"}],
)
def test_a_routed_pool_is_never_to_be_moved_into_the_subnet(ending):
    def advises_renumbering(known):
        return any("addresses of the nodes' subnet" in found.remedy for found in diagnosis(known).findings)

    assert advises_renumbering(tried(OUTSIDE, **ending))
    assert not advises_renumbering(tried(edited(OUTSIDE, ROUTED_TOO), **ending))


@recorded
def test_a_bgp_pool_that_is_on_layer_2_too_casts_no_doubt_on_the_relays():
    gap = UnprotectedStatus(Gap.NO_GROUP, 4, "mgmt0", addresses=(A,))
    known = shop(ROUTED_TOO, status("n1", unprotected=(gap,)), status("n1,n2,n3", routed_versions=(4,)))
    (found,) = findings(known)
    assert "spec.ipAddressPools of the L2Advertisement" in found.remedy
    assert "without the relay" not in overview(known).summary


def test_a_table_that_lacks_an_assigned_address_is_waited_for():
    def assigned(count):
        return leader(services=count, pools=lambda pools: (replace(pools[0], addresses=count),))

    assert not overview(cluster(assigned(1))).settled
    new = service("shop/new") | assigned(3)
    assert not overview(shop(new, {"services key=shop/new created": ago(1)})).settled
    assert overview(shop(assigned(3), {f"services key={WEB} created": ago(1)})).settled
