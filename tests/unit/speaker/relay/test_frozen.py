"""A node whose kernel answers leaves the relay groups once the ring, Kubernetes and its responder all say nothing."""

import pytest

from announcer.relay.messages import InGrace
from announcer.relay.probes import Kind
from gossip.fastlane.watch import WireAnswer
from speaker.announcer import ProbeResponder
from speaker.relay.planning.origins import node_numbers
from speaker.relay.probing.nodeprobes import STEADY_S
from speaker.relay.probing.verdicts import State
from tests.unit.speaker.relay.common import GRACE_S, to
from tests.unit.speaker.relay.freezing import Freezing
from tests.unit.speaker.relay.partitioned import node_ip
from tests.unit.speaker.relay.simulated import ALIVE, DEAD


@pytest.mark.parametrize(("options", "seconds"), [({}, GRACE_S), ({"grace_s": 20}, 19.5)])
def test_a_frozen_node_leaves_the_groups_after_the_grace_period_and_its_clients_are_probed(options, seconds):
    cluster = Freezing(**options).lose(10, ready="True")
    cluster.set_ready("Unknown")
    cluster.run(seconds - 0.1)
    assert (cluster.relays, cluster.kernel.client_probes) == (True, [])
    cluster.run(0.4)
    assert (cluster.relays, cluster.kernel.of(InGrace)) == (False, [])
    cluster.asked.clear()
    cluster.run(2 * STEADY_S)
    assert [each.node for each in cluster.kernel.client_probes] == [node_numbers(["n3"])["n3"]]
    assert {each.state for each in cluster["n1"].core.neighbours() if each.node == "n3"} == {State.ALIVE}
    assert cluster.asked.count(ProbeResponder("n3", node_ip("n3"))) == 2


def test_connections_to_its_pods_and_its_api_server_are_left_alone():
    cluster = Freezing()
    cluster.mark("n3")
    assert not cluster.lose(20).relays
    assert not any([cluster.kernel.avoided, cluster.kernel.deleted_flows, cluster.resets, cluster.refusals])


@pytest.mark.parametrize(("state", "ready"), [(DEAD, "True"), (DEAD, "False"), (ALIVE, "Unknown")])
def test_a_failed_speaker_or_kubelet_alone_changes_nothing(state, ready):
    cluster = Freezing().lose(20, state, ready)
    assert (cluster.relays, cluster.asked, cluster.kernel.client_probes) == (True, [], [])


@pytest.mark.parametrize("answer", [WireAnswer.ANSWERED, WireAnswer.NO_WIRE, None])
def test_a_node_stays_unless_its_responder_is_known_to_be_silent(answer):
    cluster = Freezing(answer=answer).lose(20)
    assert (cluster.relays, cluster.kernel.client_probes) == (True, [])


def test_one_answer_outweighs_lost_probes():
    cluster = Freezing().lose(2.5)
    for answer, seconds in (WireAnswer.ANSWERED, 1), (WireAnswer.SILENT, 20):
        cluster.answer = answer
        cluster.run(seconds)
    assert cluster.relays


@pytest.mark.parametrize("sign", ["ring", "Kubernetes", "responder"])
def test_any_sign_of_life_brings_the_node_back(sign):
    cluster = Freezing().lose(10)
    if sign == "ring":
        cluster.report("n3", ALIVE)
    elif sign == "Kubernetes":
        cluster.set_ready("True")
    else:
        cluster.answer = WireAnswer.ANSWERED
    cluster.run(0.05 if sign == "ring" else 2 * STEADY_S)
    assert cluster.relays
    assert cluster.lose(GRACE_S - 0.1).relays


def test_clients_are_probed_if_the_rules_expire_first():
    cluster = Freezing()
    cluster.lost = lambda sender, probe: probe.kind is Kind.PROOF and to("n3")(sender, probe)
    assert len(cluster.lose(1, ready="True").lose(GRACE_S + 0.3).kernel.client_probes) == 1


def test_the_responder_of_a_dead_or_booting_node_is_not_probed():
    cluster = Freezing()
    cluster.die("n3")
    cluster.lose(10)
    cluster["n3"].powered = True
    cluster["n3"].foreign = False
    cluster.run(20)
    assert not cluster.asked
