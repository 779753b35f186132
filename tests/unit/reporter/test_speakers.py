"""Which answers of the speakers count."""

import math

import pytest
from msgspec.structs import replace

from reporter.speakers import FOLLOWED, GAP_S, OVERDUE_S, POLL_TIMEOUT_S, RETRY_S, Ask, MemberList, Speakers


def member_list(node, *dead):
    return MemberList(
        node, "boot", frozenset({"n1", "n2", "n3"} - {*dead}), frozenset(dead), False, repr(dead), False, 5.0
    )


@pytest.fixture
def speakers():
    made = Speakers("n1")
    made.set_nodes({"n1": "a1", "n2": "a2", "n3": "a3"})
    made.follow(0.0)
    return made


def test_a_late_answer_to_an_earlier_request_does_not_replace_a_newer_one(speakers):
    for node in ("n1", "n2"):
        speakers.receive_member_list(Ask(node, "a", 11.0), member_list(node), 11.1)
        speakers.receive_member_list(Ask(node, "a", 10.0), member_list(node, "n3"), 11.2)
    assert (speakers.call_dead("n3", 11.0), speakers.call_alive("n3", 11.0)) == (False, True)


def test_news_that_ends_an_earlier_waiting_request_is_asked_for_again_at_once(speakers):
    speakers.receive_member_list(Ask("n1", "a1", 2.0), member_list("n1"), 2.1)
    speakers.receive_member_list(Ask("n1", "a1", 0.0, ""), member_list("n1", "n3"), 3.0)
    asks = speakers.follow(3.0)
    assert asks == [Ask("n1", "a1", 3.0, member_list("n1").revision)]


@pytest.mark.parametrize(("keepalive_at", "silent"), [(5.0, False), (15.0, True)])
def test_a_poll_that_times_out_counts_unless_the_speaker_has_answered_since_its_keepalive(
    speakers, keepalive_at, silent
):
    speakers.receive_member_list(Ask("n1", "a1", 10.0), member_list("n1"), 10.1)
    poll = Ask("n1", "a1", 0.0, member_list("n1").revision)
    speakers.receive_keepalive(poll, keepalive_at)
    speakers.record_failure(poll, "no answer", keepalive_at + POLL_TIMEOUT_S)
    assert ("n1" in speakers.silent()) == silent


def test_a_keepalive_restores_a_discarded_list_of_its_revision_but_renews_no_vote(speakers):
    accusing = member_list("n1", "n3")
    for node in ("n1", "n2"):
        speakers.receive_member_list(Ask(node, "a", 1.0), member_list(node, "n3"), 1.1)
    speakers.record_failure(Ask("n1", "a1", 2.0), "no answer", 4.0)
    assert not speakers.receive_keepalive(Ask("n1", "a1", 0.0, "older"), 5.0)
    assert not speakers.call_dead("n3", 1.0)
    assert speakers.receive_keepalive(Ask("n1", "a1", 1.2, accusing.revision), 6.2)
    assert (speakers.call_dead("n3", 1.0), "n1" in speakers.silent()) == (True, False)
    speakers.receive_member_list(Ask("n2", "a", 6.0), member_list("n2", "n3"), 6.3)
    assert not speakers.call_dead("n3", 1.1)


def test_a_speaker_that_a_keepalive_brings_back_among_the_polled_ones_keeps_its_list():
    speakers = Speakers("n1")
    nodes = frozenset(f"n{number}" for number in range(1, FOLLOWED + 2))
    speakers.set_nodes(dict.fromkeys(nodes, "a"))
    first, *_ = speakers.follow(0.0)
    speakers.receive_member_list(first, replace(member_list(first.node), alive=nodes), 0.1)
    (poll,) = speakers.follow(0.2)
    speakers.record_failure(Ask(poll.node, "a", 1.0), "no answer", 3.0)
    speakers.follow(3.0)
    assert poll.node not in speakers.followed
    assert not speakers.receive_keepalive(poll._replace(address="former"), 5.2)
    assert speakers.receive_keepalive(poll, 5.2)
    speakers.follow(5.2)
    assert (poll.node in speakers.followed, poll.node in speakers.silent()) == (True, False)


def test_speakers_that_agree_share_one_set_of_live_nodes(speakers):
    for node in ("n1", "n2", "n3"):
        speakers.receive_member_list(Ask(node, "a", 1.0), member_list(node), 1.1)
    assert len({id(each.member_list.alive) for each in speakers.voters(())}) == 1


def ring(size):
    made = Speakers("n1")
    names = [f"n{number + 1}" for number in range(size)]
    made.set_nodes(dict.fromkeys(names, "a"))
    made.follow(0.0)
    return made, names


def tell(speakers, node, alive, dead=(), **fields):
    told = replace(member_list(node, *dead), alive=frozenset(alive), **fields)
    speakers.receive_member_list(Ask(node, "a", 1.0), told, 1.1)


@pytest.mark.parametrize("size", range(2, FOLLOWED + 4))
@pytest.mark.parametrize("dead", [False, True])
def test_a_vote_needs_most_of_the_other_polled_speakers_in_recent_answers(size, dead):
    speakers, names = ring(size)
    node = max(names, key=lambda name: name not in speakers.followed)
    call = speakers.call_dead if dead else speakers.call_alive
    lists = ({*names} - {node}, [node, "stranger"]) if dead else (names,)
    others = [name for name in speakers.followed if name != node]
    for votes, name in enumerate([node, *others]):
        tell(speakers, name, *lists, gateway=True)
        assert (call(node, 1.0), call(node, 1.05)) == (votes > len(others) / 2, False)
        assert speakers.accused() == ({node} if dead and votes else set())


@pytest.mark.parametrize("size", range(1, FOLLOWED + 1))
@pytest.mark.parametrize("gateway", [False, True])
def test_a_speaker_needs_a_majority_or_of_two_nodes_its_gateway(size, gateway):
    speakers, names = ring(size)
    for count in range(1, size + 1):
        alive = {*names[:count]}
        tell(speakers, "n1", {*alive, "stranger"}, gateway=gateway)
        assert speakers.count_credible() == (count > size / 2 or (size == 2 and gateway))
        (voter,) = speakers.voters(())
        assert voter.needs == {name for name in names if size != 2 and len(alive - {name}) <= size / 2}


def test_new_nodes_and_addresses_apply_to_the_answers_so_far():
    speakers, names = ring(5)
    for name in names[:2]:
        tell(speakers, name, names[:2])
    speakers.set_nodes(dict.fromkeys(names[:3], "new"))
    tell(speakers, "n5", names)
    speakers.record_failure(Ask("n4", "a", 1.0), "gone", 1.1)
    assert (speakers.count_credible(), sorted(speakers.followed)) == (2, names[:3])
    assert speakers.take_asks(["n1"], 2.0) == [Ask("n1", "new", 2.0)]


@pytest.mark.parametrize("fault", ["accused", "failed", "cut off"])
def test_a_faulty_speaker_is_replaced_by_one_whose_old_answer_does_not_count(fault):
    speakers, names = ring(FOLLOWED + 1)
    (spare,) = {*names} - {*speakers.followed}
    (faulty, witness, *_) = speakers.followed
    tell(speakers, spare, names)
    tell(speakers, witness, names)
    asks = speakers.follow(1.1)
    assert asks == []
    if fault == "failed":
        speakers.record_failure(Ask(faulty, "a", 1.0), "refused", 1.1)
    else:
        tell(speakers, *((witness, names, [faulty]) if fault == "accused" else (faulty, [faulty])))
    asks = speakers.follow(2.0)
    assert asks == [Ask(spare, "a", 2.0, "")]
    assert (faulty in speakers.followed, speakers.count_credible()) == (False, 1)


def test_polls_and_other_requests_are_paced_separately(speakers):
    (ask,) = speakers.take_asks(["n1"], 1.0)
    speakers.record_failure(ask, "refused", 1.0)
    assert speakers.take_asks(["n1"], 1.0 + OVERDUE_S / 2) == []
    assert speakers.next_poll() == math.inf
    now = 1.0 + OVERDUE_S
    (ask,) = speakers.take_asks(["n1"], now)
    speakers.receive_member_list(ask, member_list("n1"), now)
    assert speakers.take_asks(["n1"], now) == [ask]
    assert speakers.next_poll() == math.inf
    speakers.record_failure(Ask("n1", "a1", 0.0, ""), "late", now)
    assert ("n1" in speakers.silent(), speakers.next_poll()) == (False, now + RETRY_S)
    now += RETRY_S
    (poll,) = speakers.follow(now)
    speakers.receive_member_list(poll, member_list("n1"), now)
    assert speakers.next_poll() == now + GAP_S
    speakers.record_failure(poll, "refused", now)
    assert speakers.silent()["n1"] == "refused"


def test_the_answer_of_another_nodes_speaker_is_a_failure(speakers):
    speakers.receive_member_list(Ask("n1", "a1", 1.0), member_list("n2"), 1.1)
    assert ("n2" in speakers.silent()["n1"], speakers.any_answered) == (True, False)
    assert all(speakers.silent().values())


def test_one_speaker_is_enough_for_resets_and_a_longer_grace_period():
    speakers, names = ring(3)
    tell(speakers, "n1", names, resets=True, grace_s=9.0)
    tell(speakers, "n2", names, grace_s=1.0)
    assert (speakers.any_answered, speakers.any_resets(), speakers.grace_s()) == (True, True, 9.0)
    assert (speakers.boot("n1", 1.0), speakers.boot("n1", 1.05)) == ("boot", None)
