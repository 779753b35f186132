"""The member table by itself: what each message changes, reports and gossips."""

import pytest
from msgspec.structs import replace

from gossip.config import META_MAX_SIZE
from gossip.errors import RejectReason
from gossip.fastconfig import FastLaneConfig
from gossip.member import MemberState
from gossip.outputs import LeaveDone, Refuted
from gossip.state import _FORMER_MAX, _YOUNG_S
from gossip.wire.messages import Dead, Suspect, encode
from tests.unit.gossip.helpers import SOURCE, START, alive, of, state
from tests.unit.gossip.lane_bench import META, at
from tests.unit.gossip.table_bench import Table

SUSPECTED = Suspect(1, "b", "c")
DIED = Dead(1, "b", "c")
LEFT = Dead(1, "b", "b")
DECLARED = Dead(1, "b", "c", fast=True)
RENEWED = alive("b", 10, 2)


@pytest.mark.parametrize(
    ("history", "message", "word", "told", "gossiped", "suspicions"),
    [
        ([], RENEWED, "alive", "change", True, 0),
        ([], replace(RENEWED, meta=b"new"), "alive", "met change MemberUpdated", True, 0),
        ([], Suspect(2, "b", "c"), "suspect", "MemberSuspect", True, 1),
        ([], Dead(2, "b", "c"), "dead", "change MemberDead", True, 0),
        ([], replace(LEFT, fast=True), "left", "change MemberLeft", True, 0),
        ([SUSPECTED], SUSPECTED, "suspect", "", False, 1),
        ([SUSPECTED], Suspect(1, "b", "d"), "suspect", "", True, 1),
        ([SUSPECTED], RENEWED, "alive", "change MemberAlive", True, 0),
        ([SUSPECTED], DIED, "dead", "change MemberDead", True, 0),
        ([SUSPECTED], DECLARED, "dead", "change MemberDead", False, 1),
        ([DECLARED], DECLARED, "dead", "", False, 1),
        ([DECLARED], DIED, "dead", "", True, 0),
        ([DECLARED], LEFT, "left", "change MemberLeft", True, 0),
        ([DIED], SUSPECTED, "dead", "", False, 0),
        ([DIED], alive("b", 10), "dead", "", False, 0),
        ([DIED], replace(RENEWED, meta=b"new"), "alive", "met change MemberJoined", True, 0),
        ([DECLARED, "expire"], RENEWED, "alive", "met change MemberJoined", True, 0),
    ],
)
def test_a_message_about_another_member(history, message, word, told, gossiped, suspicions):
    table = Table(*history)
    before = table.ring.views().get("b")
    counters = table.context.counters
    counters.deaths = 0
    counters.suspicions = 0
    assert table.apply(message) == told
    member = table.ring.members["b"]
    assert (member.state.word, member.incarnation) == (word, message.incarnation)
    assert table.take_gossip() == [encode(message)] * gossiped
    assert list(table.ring.sizes().values()) == [4, 0, 0, suspicions]
    assert len(table.context.timers) == suspicions
    assert (counters.deaths, counters.suspicions) == ("Dead" in told, "Suspect" in told)
    assert (member.joined_at == table.now) == ("Joined" in told)
    if before and (before.state.present or member.state.present):
        assert (member.since == table.now) == (before.state != member.state)


@pytest.mark.parametrize(
    ("history", "message", "told"),
    [
        ([], replace(alive("me", 1), port=0), ""),
        ([], replace(alive("me", 1), port=1), "PeerRejected"),
        ([], alive("me", 2, 5), "PeerRejected"),
        ([], alive("me", 1, meta=b"other"), "refuted Refuted"),
        ([], alive("me", 1, vsn=bytes((1, 4, 2, 0, 0, 0))), "refuted Refuted"),
        ([], Dead(1, "me", "b", fast=True), "refuted Refuted"),
        ([Suspect(1, "me", "b")], alive("me", 1), ""),
        ([], replace(RENEWED, port=1), "PeerRejected"),
        ([], replace(RENEWED, vsn=bytes((0, 5, 2, 0, 0, 0))), "PeerRejected"),
        ([LEFT], replace(RENEWED, addr=b""), "PeerRejected"),
        ([LEFT], alive("b", 77, 0), ""),
        ([LEFT, "expire"], alive("b", 10), "verify"),
        ([LEFT, "expire"], replace(alive("b", 10), addr=b""), "PeerRejected"),
    ],
)
def test_a_doubtful_message_changes_no_other_member(history, message, told):
    table = Table(*history)
    before = table.ring.views().get("b")
    refutations = table.context.counters.refutations
    assert table.apply(message) == told
    assert (table.ring.views().get("b"), len(table.context.timers)) == (before, 0)
    assert table.context.counters.refutations == refutations + ("Refuted" in told)
    assert table.context.counters.rejected.total() == ("Rejected" in told)


@pytest.mark.parametrize("vsn", ["020202000000", "020500000000"])
def test_a_member_can_change_its_versions_to_any_range(vsn):
    table = Table(replace(RENEWED, vsn=bytes.fromhex(vsn)))
    assert table.ring.views()["b"].versions.encode().hex() == vsn


def test_an_ack_does_not_make_an_old_incarnation_new_at_the_same_address():
    table = Table(DIED)
    table.ring.apply_alive(alive("b", 10), SOURCE, table.now, proven=True)
    assert table.ring.views()["b"].state is MemberState.DEAD


@pytest.mark.parametrize(
    ("history", "incarnation", "reply"),
    [
        ([SUSPECTED], 1, None),
        ([DIED], 2, None),
        ([LEFT], 1, LEFT),
        ([DIED], 1, Dead(1, "b", "me", fast=True)),
        ([Dead(2, "b", "b"), "expire"], 1, Dead(2, "b", "me", fast=True)),
    ],
)
def test_a_peer_is_corrected_only_about_an_incarnation_that_is_gone(history, incarnation, reply):
    assert Table(*history).ring.gone("b", incarnation) == reply


@pytest.mark.parametrize(
    ("old", "new", "fate", "general_s", "ours_s", "moves"),
    [
        (META, META, Dead, 0.5, 9, True),
        (META, META, Dead, 9, 0.5, True),
        (META, META, Dead, 0, 1, False),
        (META, META, Suspect, 0.5, 0.5, False),
        (META, b"", Dead, 0, 0.5, False),
        (b"", META, Dead, 0, 0.5, False),
        (META, META, Dead, 0, None, False),
    ],
)
def test_the_shorter_reclaim_time_applies_between_vipring_members(old, new, fate, general_s, ours_s, moves):
    lane = ours_s and FastLaneConfig(reclaim_s=ours_s)
    table = Table(
        alive("b", 10, 2, old), fate(2, "b", "c"), dead_node_reclaim_time_s=general_s, fast_lane=lane
    )
    table.apply(alive("b", 77, 3, new))
    assert [each.name for each in table.ring.at(at(77).host)] == ["b"] * moves
    assert (table.ring.partners.ring_size > 1) == bool(lane)


def test_a_peers_table_adds_only_living_members_and_revives_no_suspect():
    table = Table(DIED)
    states = [state(kind.word, 20 + kind, int(kind)) for kind in reversed(MemberState)]
    assert table.ring.merge([state("b", 10, 1, 2), *states], SOURCE, table.now) is None
    words = {
        name: view.state.word for name, view in table.ring.views().items() if name not in ("me", "c", "d")
    }
    assert words == {"b": "dead", "alive": "alive", "suspect": "suspect"}


@pytest.mark.parametrize(
    ("left", "kind", "vsn", "fits"),
    [
        (False, 0, "0105020000", False),
        (True, 2, "", True),
        (True, 0, "0105020000", False),
        (True, 0, "01050200", True),
    ],
)
def test_truncated_versions_count_as_zero(left, kind, vsn, fits):
    table = Table()
    if left:
        table = Table(*(Dead(1, name, name) for name in "bcd"))
        table.ring.leave(table.now)
    assert (
        table.ring.merge([state("e", 20, kind, vsn=bytes.fromhex(vsn))], SOURCE, table.now) is None
    ) == fits
    assert fits or table.context.counters.rejected == {RejectReason.INCOMPATIBLE: 1}


def test_an_assumed_member_is_passed_on_as_it_came():
    ring = Table().ring
    assumed = state("e", 20, incarnation=7)
    ring.assume([assumed], START)
    assert assumed in ring.states()


def test_a_suspicion_that_needs_one_confirmation_is_shortened_by_it():
    table = Table(SUSPECTED, suspicion_mult=3)
    unconfirmed = table.context.timers.next()
    table.apply(Suspect(1, "b", "d"))
    assert table.context.timers.next() < unconfirmed


def test_a_suspicion_does_not_expire_early_or_for_anybody_else():
    table = Table(SUSPECTED)
    for name in ("b", "c", "stranger"):
        table.ring.suspicion_expired(name, table.now)
    assert not table.take_gossip()


def test_a_node_that_has_left_still_learns_of_others():
    table = Table()
    table.ring.leave(table.now)
    assert "MemberJoined" in table.apply(alive("e", 20))


def test_a_leave_is_reported_once_and_only_after_it_was_gossiped():
    table = Table(DIED, Dead(1, "stranger", "c"))
    for _ in range(2):
        table.ring.leave(table.now)
        assert not table.context.outputs + table.calls
    assert table.take_gossip() == [encode(Dead(1, "me", "me"))]
    for name in "cd":
        table.apply(Dead(1, name, name))
    table.ring.leave(table.now)
    assert not of(LeaveDone, table.context.outputs)


@pytest.mark.parametrize(
    ("age_s", "incarnation", "earlier"), [(1, 2, True), (_YOUNG_S, 2, False), (_YOUNG_S, 3, True)]
)
def test_an_accusation_concerns_an_earlier_life_if_it_is_early_or_ahead(age_s, incarnation, earlier):
    table = Table()
    table.ring.leave(START)
    table.ring.come_back(START + 60)
    table.ring.suspect(Suspect(incarnation, "me", "b"), START + 60 + age_s)
    assert table.context.outputs == [Refuted(incarnation + 1, "b", earlier)]


@pytest.mark.parametrize("withdrawn", [False, True])
def test_metadata_that_is_advertised_already_costs_no_incarnation_and_no_wait(withdrawn):
    table = Table()
    meta = bytes(META_MAX_SIZE)
    assert table.first_gossip == [encode(alive("me", 1))]
    table.ring.set_meta(meta, START)
    assert table.take_gossip() == [encode(alive("me", 1, 2, meta))]
    if withdrawn:
        table.ring.set_meta(b"other", START)
        table.ring.set_meta(meta, START)
        table.ring.advertise_pending_meta(START + 60)
    table.ring.leave(START + 60)
    table.ring.come_back(START + 60)
    table.ring.set_meta(b"new", START + 60)
    assert table.take_gossip() == [encode(alive("me", 1, 4, b"new"))]


def test_only_the_latest_expired_members_are_remembered_and_this_node_never_expires():
    table = Table()
    names = [f"n{number}" for number in range(_FORMER_MAX + 1)]
    table.ring.leave(START)
    for batch in (names[:1], *(names[first::16] for first in range(1, 17))):
        table.ring.assume([state(name, 20) for name in batch], table.now)
        for name in batch:
            table.apply(Dead(1, name, "c"))
        table.apply("expire")
    assert set(table.ring.former) == {name for name in names if table.ring.gone(name, 1)} == set(names[1:])
    assert "me" in table.ring.views()


@pytest.mark.parametrize("count", [2, 10])
def test_random_members_are_distinct_and_wanted(count):
    ring = Table().ring
    names = [f"n{number}" for number in range(12)]
    ring.assume([state(name, 20) for name in names], START)
    assert [each.name for each in ring.order] != list(ring.members), "the probe order is random"
    draws = [[each.name for each in ring.pick(count, lambda each: each.name in names)] for _ in range(100)]
    assert all(len(draw) == len(set(draw)) == count for draw in draws)
    assert set().union(*draws) == set(names)
    assert count == 2 or all(len(ring.pick(16, bool)) == 16 for _ in range(10))
