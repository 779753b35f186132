"""When the grace period of an address begins and ends, and which pings are answered in it."""

from ipaddress import ip_network

from cluster.annotations import FROM_POOL
from election.order import Order
from speaker.decide.decider import Decider
from speaker.decide.grace import ConfigGrace, ConfigWithGrace
from tests.edits import GONE, edited
from tests.unit.speaker.decide.racks import CONFIG, EDGE, LAN, WAN, advertising, balancer

WITHOUT_LAN = edited(CONFIG, {"pools name=lan": GONE})
FROM_LAN = {"metadata annotations": {FROM_POOL: "lan"}}


class Speaker:
    def __init__(self, *services):
        self.decider = Decider(node="n1", order=Order.CURRENT)
        self.grace = ConfigGrace(self.decider)
        for each in services:
            self.decider.set_service(each)

    def configure(self, written, now):
        """Return the addresses that are in a grace period afterwards."""
        self.decider.set_config(self.grace.set_config(written, now, listed=True))
        return set(self.grace.kept)

    def tick_and_read(self, now):
        if config := self.grace.handle_timer(now, listed=True):
            self.decider.set_config(config)
        return set(self.grace.kept)


def test_pings_are_answered_for_current_pools_and_for_kept_layer_2_addresses():
    lan, wan, edge = edited(CONFIG, {"pools * ping": True}).pools
    config = ConfigWithGrace(pools=(edge,), kept={LAN: lan, WAN: wan})
    assert list(config.pinged) == [ip_network("198.18.4.0/24"), ip_network("198.18.1.1/32")]


def test_the_timer_does_nothing_before_the_first_configuration():
    assert Speaker().grace.handle_timer(0.0, listed=True) is None


def test_a_starting_speaker_assumes_a_deleted_pool_for_thirty_seconds():
    speaker = Speaker(balancer([LAN], FROM_LAN))
    assert speaker.configure(WITHOUT_LAN, 100.0) == {LAN}
    assert speaker.tick_and_read(129.0) == {LAN}
    assert speaker.tick_and_read(131.0) == set()


def test_a_running_speaker_assumes_no_pool_for_a_new_service():
    speaker = Speaker()
    speaker.configure(WITHOUT_LAN, 0.0)
    speaker.decider.set_service(balancer([LAN], FROM_LAN))
    assert speaker.configure(WITHOUT_LAN, 1.0) == set()


def test_the_time_limit_of_an_assumed_pool_does_not_apply_to_a_later_deletion():
    speaker = Speaker(balancer([LAN], FROM_LAN))
    assert speaker.configure(WITHOUT_LAN, 0.0) == {LAN}
    assert speaker.configure(CONFIG, 1.0) == set()
    assert speaker.configure(WITHOUT_LAN, 100.0) == {LAN}


def test_grace_periods_that_overlap_end_each_at_its_own_time():
    speaker = Speaker(balancer([LAN, EDGE]))
    speaker.configure(CONFIG, 0.0)
    speaker.configure(advertising("lan"), 100.0)
    assert speaker.configure(advertising("edge", config=advertising("lan")), 105.0) == {LAN, EDGE}
    assert [speaker.tick_and_read(now) for now in (109.0, 111.0, 116.0)] == [{LAN, EDGE}, {EDGE}, set()]
