"""Which node is at fault, from what the speakers say of each other."""

import itertools

import pytest
from msgspec.structs import replace

from speaker.ring.unreachable import Reachability
from speaker.ringstatus import MemberStatus, OutsiderStatus
from speaker.status import ClaimStatus
from tests.clusters import Cluster
from tests.recorded import recorded
from tests.unit.vipring.health.snapshots import findings, says


def problem(what):
    """The speaker's own sentence."""
    reach = Reachability(7946)
    for now in (0, 100):
        if what == "secret":
            reach.another_secret("a", now)
        else:
            reach.tried("a", tcp="" if what == "udp" else "timed out", udp=what == "tcp", since=now, now=now)
    return reach.outsiders(["a"])[0].problem


def with_rings(snapshot, change):
    speakers = (
        replace(each, status=replace(each.status, ring=change(each.node, each.status.ring)))
        if each.status
        else each
        for each in snapshot.speakers
    )
    return replace(snapshot, speakers=tuple(speakers))


def blaming(nodes, *failures, **more):
    """The findings where each (source, target, what) fails."""

    def change(node, ring):
        own = (
            OutsiderStatus(target, "", problem(what)) for source, target, what in failures if source == node
        )
        return replace(ring, outsiders=tuple(own))

    return findings(with_rings(Cluster(nodes, **more).snapshot(), change))


def between(one, other, what):
    pairs = list(itertools.product(one, other))
    return [(a, b, what) for a, b in pairs] + [(b, a, what) for a, b in pairs]


def others(count, *left_out):
    return [f"n{number}" for number in range(1, count + 1) if f"n{number}" not in left_out]


@pytest.mark.parametrize("count", [3, 4, 200])
@pytest.mark.parametrize(
    ("what", "kind", "words"),
    [
        ("udp", "SpeakerUnreachable", "UDP port 7946 is closed on n2"),
        ("both", "SpeakerUnreachable", "TCP and UDP port 7946 is closed on n2"),
        ("secret", "RingSecretMismatch", "the ring secret on n2 differs"),
    ],
)
def test_the_node_in_every_failure_is_named(count, what, kind, words):
    (found,) = blaming(count, *between(["n2"], others(count, "n2"), what))
    assert (found.id, found.node, found.cause.startswith(words)) == (kind, "n2", True)


@recorded
def test_tcp_tells_the_direction():
    assert "closed into n3" in blaming(5, ("n1", "n3", "tcp"), ("n4", "n3", "tcp"))[0].cause
    assert "closed out of n3" in blaming(5, ("n3", "n1", "tcp"), ("n3", "n4", "tcp"))[0].cause


@recorded
@pytest.mark.parametrize("count", [2, 5])
@pytest.mark.parametrize("what", ["udp", "tcp", "both", "secret"])
def test_one_pair_blames_neither_side(count, what):
    (found,) = blaming(count, *between(["n1"], ["n2"], what))
    assert (found.node, found.nodes) == ("", ("n1", "n2"))


@recorded
def test_two_nodes_at_fault_are_both_named():
    (found,) = blaming(9, *between(["n2", "n7"], others(9, "n2", "n7"), "udp"))
    assert (found.id, found.nodes) == ("SpeakerUnreachable", ("n2", "n7"))


@recorded
def test_a_partition_names_its_smaller_side_if_it_has_one():
    (found,) = blaming(7, *between(["n1", "n2"], others(7, "n1", "n2"), "both"))
    assert (found.id, found.nodes) == ("RingPartitioned", ("n1", "n2"))
    (found,) = blaming(4, *between(["n1", "n2"], ["n3", "n4"], "both"))
    assert (found.id, found.nodes) == ("RingPartitioned", ("n1", "n2", "n3", "n4"))


@recorded
def test_another_secret_is_no_closed_port():
    failures = [("n1", "n3", "secret"), ("n2", "n3", "secret"), ("n3", "n4", "both"), ("n3", "n1", "tcp")]
    assert [each.id for each in blaming(4, *failures)] == ["RingSecretMismatch"]


def test_a_dead_node_is_no_closed_port():
    assert [each.id for each in blaming(3, ("n1", "n3", "both"), ("n2", "n3", "both"), dead=["n3"])] == [
        "NodeDown"
    ]


@pytest.mark.parametrize(("seconds", "expected"), [(2, []), (15, ["n3"])])
def test_a_speaker_that_answers_and_is_taken_for_dead_is_cut_off(seconds, expected):
    cluster = Cluster(3)

    def change(node, ring):
        dead = MemberStatus("n3", "", 7946, "dead", 1, "", cluster.ago(seconds))
        return ring if node == "n3" else replace(ring, members=(*ring.members, dead))

    found = findings(with_rings(cluster.snapshot(), change))
    assert [each.node for each in found if each.id == "SpeakerUnreachable"] == expected


@recorded
@pytest.mark.parametrize(
    ("state", "age_s", "kind"),
    [
        ("announcing", 10, "NodeIsolated"),
        ("announcing", 1, "SpeakerUnreachable"),
        ("held", 10, "SpeakerUnreachable"),
    ],
)
def test_a_lone_speaker_is_isolated_if_it_does_not_hear_the_owner_on_the_wire_either(state, age_s, kind):
    cluster = Cluster(3, 30)
    known = cluster.snapshot()
    claim = ClaimStatus(state, "silence", since=cluster.ago(age_s))
    taken = replace(known.heard()["n1"].vips[0], owner="n3", claim=claim, announcing=state == "announcing")
    missed = tuple(OutsiderStatus(node, "", problem("both")) for node in ("n1", "n2"))
    known = says(
        known,
        "n3",
        vips=lambda vips: (*vips, taken),
        ring=lambda ring: replace(ring, alive=1, outsiders=missed),
    )
    (found,) = (each for each in findings(known) if each.severity != "note")
    assert (found.id, found.node, taken.address in found.cause) == (kind, "n3", kind == "NodeIsolated")
