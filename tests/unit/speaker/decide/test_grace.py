"""What a speaker announces while resources arrive one by one, on a clock that the test moves."""

import dataclasses
import random
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from structlog.testing import capture_logs

from cluster.annotations import FROM_POOL, RESERVED
from cluster.api.watch import Upserted
from cluster.config.orphans import GRACE_S
from cluster.config.resources.kinds import POOL
from cluster.config.sources import Sources
from cluster.objects import NodeAddress, NodeStatus
from election.order import Order
from speaker.decide.decider import Decider
from speaker.decide.grace import INFERRED_S
from speaker.options import SpeakerOptions
from speaker.statuspage import config_status
from speaker.watches import KubernetesWatches
from tests.resources import bgp, l2, peer, pool, sources
from tests.unit.speaker.builders import VIP, node, piece, service
from tests.unit.speaker.states import state

OTHER = "198.18.9.0/24"
NEW = "198.18.9.1"
ON_LAYER2 = {(str(VIP), "layer2")}


def web(address=str(VIP), annotations=((FROM_POOL, "a"),)):
    made = service("web", address)
    return replace(made, metadata=replace(made.metadata, annotations=dict(annotations)))


class Speaker:
    """The only speaker of a cluster, which reads the configuration before the Services."""

    def __init__(self, monkeypatch, *objects, shown=None, own=()):
        self.now = 0.0
        monkeypatch.setattr("speaker.watches.time", SimpleNamespace(monotonic=lambda: self.now))
        self.state = dataclasses.replace(state(), decider=Decider(node="n1", order=Order.CURRENT))
        self.decider = self.state.decider
        options = SpeakerOptions(node_name="n1")
        self.feed = KubernetesWatches(
            options=options, state=self.state, rng=random.Random(1), put=lambda call: call()
        )
        self.apply(*objects)
        self.decider.set_node(replace(node("n1"), status=NodeStatus(addresses=list(own))))
        self.decider.set_members(["n1"], "joined")
        self.decider.set_slice(piece("web", "n1"))
        self.show(shown or web())
        self.feed._mark_synced("services")
        self.feed._mark_synced("nodes")

    def apply(self, *objects):
        made = sources(pool())
        made.update_reading()
        made.set_resource(POOL, "a", None)
        self.feed.take_reading(sources(*objects, into=made).update_reading())
        return self.run_and_read(0)

    def show(self, each):
        self.feed._apply_service(Upserted(each, None))

    def run_and_read(self, seconds):
        """What is announced then."""
        self.now += seconds
        self.feed.retry_config()
        self.decider.take(self.now)
        return {
            (str(each.ip), each.protocol) for ip in self.decider.table for each in self.decider.offers(ip)
        }


GONE = {
    "shrunk": [pool(addresses=OTHER), l2()],
    "deleted": [l2()],
    "named": [l2("ipAddressPools: [a]"), pool(name="b", addresses=OTHER), bgp("ipAddressPools: [b]")],
    "labelled": [l2("ipAddressPoolSelectors: [{matchLabels: {lan: x}}]"), pool(name="b", addresses=OTHER)],
}


@pytest.mark.parametrize("objects", GONE.values(), ids=GONE)
def test_an_address_without_a_pool_is_announced_until_the_controller_takes_it(monkeypatch, objects):
    speaker = Speaker(monkeypatch, pool(), l2())
    with capture_logs() as lines:
        assert speaker.apply(*objects) == ON_LAYER2
        assert speaker.run_and_read(10 * GRACE_S) == ON_LAYER2
    assert "waitingForPool" in [line["event"] for line in lines]
    assert "grace period of 10 s" in speaker.decider.diagnose("default/web").notes[0]
    assert (speaker.state.config.error, speaker.state.api.update_errors) == (None, 0)
    speaker.show(service("web"))
    assert speaker.run_and_read(0) == set()
    assert speaker.decider.pool_of(VIP) is None


@pytest.mark.parametrize("objects", GONE.values(), ids=GONE)
def test_a_speaker_that_starts_in_the_grace_period_announces_the_address_too(monkeypatch, objects):
    speaker = Speaker(monkeypatch, *objects)
    assert speaker.run_and_read(GRACE_S) == ON_LAYER2
    assert speaker.run_and_read(INFERRED_S) == set()


@pytest.mark.parametrize(
    "given",
    [
        {"shown": web(annotations={})},
        {"shown": web(annotations={FROM_POOL: "a", RESERVED: "198.18.7.1"})},
        {"own": [NodeAddress("InternalIP", str(VIP))]},
    ],
)
def test_a_speaker_that_starts_announces_no_address_of_another_controller(monkeypatch, given):
    assert Speaker(monkeypatch, *GONE["shrunk"], **given).run_and_read(0) == set()


def test_a_speaker_that_starts_reads_the_reserved_address_from_the_service(monkeypatch):
    speaker = Speaker(
        monkeypatch, pool(), l2(), shown=web("198.18.0.12", {FROM_POOL: "a", RESERVED: str(VIP)})
    )
    assert speaker.run_and_read(0) == ON_LAYER2


def test_the_new_address_is_announced_at_once(monkeypatch):
    speaker = Speaker(monkeypatch, pool(), l2())
    speaker.apply(*GONE["shrunk"])
    speaker.show(web(NEW))
    assert speaker.run_and_read(0) == {(NEW, "layer2")}


@pytest.mark.parametrize("objects", [[pool()], [pool(name="renamed"), l2("ipAddressPools: [a]")]])
def test_a_lost_advertisement_stays_for_the_grace_period_and_a_new_one_counts_at_once(monkeypatch, objects):
    speaker = Speaker(monkeypatch, pool(), l2())
    speaker.apply(*objects)
    assert speaker.run_and_read(GRACE_S - 1) == ON_LAYER2
    assert speaker.apply(*objects, bgp(), peer()) == ON_LAYER2 | {(str(VIP), "bgp")}
    assert speaker.run_and_read(1) == {(str(VIP), "bgp")}


def test_a_speaker_that_starts_beside_an_invalid_bgp_object_owns_addresses_and_reports_it(monkeypatch):
    speaker = Speaker(monkeypatch, pool(), l2(), peer("passwordSecret: {name: later}"))
    assert speaker.run_and_read(0) == ON_LAYER2
    status = config_status(speaker.state)
    assert (speaker.state.config.is_lacking(), speaker.state.may_own(), status.stale) == (False, True, True)
    assert status.error.startswith("BGPPeer a: spec.passwordSecret")


def test_users_of_resources_are_told_of_a_missing_pool(monkeypatch):
    speaker = Speaker(monkeypatch)
    made = Sources()
    speaker.decider.config = None
    made.has_crds = True
    with capture_logs() as lines:
        speaker.feed.take_reading(made.update_reading())
    assert "There is no IPAddressPool in" in lines[0]["why"]
    assert "configmap" not in str(lines).lower()
