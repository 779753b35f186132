"""What the timeline makes of one journal, when those of all other speakers are lost. The cases are from storms."""

import pytest
from msgspec.structs import replace

from speaker.journal.entries import AddressEntry, NodeEntry
from tests.unit.vipring.timeline.cluster import EPOCH, Cluster, vip
from vipring.history.incidents import incidents
from vipring.history.journals import Problem
from vipring.history.merge import merge

ADDRESS = str(vip(0))


def announced(at, node, previous=None, cause="unknown", reason=""):
    elected = at - 0.06 if cause != "unknown" else None
    return AddressEntry(at, "announced", ADDRESS, node, reason, (), previous, cause, elected)


def withdrawn(at, reason, node="n1"):
    return AddressEntry(at, "withdrawn", ADDRESS, node, reason)


def deaf(start, end):
    return NodeEntry(start, "deaf", "n1"), NodeEntry(end, "hearing", "n1")


def timeline_of(*entries, local=(), members=(), held_by_n2=False, heard_too=()):
    """The timeline from 50 s on, by a journal of n1 with these entries. With `held_by_n2`, n2 has one too.

    `heard_too` stands for the sightings of a further witness, which may be of n1.
    """
    journals = Cluster(nodes=1, services=0).collect_journals()
    (run,) = journals.runs
    other = replace(run, node="n2", joined=None, held={ADDRESS: ()})
    logs = {
        "claims": [each for each in entries if each.node == "n1"],
        "sightings": [*(each for each in entries if each.node != "n1"), *heard_too],
        "local": local,
        "members": members,
    }
    run = replace(run, **{name: replace(getattr(run, name), entries=tuple(logs[name])) for name in logs})
    runs = (run, other) if held_by_n2 else (run,)
    return merge(replace(journals, runs=runs, problems={"n3": Problem("noAnswer", "")}), EPOCH + 50.0)


def moves(timeline):
    return [(round(move.at - EPOCH, 1), move.previous, move.owner) for move in timeline.moves]


OWNED_BY_N2 = announced(20.0, "n2", cause="assigned")
OWNED_BY_N1 = announced(20.0, "n1", cause="assigned", reason="silence")


@pytest.mark.parametrize("again", [announced(60.6, "n3"), announced(61.1, "n3", "n2", "maintenanceOver")])
def test_a_return_is_a_move_unless_the_successor_answers_it_at_once(again):
    turns = announced(60.0, "n3", "n2", "speakerJoined"), announced(60.1, "n2", "n3", "maintenance")
    expected = [(60.0, "n2", "n3"), (60.1, "n3", "n2"), (again.at, "n2", "n3")]
    assert moves(timeline_of(OWNED_BY_N2, *turns, again)) == expected


@pytest.mark.parametrize(("after_s", "contested"), [(0.34, True), (0.36, False)])
def test_moves_that_are_close_together_are_contested(after_s, contested):
    timeline = timeline_of(OWNED_BY_N2, announced(60.0, "n3"), announced(60.0 + after_s, "n4"))
    assert [(each.owner, each.contested) for each in timeline.moves] == [("n3", contested), ("n4", contested)]
    assert ("contested" in incidents(timeline)[-1].text) == contested


def test_a_contest_ends_with_the_node_that_was_heard_last():
    turns = OWNED_BY_N2, announced(60.0, "n3"), announced(60.01, "n2"), announced(60.3, "n3")
    assert [(move.owner, move.contested) for move in timeline_of(*turns).moves] == [("n3", True)]
    assert moves(timeline_of(*turns, announced(60.5, "n2"))) == [(60.0, "n2", "n3"), (60.5, "n3", "n2")]


def test_a_contest_ends_with_an_owner_that_hears_the_last_frame_and_stays():
    taken = announced(60.0, "n1", "n2", "maintenance", "toldTo")
    timeline = timeline_of(OWNED_BY_N2, taken, announced(60.04, "n2"))
    assert [(move.owner, move.contested) for move in timeline.moves] == [
        (n, True) for n in ("n1", "n2", "n1")
    ]
    assert timeline.addresses[0].periods[-1].owners == ("n1",)


def test_an_owner_that_was_cut_off_does_not_know_when_it_lost_the_address():
    timeline = timeline_of(
        OWNED_BY_N1, announced(62.0, "n2"), withdrawn(62.0, "otherAnnounces"), local=deaf(60.0, 62.3)
    )
    (move,) = timeline.moves
    assert (move.uncertainty_s, move.ownerless_s) == (pytest.approx(2.0, abs=0.05), None)
    assert incidents(timeline)[-1].text.endswith("gap unknown; time uncertain by 2.00 s")


def test_an_owner_that_hears_a_second_one_and_stays_has_the_address_back():
    timeline = timeline_of(OWNED_BY_N1, announced(62.0, "n2"), local=deaf(60.0, 62.3))
    assert moves(timeline) == [(62.0, "n1", "n2"), (62.0, "n2", "n1")]
    assert all(move.uncertainty_s > 2.0 for move in timeline.moves)
    assert timeline.addresses[0].periods[-1].owners == ("n1",)


def test_an_owner_that_stalls_while_it_hands_over_does_not_get_the_address_back():
    timeline = timeline_of(
        OWNED_BY_N1, announced(60.0, "n2", "n1", "maintenance"), withdrawn(62.2, "takenOver")
    )
    assert moves(timeline) == [(60.0, "n1", "n2")]


def test_a_death_stays_one_if_the_member_is_then_said_to_have_left():
    timeline = timeline_of(
        OWNED_BY_N2,
        announced(60.56, "n3", "n2", "nodeDead"),
        local=(NodeEntry(60.0, "lastHeard", "n2"),),
        members=(NodeEntry(60.5, "dead", "n2"), NodeEntry(60.7, "left", "n2")),
    )
    assert [move.ownerless_s for move in timeline.moves] == [0.56]


def test_the_first_move_that_a_witness_hears_may_be_late_too():
    (move,) = timeline_of(announced(62.0, "n3", "n2", "nodeDead"), local=deaf(60.0, 62.3)).moves
    assert move.uncertainty_s == pytest.approx(2.0, abs=0.05)


def test_a_former_owner_that_announces_after_its_successor_has_stalled_has_the_address():
    own = announced(60.0, "n1", "n2", "linkRestored", "silence"), withdrawn(60.03, "fenced")
    back = announced(61.2, "n1", "n2", "stalled", "toldTo")
    timeline = timeline_of(OWNED_BY_N2, *own, announced(60.2, "n2"), back)
    assert moves(timeline) == [(60.0, "n2", "n1"), (60.2, "n1", "n2"), (61.2, "n2", "n1")]
    assert timeline.moves[-1].ownerless_s == 0.0


def test_where_two_announce_in_turn_the_return_follows_the_last_frame_of_the_one_that_gives_way():
    own = announced(60.0, "n1", "n2", "speakerJoined", "toldTo"), withdrawn(60.15, "otherAnnounces")
    heard = announced(60.01, "n2"), announced(60.1, "n1"), announced(60.2, "n2")
    timeline = timeline_of(OWNED_BY_N2, *own, heard_too=heard)
    assert moves(timeline) == [(60.0, "n2", "n1"), (60.2, "n1", "n2")]


def test_frames_that_a_witness_reads_at_once_count_in_their_order():
    turns = OWNED_BY_N2, announced(60.0, "n3"), announced(60.0, "n2")
    assert moves(timeline_of(*turns)) == [(60.0, "n2", "n3"), (60.0, "n3", "n2")]
    assert moves(timeline_of(*turns, announced(60.0, "n3"))) == [(60.0, "n2", "n3")]


def test_the_last_frame_of_an_owner_that_gives_way_is_a_move_if_the_other_stays_silent():
    own = OWNED_BY_N1, withdrawn(61.1, "otherAnnounces"), announced(62.0, "n1", "n1", "twoOwners", "silence")
    heard = announced(60.0, "n2", "n1", "speakerJoined"), announced(61.0, "n1")
    assert moves(timeline_of(*own, heard_too=heard)) == [
        (60.0, "n1", "n2"),
        (61.0, "n2", "n1"),
        (62.0, "n1", "n1"),
    ]


def test_a_return_to_an_owner_that_never_let_go_is_uncertain_if_its_witness_was_deaf():
    timeline = timeline_of(
        announced(60.0, "n1", "n2", "nodeDead", "silence"),
        withdrawn(61.0, "leaseExpired"),
        announced(63.1, "n2", "n1", "speakerJoined"),
        local=deaf(61.0, 63.3),
        held_by_n2=True,
    )
    assert moves(timeline) == [(60.0, "n2", "n1"), (63.1, "n1", "n2")]
    assert (timeline.moves[1].cause, round(timeline.moves[1].uncertainty_s, 1)) == ("twoOwners", 2.1)


def test_an_owner_that_is_elected_anew_after_an_unwitnessed_period_has_announced_again():
    again = announced(65.0, "n2", "n2", "nodeChanged")
    assert moves(timeline_of(OWNED_BY_N2, again, local=deaf(60.0, 62.0))) == [(65.0, "n2", "n2")]
    assert moves(timeline_of(OWNED_BY_N2, again)) == []


@pytest.mark.parametrize(
    ("at", "named", "former"), [(55, "n2", "n3"), (55, "n4", "n3"), (59, "n5", "n3"), (55, "n5", "n5")]
)
def test_a_reporter_that_has_missed_the_last_move_does_not_name_the_former_owner(at, named, former):
    entries = announced(at, "n3", "n2", "speakerJoined"), announced(62.0, "n4", named, "speakerJoined")
    assert moves(timeline_of(OWNED_BY_N2, *entries, local=deaf(60.0, 61.0)))[-1] == (62.0, former, "n4")


@pytest.mark.parametrize(
    ("start", "end", "ownerless_s"),
    [(52.0, 53.0, 3.06), (58.0, 59.9, None), (59.0, 60.2, None), (60.5, 62.0, None), (64.0, 65.0, 3.06)],
)
def test_the_last_sign_of_life_counts_only_if_its_watcher_heard_until_the_verdict(start, end, ownerless_s):
    timeline = timeline_of(
        OWNED_BY_N2,
        announced(63.06, "n1", "n2", "nodeDead", "silence"),
        local=(*deaf(start, end), NodeEntry(60.0, "lastHeard", "n2")),
        members=(NodeEntry(63.0, "dead", "n2"),),
    )
    assert [move.ownerless_s for move in timeline.moves] == [ownerless_s]


def test_a_speaker_that_starts_without_a_link_is_no_former_owner():
    assert moves(timeline_of(announced(60.0, "n2", "n1", "linkLost"))) == [(60.0, None, "n2")]


def test_the_time_without_an_owner_is_unknown_across_an_unwitnessed_period():
    entries = OWNED_BY_N1, withdrawn(55.0, "notTaken"), announced(75.0, "n2", "n1", "nodeChanged")
    assert timeline_of(*entries).moves[-1].ownerless_s == pytest.approx(20.0, abs=0.05)
    assert timeline_of(*entries, local=deaf(60.0, 62.3)).moves[-1].ownerless_s is None


def timeline_of_two(claims, sightings, since=50.0):
    """The timeline by the journals of n1 and n2. Each has its own claims and the others' sightings."""
    journals = Cluster(nodes=2, services=0).collect_journals()
    first = journals.runs[0]
    runs = tuple(
        replace(
            first,
            node=node,
            claims=replace(first.claims, entries=tuple(each for each in claims if each.node == node)),
            sightings=replace(
                first.sightings, entries=tuple(each for each in sightings if each.node != node)
            ),
        )
        for node in ("n1", "n2")
    )
    return merge(replace(journals, runs=runs), EPOCH + since)


def test_a_new_speakers_announcement_counts_once_although_a_witness_dates_it_before_another():
    claims = announced(0.1, "n1", reason="silence"), announced(0.102, "n2", reason="silence")
    timeline = timeline_of_two(claims, [announced(0.099, "n2", "n3", "speakerJoined")], since=0.0)
    assert [move.owner for move in timeline.moves] == ["n1", "n2"]


def test_a_node_with_a_flapping_link_is_no_witness_although_it_has_joined_again():
    lost = NodeEntry(60.0, "limited", "n1")
    restored = NodeEntry(72.0, "restored", "n1")
    rejoined = NodeEntry(60.5, "dead", "n1"), NodeEntry(62.0, "joined", "n1")
    timeline = timeline_of(OWNED_BY_N2, members=(lost, *rejoined, restored))
    (gap,) = (each for each in timeline.unwitnessed if each.node is None)
    assert (gap.start - EPOCH, gap.end - EPOCH) == pytest.approx((59.0, 77.0), abs=0.05)


def test_a_stall_during_a_handover_is_no_outage():
    timeline = timeline_of(
        OWNED_BY_N2,
        announced(60.0, "n1", "n2", "nodeDead", "silence"),
        announced(60.1, "n2", "n1", "speakerJoined"),
        withdrawn(61.8, "takenOver"),
        local=(NodeEntry(60.11, "stalled", "n1"), *deaf(59.71, 62.2)),
    )
    assert moves(timeline) == [(60.0, "n2", "n1"), (60.1, "n1", "n2")]


def test_a_return_counts_although_the_former_owner_stalls_just_after_it():
    claims = (
        OWNED_BY_N1,
        announced(60.0, "n2", "n1", "nodeDead", "silence"),
        withdrawn(60.11, "otherAnnounces", "n2"),
        withdrawn(60.2, "fenced"),
    )
    timeline = timeline_of_two(claims, [announced(60.1, "n1")])
    assert moves(timeline)[:2] == [(60.0, "n1", "n2"), (60.1, "n2", "n1")]


@pytest.mark.parametrize(("suspected", "ownerless_s"), [(59.8, None), (60.3, None), (61.3, 0.0)])
def test_a_takeover_just_before_or_after_a_suspicion_is_no_handover(suspected, ownerless_s):
    members = NodeEntry(suspected, "suspect", "n2"), NodeEntry(suspected + 1.0, "dead", "n2")
    timeline = timeline_of(OWNED_BY_N2, announced(60.0, "n3", "n2", "speakerJoined"), members=members)
    assert [move.ownerless_s for move in timeline.moves] == [ownerless_s]
    assert [period.owners for period in timeline.addresses[0].periods] == [("n2",), ("n3",)]


@pytest.mark.parametrize(("named", "ownerless_s"), [("n2", 0.0), ("n4", None)])
def test_a_witness_knows_of_a_handover_only_from_the_owner_that_it_had_elected(named, ownerless_s):
    (move,) = timeline_of(OWNED_BY_N2, announced(60.0, "n3", named, "maintenanceOver")).moves
    assert (move.previous, move.ownerless_s) == ("n2", ownerless_s)


def test_an_owner_that_outlasts_a_second_one_briefly_is_the_one_that_hands_over():
    entries = announced(60.0, "n2"), announced(60.4, "n3", "n1", "maintenance"), withdrawn(60.41, "takenOver")
    assert moves(timeline_of(OWNED_BY_N1, *entries))[-1] == (60.4, "n1", "n3")
