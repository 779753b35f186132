"""Which answers of the speakers count."""

import pytest

from reporter.speakers import Ask, MemberList, Speakers


def member_list(node, *dead):
    return MemberList(
        node, "boot", frozenset({"n1", "n2", "n3"} - {*dead}), frozenset(dead), False, repr(dead)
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
    assert speakers.follow(3.0) == [Ask("n1", "a1", 3.0, member_list("n1").revision)]


def test_speakers_that_agree_share_one_set_of_live_nodes(speakers):
    for node in ("n1", "n2", "n3"):
        speakers.receive_member_list(Ask(node, "a", 1.0), member_list(node), 1.1)
    assert len({id(each.member_list.alive) for each in speakers.voters(())}) == 1
