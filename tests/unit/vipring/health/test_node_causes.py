"""A node's changed address and its wrong clock are named as the cause."""

import pytest
from msgspec.structs import replace

from speaker.status import ApiStatus, Unready
from tests.clusters import snapshot
from tests.recorded import recorded
from tests.unit.vipring.health.snapshots import ALL, ago, each_of, findings, says, speaker, told

OLD = "198.18.0.13"
NEW = "198.18.0.99"


def node(known, name, **fields):
    nodes = tuple(replace(each, **fields) if each.name == name else each for each in known.nodes)
    return replace(known, nodes=nodes)


@pytest.mark.parametrize(
    "known",
    [
        snapshot(dead=["n3"]),
        speaker(snapshot(dead=["n3"]), "n3", pod={"address": NEW}),
        speaker(snapshot(dead=["n3"]), "n3", pod={"waiting": "CrashLoopBackOff", "restarts": 2}),
        speaker(snapshot(), "n3", pod={"address": NEW}, status=None, silence="connection refused"),
    ],
    ids=["dead", "Pod updated", "crashing", "still in the ring"],
)
def test_a_changed_address_is_named_with_the_former_one(known):
    (found,) = findings(node(known, "n3", address=NEW))
    assert (found.id, found.node, OLD in found.cause, NEW in found.cause) == (
        "NodeAddressChanged",
        "n3",
        True,
        True,
    )
    assert known.speakers[2].pod.name in found.remedy


@recorded
def test_a_changed_address_does_not_hide_the_death_of_another_node():
    known = node(snapshot(5, dead=["n3", "n4"]), "n3", address=NEW)
    assert told(known) == [("warning", "NodeDown", "n4"), ("warning", "NodeAddressChanged", "n3")]


def test_other_differences_between_addresses_are_no_change():
    dead = snapshot(dead=["n3"])
    second_network = says(
        dead, *ALL, ring=lambda ring: replace(ring, members=each_of(address=NEW)(ring.members))
    )
    lost = node(dead, "n3", address=NEW, ready="Unknown")
    for known in (second_network, lost, node(dead, "n3", address="2001:2::13"), node(dead, "n3", address="")):
        assert told(known) == [("warning", "NodeDown", "n3")]


@recorded
@pytest.mark.parametrize("code", ["", Unready.FIRST_LIST], ids=["running", "starting"])
@pytest.mark.parametrize(
    ("now", "shown"),
    [("1970-01-01T00:03:00.000Z", "1970-01-01"), (ago(-86400), "2026-11-23"), (ago(5), None), ("", None)],
)
def test_a_wrong_clock_is_named_beside_an_error_of_the_api_server(code, now, shown):
    api = ApiStatus(False, "services: any text")
    known = says(snapshot(), "n2", api=api, now=now, since=now, ready=not code, not_ready_code=code)
    (found,) = findings(known)
    assert found.id == ("StartedWithoutApi" if code else "ApiServerUnreachable")
    assert found.remedy.startswith("Correct the clock of n2") == (shown is not None)
    assert shown is None or (shown in found.cause and "2026-11-22" in found.cause)


@recorded
def test_a_wrong_clock_on_another_node_is_not_blamed():
    known = says(says(snapshot(), "n2", api=ApiStatus(False, "any text")), "n3", now=ago(-86400))
    assert ["clock" in each.remedy for each in findings(known)] == [False]
