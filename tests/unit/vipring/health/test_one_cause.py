"""A wrong secret, a flapping node and a dead node each give one finding, whose remedy points at that cause."""

import pytest

from reporter.status import Obstacle, ObstacleStatus
from speaker.ring.unreachable import ANOTHER_SECRET
from speaker.ringstatus import OutsiderStatus, SecretStatus
from speaker.status import Unready
from tests.unit.vipring.health.changes import (
    MAIL,
    WEB,
    A,
    claim,
    doctor,
    failed,
    fields_of,
    shop,
    silent,
    split,
    status,
    unready,
)
from tests.unit.vipring.health.snapshots import ago
from vipring.health.findings import findings
from vipring.health.inspection import Flapping
from vipring.health.oldbundles import converted
from vipring.health.overview import overview
from vipring.status import goals


def secrets(majority, odd, stored):
    return (
        split(ANOTHER_SECRET)
        | status("n1,n2", ring__secret=SecretStatus(majority))
        | status("n3", ring__secret=odd)
        | {"stored_fingerprint": stored}
    )


@pytest.mark.parametrize(
    ("odd", "stored", "command"),
    [
        (SecretStatus("bbbb"), "aaaa", "Load that with `kubectl delete pod -n metallb-system speaker-n3`"),
        (
            SecretStatus("bbbb"),
            "bbbb",
            "Load that with `kubectl delete pod -n metallb-system speaker-n1 speaker-n2`",
        ),
        (
            SecretStatus("bbbb"),
            "cccc",
            "Load that with `kubectl rollout restart -n metallb-system daemonset/speaker`",
        ),
        (SecretStatus("bbbb"), "", "probably with `kubectl delete pod -n metallb-system speaker-n3`"),
        (
            SecretStatus("aaaa", ago(5)),
            "aaaa",
            "at once, run `kubectl delete pod -n metallb-system speaker-n3`",
        ),
    ],
    ids=["the odd one", "the majority", "all", "the Secret is unreadable", "corrected a moment ago"],
)
def test_the_remedy_for_a_wrong_secret_names_the_pods_that_differ_from_the_secret(odd, stored, command):
    found, *_ = findings(shop(secrets("aaaa", odd, stored)))
    assert (found.id, found.node) == ("RingSecretMismatch", "n3")
    assert command in found.remedy
    assert not any(fingerprint in found.cause + found.remedy for fingerprint in ("aaaa", "bbbb", "cccc"))


@pytest.mark.parametrize(
    ("problem", "kind"), [(ANOTHER_SECRET, "RingSecretMismatch"), ("neither", "SpeakerUnreachable")]
)
def test_a_split_ring_hides_only_the_reporter_s_obstacles_that_follow_from_it(problem, kind):
    def ids(*codes):
        obstacles = tuple(ObstacleStatus(code, "why", ("n1", "n2")) for code in codes)
        known = shop(split(problem), {"reporters * status obstacles": obstacles}, reporters=("n1", "n2"))
        return fields_of(findings(known), "id")

    assert ids(Obstacle.NO_QUORUM, Obstacle.NOT_IN_RING) == [kind]
    assert ids(Obstacle.NO_QUORUM, Obstacle.PODS_UNREACHABLE) == [kind, "ReporterCannotWork"]


def test_a_wrong_secret_does_not_hide_a_foreign_machine():
    taken = status("n1", vips__0__claim=claim("announcing", mac="02:00:00:00:00:aa"))
    pair = status("n1", ring__outsiders=(OutsiderStatus("n2", "", ANOTHER_SECRET, ago(60)),))
    assert fields_of(findings(shop(pair, taken)), "id") == ["AddressConflict", "RingSecretMismatch"]


def test_a_node_flaps_from_the_third_failure_that_one_speaker_has_counted():
    assert findings(shop(failed("n2", 2, "n1,n3"))) == []
    (found,) = findings(shop(failed("n2", 4, "n1"), failed("n2", 3, "n3")))
    assert (found.id, found.severity, found.node) == ("AddressFlapping", "warning", "n2")
    assert found.cause.startswith("it has failed 4 times in 15 minutes")
    assert found.services == (MAIL, WEB)


def test_a_wait_does_not_last_as_long_as_the_memory_of_failures():
    def obstacle(*changes):
        known = shop(failed("n2", 3), *changes)
        return goals.healthy().obstacle(known, overview(known))

    assert obstacle() == ""
    assert obstacle(unready("n2", Unready.LINK_CUT, "eth0")).startswith("LinkCheckFailed")


def test_the_moves_in_an_old_bundle_still_show_the_flapping_node():
    losses = (("n1", "nodeDead"), ("n2", "nodeDead"), ("n1", "linkLost"), ("n1", "nodeDead"))
    found = findings(converted(shop(doctor(flapping=(Flapping(address=A, services=(WEB,), losses=losses),)))))
    assert [(each.id, each.node) for each in found if each.severity != "note"] == [("AddressFlapping", "n1")]


def test_a_link_that_has_just_been_cut_gets_no_advice_on_its_vlan():
    held_down = status("n2", ring__members__0__lost=("198.19.0.0/17",), responder__links_work=True)
    (found,) = findings(shop(held_down))
    assert (found.id, found.severity, found.passing) == ("LinkCheckFailed", "note", True)
    assert fields_of(findings(shop(held_down, failed("n2", 3))), "id") == ["AddressFlapping"]
    still_down = unready("n2", Unready.LINK_CUT, "eth0")
    assert "VLAN" in findings(shop(still_down))[0].remedy
    assert "VLAN" not in findings(shop(still_down, failed("n2", 3)))[0].remedy


@pytest.mark.parametrize(
    ("lost", "remedy"),
    [
        ("n1,n2,n3", "Start n1, n2, n3, or repair the network"),
        ("n1", "Start n1. If nodes run, open their port 7472"),
    ],
)
def test_without_any_answer_the_advice_begins_with_the_nodes_that_are_down(lost, remedy):
    (found,) = findings(shop(silent("n1,n2,n3"), {"table": None, f"nodes name={lost} ready": "Unknown"}))
    assert (found.id, found.nodes) == ("StatusUnavailable", tuple(lost.split(",")))
    assert found.remedy.startswith(remedy)


def test_a_config_map_that_drops_a_pool_in_use_gets_the_steps_to_replace_one():
    refused = {"config__source": "configmap", "config__stale": True, "config__error": "not compatible"}
    (found,) = findings(shop(status("n1,n2,n3", **refused, config__orphan=A)))
    assert found.remedy.startswith(f"Put the pool of {A} back. To replace a pool, first add the new one")
