"""The findings about nodes that are neither healthy nor dead."""

import pytest
from msgspec.structs import replace

from speaker.relaystatus import RelayNeighbourStatus, RelayStatus
from tests.clusters import snapshot
from tests.recorded import recorded
from tests.unit.vipring.health.snapshots import each_of, findings, says, speaker, told
from vipring.health.overview import overview


def ring_says(known, *nodes, **fields):
    return says(known, *nodes, ring=lambda ring: replace(ring, **fields))


def pinged(known, **states):
    neighbours = tuple(RelayNeighbourStatus(node, "", state) for node, state in states.items())
    return says(known, *known.heard(), relay=RelayStatus(mode="auto", state="on", neighbours=neighbours))


@recorded
@pytest.mark.parametrize(("ready", "what"), [("True", "it or its speaker"), ("Unknown", "it")])
def test_a_booting_or_frozen_node_is_told_from_a_dead_one(ready, what):
    known = pinged(snapshot(5, dead=["n4", "n5"]), n4="silent", n5="alive")
    nodes = tuple(replace(each, ready=ready) if each.name == "n5" else each for each in known.nodes)
    dead, frozen = findings(replace(known, nodes=nodes))
    assert [(each.id, each.node) for each in (dead, frozen)] == [("NodeDown", "n4"), ("NodeDown", "n5")]
    assert "frozen" not in dead.cause
    assert frozen.cause.startswith(f"the node is still booting, or {what} is frozen")
    assert frozen.remedy.startswith("If it has just been started, wait")


def lost(known, *names):
    nodes = (replace(each, ready="Unknown") if each.name in names else each for each in known.nodes)
    return replace(known, nodes=tuple(nodes))


def node_down(known):
    (found,) = (each for each in findings(known) if each.id == "NodeDown")
    return found


@recorded
def test_deleting_a_node_is_advised_only_once_it_is_lost_and_only_if_it_is_retired():
    known = snapshot(5, dead=["n4", "n5"], reporters=("n1", "n2"))
    assert "delete" not in node_down(known).remedy
    assert node_down(lost(known, "n5")).remedy.endswith(
        "Only if n5 will never return, run `kubectl delete node n5`, "
        "because it counts against the reporter's majority until then."
    )
    without_reporter = lost(snapshot(5, dead=["n4", "n5"]), "n4", "n5")
    assert node_down(without_reporter).remedy.endswith("will never return, run `kubectl delete node NODE`.")


@recorded
@pytest.mark.parametrize(("stranger", "foreign"), [("g1", True), ("n2", False)])
def test_a_node_whose_address_another_speaker_has_is_not_called_frozen(stranger, foreign):
    found = node_down(speaker(pinged(snapshot(dead=["n3"]), n3="alive"), "n3", stranger=stranger))
    assert (found.node, stranger in found.cause, "frozen" in found.cause) == ("n3", True, False)
    assert ("its own Secret" in found.remedy) == foreign


def test_a_node_that_heavy_loss_has_silenced_is_not_called_frozen():
    known = ring_says(pinged(snapshot(dead=["n3"]), n3="alive"), "n1", "n2", loss_percent={"n3": 93})
    assert ("warning", "PacketLoss", "n3") in told(known)
    assert not any("frozen" in each.cause for each in findings(known))


@recorded
def test_three_reboots_are_named_even_if_one_speaker_saw_fewer():
    twice = ring_says(snapshot(), "n1", "n2", reboots={"n3": 2})
    assert told(twice) == []
    known = ring_says(twice, "n1", reboots={"n3": 3})
    assert told(known) == [("note", "NodeRebooting", "n3")]
    assert "a node keeps rebooting" in overview(known).summary


@recorded
def test_delay_is_no_blocked_ping():
    known = ring_says(snapshot(), "n1", round_trip_ms={"n2": 0.4, "n3": 141.2}, without_echoes=("n3",))
    known = ring_says(known, "n3", round_trip_ms={"n1": 139.0, "n2": 140.0}, without_echoes=("n1", "n2"))
    assert told(known) == [("note", "LongRoundTrip", "n3")]
    assert "141 ms" in findings(known)[0].cause


@recorded
@pytest.mark.parametrize(
    ("field", "value", "kind"), [("loss_percent", 96, "PacketLoss"), ("round_trip_ms", 1500, "LongRoundTrip")]
)
def test_a_speaker_behind_a_bad_link_needs_no_open_port(field, value, kind):
    known = speaker(
        ring_says(snapshot(), "n1", "n2", **{field: {"n3": value}}), "n3", status=None, silence="timeout"
    )
    assert told(known) == [("warning", kind, "n3")]
    (found,) = findings(known)
    assert "does not answer" in found.cause
    assert "7472" not in found.remedy


@recorded
def test_a_node_that_yields_is_named_during_the_loss_and_after_it():
    known = snapshot()
    own = [each for each in known.heard()["n3"].ring.members if each.is_self]
    after = ring_says(known, "n3", members=each_of(yields_for_loss=True)(own))
    assert told(after) == [("note", "PacketLoss", "n3")]
    during = ring_says(after, "n1", "n2", loss_percent={"n3": 51})
    assert told(during) == [("warning", "PacketLoss", "n3")]
    assert "the addresses of n3 are left to other nodes" in findings(during)[0].cause


@recorded
@pytest.mark.parametrize(
    ("own", "others", "named", "advice"),
    [
        ("lossy", "clean", ("n3",), "replace its cable"),
        ("", "", ("n3",), "replace its cable"),
        ("clean", "lossy", ("n1", "n2"), "on the uplink of n1, n2, and do not drain n3"),
        ("clean", "", ("n3",), "between the nodes, and do not drain n3"),
        ("clean", "clean", ("n3",), "between the nodes, and do not drain n3"),
    ],
)
def test_a_node_whose_gateway_answers_it_well_is_not_to_be_drained(own, others, named, advice):
    known = ring_says(snapshot(), "n1", "n2", loss_percent={"n3": 51}, gateway=others)
    (found,) = findings(ring_says(known, "n3", loss_percent={"n1": 50, "n2": 52}, gateway=own))
    assert (found.id, found.nodes) == ("PacketLoss", named)
    assert advice in found.remedy


@recorded
def test_a_silent_speaker_is_not_blamed_if_the_others_lose_packets_to_the_gateway():
    known = ring_says(snapshot(), "n1", "n2", loss_percent={"n3": 51}, gateway="lossy")
    (found,) = (
        each
        for each in findings(speaker(known, "n3", status=None, silence="timeout"))
        if each.id == "PacketLoss"
    )
    assert found.nodes == ("n1", "n2")
    assert "do not drain n3" in found.remedy
