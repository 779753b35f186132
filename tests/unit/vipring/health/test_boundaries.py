"""Where one finding turns into another, or changes its severity: each test looks at both sides of one limit."""

import pytest

from controller.allocator.usage import FamilyUsage
from controller.status import PoolStatus
from speaker.ringstatus import MemberStatus
from speaker.status import ApiStatus, ServiceDiagnosis, Unready
from tests.edits import GONE, edited, plus
from tests.unit.vipring.health.changes import (
    MAIL,
    WEB,
    A,
    C,
    claim,
    doctor,
    fields_of,
    leader,
    owned,
    pod,
    routed,
    service,
    sessions,
    shop,
    silent,
    status,
    unready,
    view,
)
from tests.unit.vipring.health.snapshots import ago
from vipring.health.checks.addresses import address_rows
from vipring.health.findings import findings
from vipring.health.snapshot import INVENTORY, RESOURCES, ResourceFacts

API = "shop/api"
ALL = "n1,n2,n3"
NO_POD_ON_N3 = {"speakers node=n3": GONE, "daemon_sets 0 scheduled": 2}


def found(*changes, **more):
    return fields_of(findings(shop(*changes, **more)), "severity", "id", "object")


def error(kind, what):
    return [("error", kind, what)]


def warning(kind, what):
    return [("warning", kind, what)]


def note(kind, what):
    return [("note", kind, what)]


def n3_has_left(age_s):
    member = MemberStatus("n3", "198.18.0.13", 7946, "left", 1, "0.1.0", ago(age_s))
    return status("n1,n2", ring__members=plus(member), ring__missing=("n3",))


def standby_on_n2(**pod_fields):
    changes = {"pod name": "controller-n2", "pod node": "n2", "status at_work": False}
    more = {f"pod {name}": value for name, value in pod_fields.items()}
    return {"controllers": lambda old: (*old, edited(old[0], changes, more))}


# Speakers


@pytest.mark.parametrize(
    ("code", "patience_s", "kind"),
    [
        (Unready.RING, 30, "SpeakerNotReady"),
        (Unready.RESPONDER_ENDED, 10, "SpeakerNotReady"),
        (Unready.LINK_CUT, 10, "LinkCheckFailed"),
    ],
)
def test_a_new_speaker_has_longer_to_wait_for_others_than_to_repair_itself(code, patience_s, kind):
    assert found(unready("n3", code, age_s=patience_s - 1)) == note("PodStarting", "node n3")
    assert found(unready("n3", code, age_s=patience_s)) == warning(kind, "node n3")


def test_a_pod_has_two_minutes_to_start():
    def pending(age_s):
        return silent("n3") | pod("n3", ready=False, phase="Pending", created=ago(age_s))

    assert found(pending(119)) == note("PodStarting", "node n3")
    assert found(pending(120)) == warning("SpeakerAbsent", "node n3")


def test_a_pod_may_exceed_its_grace_period_by_30_seconds():
    assert found(silent("n3"), pod("n3", terminating=True, deleted=ago(29))) == note("PodStarting", "node n3")
    assert found(silent("n3"), pod("n3", terminating=True, deleted=ago(30))) == warning(
        "SpeakerAbsent", "node n3"
    )


def test_a_speaker_that_has_left_the_ring_is_down_after_ten_seconds():
    assert found(silent("n3"), n3_has_left(9)) == note("PodStarting", "node n3")
    assert found(silent("n3"), n3_has_left(10)) == warning("NodeDown", "node n3")


def test_a_speaker_that_was_not_asked_yet_is_starting():
    assert found(silent("n3"), {"speakers node=n3 silence": ""}) == note("PodStarting", "node n3")


def test_a_node_whose_kubelet_is_lost_is_down_only_if_the_ring_misses_it_too():
    lost = silent("n3") | {"nodes name=n3 ready": "Unknown"}
    assert found(lost) == warning("SpeakerSilent", "node n3")
    assert found(lost, {"table ring members name=n3 state": "suspect"}) == warning("NodeDown", "node n3")


def test_a_start_is_no_risk_while_a_node_in_maintenance_can_announce():
    starting = unready("n1,n2", Unready.RING, age_s=1)
    assert found(starting, status("n3", maintenance=True)) == [
        ("note", "Maintenance", "node n3"),
        ("note", "PodStarting", "nodes n1, n2"),
    ]
    assert found(starting, unready("n3", Unready.RING, age_s=1)) == warning("PodStarting", "nodes n1, n2, n3")


def test_restarts_count_if_the_run_before_lasted_less_than_half_an_hour():
    def restarted(before_s):
        return status("n3", since=ago(599)) | pod("n3", restarts=5, started_before=ago(before_s))

    assert found(restarted(1799)) == warning("SpeakerRestarting", "node n3")
    assert found(restarted(1800)) == []


def test_three_reboots_are_reported_by_the_highest_count():
    assert found(status("n1,n2", ring__reboots={"n3": 2})) == []
    counts = status("n1", ring__reboots={"n3": 2}) | status("n2", ring__reboots={"n3": 3})
    assert found(counts) == note("NodeRebooting", "node n3")


def test_a_round_trip_is_long_from_80_ms():
    assert found(status("n1,n2", ring__round_trip_ms={"n3": 79})) == []
    assert found(status("n1,n2", ring__round_trip_ms={"n3": 80})) == note("LongRoundTrip", "node n3")


def test_loss_between_only_two_nodes_blames_both_with_a_doubt():
    (only,) = findings(shop(status("n1", ring__loss_percent={"n2": 5})))
    assert (only.severity, only.id, only.nodes) == ("warning", "PacketLoss", ("n1", "n2"))
    assert only.remedy.endswith("only one of these nodes may be at fault")


def test_a_node_without_ipv6_has_lost_no_link():
    assert found(status("n3", ring__members__0__lost=("::/0",))) == []
    assert found(status("n3", ring__members__0__lost=("198.19.0.0/17",))) == warning(
        "LinkCheckFailed", "node n3"
    )


def test_a_missing_ring_is_only_a_note_if_all_addresses_use_bgp():
    no_ring = status(ALL, ring__enabled=False)
    only_bgp = {"table addresses": ()}, status(ALL, vips=()), routed("198.19.128.1", ("n1",)), sessions(ALL)
    assert found(no_ring) == warning("RingOff", "nodes n1, n2, n3")
    assert found(no_ring, *only_bgp) == note("RingOff", "nodes n1, n2, n3")


@pytest.mark.parametrize(("skew_s", "blamed"), [(120, False), (121, True), (-121, True)])
def test_a_clock_is_blamed_beyond_two_minutes(skew_s, blamed):
    known = shop(status("n3", api=ApiStatus(False, "certificate has expired"), now=ago(skew_s)))
    (only,) = findings(known)
    assert (only.id, only.remedy.startswith("Correct the clock of n3")) == ("ApiServerUnreachable", blamed)


# The speakers' DaemonSet


def test_a_missing_pod_is_expected_for_30_seconds_after_another_was_created():
    assert found(NO_POD_ON_N3, pod("n2", created=ago(29))) == note("PodStarting", "DaemonSet speaker")
    assert found(NO_POD_ON_N3, pod("n2", created=ago(30))) == warning("SpeakerAbsent", "DaemonSet speaker")


def test_a_missing_pod_is_expected_for_30_seconds_after_its_speaker_has_left():
    assert found(NO_POD_ON_N3, n3_has_left(29)) == note("PodStarting", "DaemonSet speaker")
    assert found(NO_POD_ON_N3, n3_has_left(30)) == warning("SpeakerAbsent", "DaemonSet speaker")


def test_a_daemon_set_has_ten_seconds_to_select_a_node():
    def idle(age_s):
        daemon_set = {"daemon_sets 0 desired": 0, "daemon_sets 0 created": ago(age_s)}
        return {"speakers": (), "table": None, "services": ()} | daemon_set

    assert found(idle(9)) == warning("PodStarting", "DaemonSet speaker")
    assert found(idle(10)) == warning("SpeakerAbsent", "DaemonSet speaker")


def test_an_update_is_stuck_after_two_minutes_with_an_unready_pod():
    updating = {"daemon_sets 0 updated": 1}
    assert found(updating, pod("n3", ready=False, changed=ago(119))) == []
    assert found(updating, pod("n3", ready=False, changed=ago(120))) == warning("UpdateStuck", "node n3")


# Controllers and reporters


def test_the_controller_has_30_seconds_to_get_a_pod():
    def installed(age_s):
        return {"controllers": (), "daemon_sets 0 created": ago(age_s)}

    assert found(installed(29)) == note("PodStarting", "the controller")
    assert found(installed(30)) == warning("ControllerAbsent", "the controller")


def test_a_controller_has_30_seconds_to_become_ready():
    def unready_for(age_s):
        return leader(ready=False) | {"controllers 0 pod changed": ago(age_s)}

    assert found(unready_for(29)) == note("PodStarting", "controller controller-n1")
    assert found(unready_for(30)) == warning("ControllerNotReady", "controller controller-n1")


def test_a_new_controller_need_not_answer_yet():
    new = {
        "controllers 0 status": None,
        "controllers 0 pod ready": False,
        "controllers 0 pod created": ago(5),
    }
    assert found(new) == note("PodStarting", "controller controller-n1")


def test_the_lease_may_be_free_for_30_seconds_after_a_controller_became_ready():
    free = leader(at_work=False, holder="")
    assert found(free, standby_on_n2(changed=ago(29))) == note("PodStarting", "the controller")
    assert found(free, standby_on_n2(changed=ago(30))) == warning("NoLeader", "the controller")


def test_a_new_controller_does_not_excuse_a_lease_that_cannot_be_read():
    forbidden = leader(at_work=False, holder="", api_errors={"leases": "403 Forbidden"})
    assert found(forbidden, standby_on_n2(changed=ago(1))) == warning("ApiServerUnreachable", "nodes n1, n2")


def test_a_reporter_has_30_seconds_to_become_ready():
    def unready_for(age_s):
        return found(
            {"reporters 0 status ready": False, "reporters 0 pod changed": ago(age_s)}, reporters=("n1", "n2")
        )

    assert unready_for(29) == note("PodStarting", "reporter reporter-n1")
    assert unready_for(30) == note("ReporterCannotWork", "reporter reporter-n1")


@pytest.mark.parametrize(
    ("capacity", "used", "expected"),
    [
        (9, 9, []),
        (10, 7, []),
        (10, 8, note("PoolAlmostFull", "pool default")),
        (100, 75, []),
        (100, 76, note("PoolAlmostFull", "pool default")),
    ],
)
def test_a_pool_of_ten_addresses_or_more_is_almost_full_beyond_three_quarters(capacity, used, expected):
    assert found(leader(pools=(PoolStatus("default", capacity, used, used),))) == expected


def test_a_pool_of_fixed_addresses_is_never_almost_full():
    assert found(leader(pools=(PoolStatus("default", 16, 16, 16, fixed=True),))) == []


def test_a_dual_stack_pool_is_almost_full_when_one_family_is():
    families = {"IPv4": FamilyUsage(16, 16), "IPv6": FamilyUsage(1000, 16)}
    pool = PoolStatus("default", 1016, 32, 16, families)
    assert found(leader(pools=(pool,))) == note("PoolAlmostFull", "pool default")


# Addresses and Services


def test_an_owner_may_ask_for_its_address_for_three_seconds():
    def asking(age_s):
        return owned(C, "n3", announcing=False, claim=edited(claim("asking"), {"since": ago(age_s)}))

    assert found(asking(2)) == note("AddressMoving", f"address {C}")
    assert found(asking(3)) == error("AddressNotAnnounced", f"address {C}")


def test_an_owner_that_waits_for_another_speaker_is_moving_however_long():
    assert found(owned(C, "n3", announcing=False, claim=claim("held"))) == note(
        "AddressMoving", f"address {C}"
    )


def test_two_nodes_may_announce_for_three_seconds():
    assert found(view("n3", A, "n3", since=ago(2))) == note("AddressMoving", f"address {A}")
    assert found(view("n3", A, "n3", since=ago(3))) == error("TwoOwners", f"address {A}")


def test_a_handover_may_take_ten_seconds():
    def handing_over(age_s):
        return status("n1", vips__0__claim=edited(claim("handingOver", holder="n3"), {"since": ago(age_s)}))

    assert found(handing_over(9)) == []
    assert found(handing_over(10)) == warning("HandoverPending", f"address {A}")


def test_an_address_of_an_unserved_service_is_reported_once_and_not_counted_as_announced():
    known = shop({"table unserved": (ServiceDiagnosis(WEB, "noCandidate", "LoadBalancer", (A,)),)})
    assert fields_of(findings(known), "id", "services") == [("ServiceNotAnnounced", (WEB,))]
    assert fields_of(address_rows(known), "state") == ["unannounced", "announced"]


def pending_for(age_s):
    diagnosis = ServiceDiagnosis(API, "noIPAllocated", "LoadBalancer")
    return service(API), {f"services key={API} created": ago(age_s), "table unserved": (diagnosis,)}


def test_a_service_may_wait_30_seconds_for_the_leader():
    assert found(*pending_for(29)) == note("ServiceStarting", f"Service {API}")
    assert found(*pending_for(30)) == error("ServicePending", f"Service {API}")


def test_a_service_that_the_leader_delays_on_purpose_is_starting():
    delayed = leader(waiting={API: "its former address may still be in use"})
    assert found(*pending_for(3600), delayed) == note("ServiceStarting", f"Service {API}")


def test_a_missing_controller_becomes_an_error_when_a_service_has_waited_ten_seconds():
    assert found(*pending_for(9), {"controllers": ()}) == [
        ("warning", "ControllerAbsent", "the controller"),
        ("note", "ServiceStarting", f"Service {API}"),
    ]
    assert found(*pending_for(10), {"controllers": ()}) == error("ControllerAbsent", "the controller")


def test_a_misspelt_key_is_reported_for_each_resource():
    resources = tuple(
        ResourceFacts(kind="BGPPeer", name=name, near_misses=("a warning",)) for name in ("a", "b")
    )
    assert found({"resources": resources}) == note("MisspeltKey", "BGPPeer a") + note(
        "MisspeltKey", "BGPPeer b"
    )


def test_an_unused_source_of_configuration_is_a_note():
    assert found({"table config unused": "a warning"}) == note("ConfigUnused", "the configuration")


def test_each_exceeded_limit_names_its_services():
    known = shop({"table past_limits": {WEB: ("ports", "labels"), MAIL: ("ports",)}})
    assert fields_of(findings(known), "id", "services") == [
        ("ServiceTooLarge", (MAIL, WEB)),
        ("ServiceTooLarge", (WEB,)),
    ]


# BGP


def test_a_first_session_may_take_ten_seconds_unless_it_fails():
    router = "peer 198.18.0.1:179"
    assert found(sessions("n3", "connect", 9)) == note("PodStarting", router)
    assert found(sessions("n3", "connect", 10)) == warning("BgpSessionDown", router)
    assert found(sessions("n3", "active", 1, error="connection refused")) == warning("BgpSessionDown", router)


@pytest.mark.parametrize(("hold_time_s", "slow"), [(0, True), (3, False), (29, False), (30, True)])
def test_a_hold_time_is_slow_from_30_seconds_or_if_it_never_ends(hold_time_s, slow):
    assert (
        found(doctor(), sessions(ALL, hold_time_s=hold_time_s))
        == note("SlowBgpFailover", "peer 198.18.0.1:179") * slow
    )


def test_unsent_routes_are_an_error_only_if_no_route_is_sent():
    assert found(sessions(ALL, untold=1, routes=1)) == note("AddressNotAnnounced", "peer 198.18.0.1:179")
    assert found(sessions(ALL, untold=1, routes=0)) == error("AddressNotAnnounced", "peer 198.18.0.1:179")


@pytest.mark.parametrize(("dead", "expected"), [([], "SpeakerSilent"), (["n3"], "NodeDown")])
def test_an_address_is_not_called_unannounced_because_its_only_advertising_node_does_not_answer(
    dead, expected
):
    told = found(routed("198.19.128.1", ("n3",)), silent("n3"), dead=dead)
    assert [kind for severity, kind, _ in told if severity != "note"] == [expected]


# What could not be read


def test_the_last_table_stays_valid_for_30_seconds():
    def answered(age_s):
        return {"unread": {"table": "nothing within 5 s"}, "table_answered": ago(age_s)}

    assert found(answered(30)) == []
    assert found(answered(31)) == warning("StatusUnavailable", "the addresses")


def test_only_doctor_needs_to_list_the_resources():
    unread = {"unread": {RESOURCES: "403 Forbidden"}}
    assert found(unread) == []
    assert found(unread, doctor()) == note("NotChecked", RESOURCES)


def test_a_failed_comparison_with_the_controller_is_reported_once():
    assert found({"unread": {INVENTORY: "nothing within 5 s"}}) == note("NotChecked", INVENTORY)
