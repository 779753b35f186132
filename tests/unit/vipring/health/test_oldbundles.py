"""Faults that the kept bundles of tests/released do not show, in the form in which releases before 0.11.0 saved them.

Each is converted, and must then give the findings of the same fault in today's form.
"""

import pytest
from msgspec.structs import replace

from cluster.remedies.allocation import Allocation
from speaker.relaystatus import RelayPart, RelayPartStatus, RelayStatus
from speaker.status import BfdFault, ConfigStatus, Unready
from tests.clusters import ROUTER, snapshot
from tests.unit.vipring.forecast.world import DIRECT, FRONT, World
from tests.unit.vipring.health.changes import (
    WEB,
    A,
    doctor,
    leader,
    routed,
    sessions,
    shop,
    status,
    unready,
)
from tests.unit.vipring.health.snapshots import findings, pending, remedies, says
from vipring.forecast.document import forecast
from vipring.health.inspection import Inspection, KubeProxy
from vipring.health.oldbundles import converted

ALL = "n1,n2,n3"
IN_IPVS_MODE = KubeProxy(source="its ConfigMap", ipvs=True, strict_arp=False)


def found_in(known):
    return [(finding.id, finding.object) for finding in findings(converted(known))]


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("leaving", Unready.LEAVING),
        ("waiting for the first list of nodes, services", Unready.FIRST_LIST),
        ("nobody is heard on eth0: its link may be cut", Unready.LINK_CUT),
        ("waiting for the relay", Unready.RELAY),
        (f"no BGP session yet: {ROUTER}: connection refused", Unready.NO_SESSION),
        ("something else", ""),
    ],
)
def test_the_reason_for_not_being_ready_gets_its_code(text, code):
    known = converted(shop(status("n2", ready=False, not_ready=text)))
    assert known.heard()["n2"].not_ready_code == code


def test_a_code_that_was_saved_wins_over_the_text():
    known = shop(unready("n2", Unready.RING), status("n2", not_ready="leaving"))
    assert converted(known).heard() == known.heard()


@pytest.mark.parametrize(
    ("state", "error", "fault"),
    [
        ("established", "", ""),
        ("established", "BFD: the peer is silent", BfdFault.NOT_UP),
        ("active", "BFD session down", BfdFault.ENDED_SESSION),
        ("active", "connection refused", ""),
    ],
)
def test_a_session_gets_its_router_and_its_codes(state, error, fault):
    today = shop(routed("198.19.128.1", ("n1",)), sessions(ALL, state, error=error, bfd_fault=fault))
    (session,) = today.heard()["n1"].peers
    saved = replace(session, peer=f"{ROUTER} from 198.18.0.11", router="", bfd_fault="")
    old = says(today, *today.heard(), peers=(saved,), routed_versions=None)
    assert findings(converted(old)) == findings(today)


@pytest.mark.parametrize(
    ("why", "code"),
    [
        ('unknown pool "x"', "unknownPool"),
        ("no available IPs", "poolExhausted"),
        ("no available IPs: no IPv4 address is left in a", "poolExhausted"),
        ("no available IPs: no pool has IPv6 addresses", "other"),
        ('no available IPs in pool "a": it has no IPv6 addresses', "other"),
        (f'"{A}" is not allowed in config', "notInPool"),
    ],
)
def test_a_pending_service_gets_its_code_and_its_remedy(why, code):
    old = shop(leader(pending={WEB: why}))
    assert converted(old).leader() == shop(leader(**pending(code, why, WEB))).leader()


def test_a_service_that_lacks_a_family_gets_its_remedy():
    known = converted(shop(leader(lacking={WEB: "no pool has IPv6 addresses"})))
    assert known.leader().remedies == remedies(Allocation.POOL_LACKS_FAMILY, WEB)


@pytest.mark.parametrize(
    ("error", "expected"), [("the ConfigMap is missing", "ConfigMissing"), ("bad protocol", "ConfigRefused")]
)
def test_a_missing_configuration_is_told_from_a_refused_one(error, expected):
    known = shop(status(ALL, config=ConfigStatus(True, True, error, ("default",))))
    assert [kind for kind, _ in found_in(known)] == [expected]


@pytest.mark.parametrize(("reason", "working"), [("no rules for IPv6", (4,)), ("no library", ())])
def test_a_relay_gets_the_ip_versions_that_work(reason, working):
    known = converted(shop(status("n2", relay=RelayStatus("auto", "unavailable", reason))))
    assert known.heard()["n2"].relay.working_versions == working


@pytest.mark.parametrize(
    ("state", "kube_proxy", "expected"),
    [("active", None, []), ("starting", None, ["NotChecked"]), ("active", IN_IPVS_MODE, ["StrictArpOff"])],
)
def test_an_active_relay_stands_in_for_the_kernels_arp_settings(state, kube_proxy, expected):
    known = shop(
        status(ALL, responder__kernel_answers=None, relay__state=state), doctor(kube_proxy=kube_proxy)
    )
    assert [kind for kind, _ in found_in(known) if kind in {"NotChecked", "StrictArpOff"}] == expected


def test_resets_are_not_suggested_for_a_speaker_without_the_flag():
    avoiding = status(ALL, version="0.5.0", relay__parts={RelayPart.SECOND_CHOICE: RelayPartStatus(on=True)})
    known = shop(avoiding, status("n2", version="0.4.0"), doctor(), reporters=("n1", "n2"))
    assert ("ResetsOff", "nodes n1, n3") in found_in(known)


def test_a_speaker_without_views_is_named_as_not_checked():
    known = says(snapshot(), "n2", view="", ready=False)
    unready_speaker, unchecked = findings(converted(known))
    assert unready_speaker.cause == "the speaker is not ready: its page /readyz says why"
    assert (unchecked.id, unchecked.object) == ("NotChecked", "node n2")


def test_the_topology_is_estimated_from_the_nodes_with_endpoints():
    seen = Inspection(endpoint_nodes={DIRECT: ("n1", "n2"), FRONT: ("n3",)})
    found = forecast(converted(replace(World().snapshot(), topology=None, inspection=seen)), "n3")
    cases = {row.name: (row.today.outage, row.today.at_least) for row in found.rows}
    assert (cases[DIRECT], cases[FRONT]) == (("2s", "2s"), ("unknown", "90s"))


def test_an_empty_api_host_becomes_a_check_that_did_not_run():
    known = converted(shop(doctor(api_hosts={"Pod a/b": "", "Pod a/c": "127.0.0.1"})))
    assert known.inspection.api_hosts == {"Pod a/c": "127.0.0.1"}
    assert [each.id for each in findings(known) if "Pod a/b" in each.cause] == ["NotChecked"]
