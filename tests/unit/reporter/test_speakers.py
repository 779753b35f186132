"""Which answers of the speakers count."""

import pytest

from reporter.speakers import Ask, Opinion, Speakers


def opinion(node, *dead):
    return Opinion(node, "boot", frozenset({"n1", "n2", "n3"} - {*dead}), frozenset(dead), False, repr(dead))


@pytest.fixture
def speakers():
    made = Speakers("n1")
    made.set_nodes({"n1": "a1", "n2": "a2", "n3": "a3"})
    made.follow(0.0)
    return made


def test_a_late_answer_to_an_earlier_request_does_not_replace_a_newer_one(speakers):
    for node in ("n1", "n2"):
        speakers.receive_opinion(Ask(node, "a", 11.0), opinion(node), 11.1)
        speakers.receive_opinion(Ask(node, "a", 10.0), opinion(node, "n3"), 11.2)
    assert (speakers.call_dead("n3", 11.0), speakers.call_alive("n3", 11.0)) == (False, True)


def test_news_that_ends_an_earlier_waiting_request_is_asked_for_again_at_once(speakers):
    speakers.receive_opinion(Ask("n1", "a1", 2.0), opinion("n1"), 2.1)
    speakers.receive_opinion(Ask("n1", "a1", 0.0, ""), opinion("n1", "n3"), 3.0)
    assert speakers.follow(3.0) == [Ask("n1", "a1", 3.0, opinion("n1").revision)]


def test_speakers_that_agree_share_one_set_of_live_nodes(speakers):
    for node in ("n1", "n2", "n3"):
        speakers.receive_opinion(Ask(node, "a", 1.0), opinion(node), 1.1)
    assert len({id(each.opinion.alive) for each in speakers.voters(())}) == 1
