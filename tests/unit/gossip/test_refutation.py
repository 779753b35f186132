"""A suspicion and its refutation arrive even if their gossip was lost."""

import pytest

from gossip.outputs import SendDatagram
from gossip.wire.messages import Alive, Ping, Suspect
from tests.unit.gossip.helpers import of
from tests.unit.gossip.lane_bench import at, bench


def test_every_heartbeat_to_a_suspect_carries_the_suspicion():
    made = bench("peer")
    made.hear(Suspect(1, "peer", "x"))
    datagrams = of(SendDatagram, made.wait(0.35))
    sent = [[type(message) for _, message in made.messages([each])] for each in datagrams]
    pings = [kinds for kinds in sent if kinds[0] is Ping]
    assert len(pings) >= 3
    assert all(kinds == [Ping, Suspect] for kinds in pings)


@pytest.mark.parametrize(("source", "replies"), [(at(10), [(at(10), Alive)]), (at(11), [])])
def test_an_accuser_that_missed_the_refutation_gets_it_again(source, replies):
    made = bench("peer")
    made.hear(Suspect(1, "me", "peer"))
    made.wait_answered(3)
    sent = made.messages(made.hear(Suspect(1, "me", "peer"), source=source))
    assert [(to, type(message)) for to, message in sent] == replies
