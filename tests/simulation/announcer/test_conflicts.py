"""A cluster beside another host that has the same addresses.

VIPRING_SCHEDULES and VIPRING_SEED are as in test_claims.py.
"""

import os
from bisect import bisect_left
from functools import partial
from ipaddress import IPv4Interface

import pytest

from announcer.layer2.claims.hostpolls import POLLS_PER_S, SILENCE_S
from announcer.layer2.wire import signed
from announcer.layer2.wire.frame import BROADCAST, is_unspecified
from tests.seed import chosen_seed
from tests.simulation.announcer.api import node_change
from tests.simulation.announcer.faults import TAKEN_S, Trial
from tests.simulation.announcer.schedule import Fault, Schedule
from tests.simulation.announcer.switch import USUAL_AGEING_S

SCHEDULES = int(os.environ.get("VIPRING_SCHEDULES", "4"))
OLD_MAC = bytes.fromhex("0200000000a1")
STANDBY_MAC = bytes.fromhex("0200000000a2")
OLD_FAILOVER_S = 7.0
FAMILIES = pytest.mark.parametrize("version", [4, 6])


class Cluster(Trial):
    """Running speakers without Services, and an operator's steps. `frames` has each frame of a node, with its time."""

    def __init__(self, *, seed=1, nodes=3, version=4, loss=0.0, arp_limit=0):
        super().__init__(
            Schedule(
                seed=seed,
                nodes=nodes,
                plain=0,
                local=False,
                loss=loss,
                suppressing=False,
                stripping=False,
                ageing_s=USUAL_AGEING_S,
                faults=(),
                version=version,
                arp_limit=arp_limit,
            )
        )
        self.nodes = self.segment.nodes
        self.run = self.segment.run
        self.frames = []
        self.segment.conflicted = lambda *_: None
        self.segment.sends = lambda node, frame: self.frames.append((self.segment.now, node, frame))
        for node in self.nodes:
            self._meet(node, node.life)
        self.run(2.0)

    def add(self, count, *, foreign, local=False):
        """Create Services. `foreign`: another host has their addresses already."""
        for first in range(count):
            for change in self.segment.api.add(local=local, first=first):
                self._tell(change, (0.0, 0.05))
        self.addresses = [web.address for web in self.segment.api.webs]
        self.hold(OLD_MAC if foreign else None)
        self.run(3.0 + count * bool(self.schedule.arp_limit))
        return self

    def record(self, *, unannounced):
        """The controller records on the Services whether their addresses have been announced."""
        for web in self.segment.api.webs:
            self._tell(web.comes(unannounced=unannounced), (0.0, 0.0))

    def hold(self, mac):
        """From now on the other host has all addresses at this MAC, or none."""
        self.segment.foreign = {address.packed: mac for address in self.addresses if mac}

    def suffer(self, kind, node, lasts=2.0, *, then=3.0):
        self._begin(Fault(at=0.0, kind=kind, node=self.nodes.index(node), lasts=lasts))
        self.run(then)

    def roll_out(self, nodes=None):
        for node in nodes or self.nodes:
            self.suffer("leave", node)

    def old_host_fails_over(self):
        mac = STANDBY_MAC if OLD_MAC in self.segment.foreign.values() else OLD_MAC
        self.hold(None)
        self.segment.at(OLD_FAILOVER_S, partial(self.hold, mac))

    def restart_switch(self, seconds, *, loses_carrier):
        """The switch forwards nothing for so long. A lost carrier returns after a third of that time."""
        self.segment.lans[1].outage = True
        if loses_carrier:
            self._set_carriers(up=False)
            self.segment.at(seconds / 3, partial(self._set_carriers, up=True))
        self.run(seconds)
        self.segment.lans[1].outage = False

    def _set_carriers(self, *, up):
        for node in self.nodes:
            views = [node.ports[1].view] if up else []
            node.core.set_interfaces(views, now=self.segment.now)
            node.follow()

    def narrow_subnets(self):
        """The nodes' subnet no longer contains the Services' addresses."""
        for node in self.nodes:
            port = node.ports[1]
            port.view = port.view._replace(addresses=(IPv4Interface(f"{port.view.addresses[0].ip}/24"),))
        self._set_carriers(up=True)
        self.run(1.0)

    def harmful_probes(self):
        """The frames for the first address that dhcpcd counts as conflicts."""
        return [
            frame
            for _, _, frame in self.frames
            if frame.target_ip == self.addresses[0].packed
            and frame.destination == BROADCAST
            and is_unspecified(frame.sender_ip)
        ]

    def probe_owners(self):
        return [len(self.segment.probe_owners(address)) for address in self.addresses]

    def lasting_owners(self):
        """Like `probe_owners`, but wait out the millisecond of a handover in which both nodes answer."""
        if max(self.probe_owners()) > 1:
            self.run(0.01)
        return self.probe_owners()

    def elected(self):
        return next(
            node for node in self.nodes if node.name == self.segment.api.ranking(self.addresses[0])[0]
        )

    def ever_announced(self):
        return any(
            frame.sender_ip == address.packed for _, _, frame in self.frames for address in self.addresses
        )

    def run_and_capture_requests(self, seconds):
        """Run, and return the nodes' requests for the Services' addresses."""
        self.frames.clear()
        self.run(seconds)
        packed = {address.packed for address in self.addresses}
        return [frame for _, _, frame in self.frames if frame.target_ip in packed]

    def disturb(self):
        """Play a random routine operation or fault, and wait until it is over."""
        rng = self.segment.rng
        kind = rng.choice(["rollout", "maintenance", "die", "stall", "hang"])
        if kind == "rollout":
            self.roll_out(rng.sample(self.nodes, len(self.nodes)))
        else:
            lasts = rng.uniform(0.3, 4.0)
            self.suffer(kind, rng.choice(self.nodes), lasts, then=lasts + 3.0)


@FAMILIES
def test_an_address_is_polled_for_by_unicast_and_taken_after_ten_silent_seconds(version):
    cluster = Cluster(version=version).add(3, foreign=True)
    polls = [frame.destination for frame in cluster.run_and_capture_requests(30.0)]
    assert polls == [OLD_MAC] * 3 * 30
    cluster.hold(None)
    assert BROADCAST in {frame.destination for frame in cluster.run_and_capture_requests(SILENCE_S)}
    assert cluster.probe_owners() == [0] * 3
    cluster.run(TAKEN_S - SILENCE_S)
    assert cluster.probe_owners() == [1] * 3


@FAMILIES
def test_the_polls_follow_the_old_hosts_failover_even_if_another_node_is_elected_meanwhile(version):
    cluster = Cluster(version=version).add(3, foreign=True)
    cluster.old_host_fails_over()
    cluster.suffer("die", cluster.elected(), 5.0, then=15.0)
    assert not cluster.ever_announced()
    assert {frame.destination for frame in cluster.run_and_capture_requests(5.0)} == {STANDBY_MAC}


@FAMILIES
@pytest.mark.parametrize("nodes", [1, 3])
def test_a_host_that_answers_for_every_address_is_not_waited_for(version, nodes):
    cluster = Cluster(version=version, nodes=nodes)
    cluster.segment.host_since = cluster.segment.now
    cluster.add(3, foreign=False)
    assert cluster.probe_owners() == [1] * 3


@FAMILIES
@pytest.mark.parametrize("proxy_is_first", [True, False])
def test_a_real_holder_beside_a_proxy_is_waited_for_until_it_has_gone(version, proxy_is_first):
    cluster = Cluster(version=version)
    cluster.segment.foreign_delay_s = 0.02
    cluster.segment.host_since = cluster.segment.now if proxy_is_first else None
    cluster.add(3, foreign=True)
    cluster.segment.host_since = cluster.segment.now
    cluster.old_host_fails_over()
    cluster.run(2 * SILENCE_S)
    assert not cluster.ever_announced()
    cluster.hold(None)
    cluster.run(TAKEN_S)
    assert cluster.probe_owners() == [1] * 3


@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize("loses_carrier", [False, True])
@pytest.mark.parametrize("outage_s", [9.0, 90.0])
def test_the_count_of_silence_begins_again_after_a_restart_of_the_switch(nodes, loses_carrier, outage_s):
    cluster = Cluster(nodes=nodes).add(2, foreign=True)
    cluster.hold(None)
    cluster.restart_switch(outage_s, loses_carrier=loses_carrier)
    cluster.run(SILENCE_S - 1.0)
    cluster.hold(OLD_MAC)
    cluster.run(2 * SILENCE_S)
    assert not cluster.ever_announced()
    cluster.hold(None)
    cluster.run(TAKEN_S)
    assert cluster.probe_owners() == [1] * 2


def test_a_host_in_the_nodes_subnet_gets_no_broadcast_from_the_unspecified_address():
    cluster = Cluster().add(1, foreign=True)
    cluster.old_host_fails_over()
    cluster.run(70.0)
    cluster.suffer("die", cluster.elected(), 5.0, then=15.0)
    assert not cluster.ever_announced()
    assert cluster.harmful_probes() == []


def test_a_host_in_another_subnet_gets_one_broadcast_and_the_members_still_learn_of_the_wait():
    cluster = Cluster()
    cluster.narrow_subnets()
    cluster.add(1, foreign=True)
    cluster.hold(None)
    cluster.run(2.0)
    cluster.hold(OLD_MAC)
    cluster.run(130.0)
    assert len(cluster.harmful_probes()) == 1
    cluster.suffer("die", cluster.elected(), 10.0)
    assert len(cluster.harmful_probes()) == 2
    assert not cluster.ever_announced()


@pytest.mark.parametrize("foreign", [False, True])
def test_linuxs_proxy_arp_neither_withholds_an_address_nor_hides_its_holder(foreign):
    cluster = Cluster()
    cluster.segment.linux_proxy = True
    cluster.segment.foreign_delay_s = 0.04
    cluster.add(3, foreign=foreign)
    assert cluster.probe_owners() == [0 if foreign else 1] * 3
    cluster.hold(None)
    cluster.run(TAKEN_S)
    assert cluster.probe_owners() == [1] * 3


@FAMILIES
@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize("host_was_first", [False, True])
def test_a_restart_of_all_speakers_changes_nothing(version, nodes, host_was_first):
    cluster = Cluster(version=version, nodes=nodes).add(3, foreign=host_was_first)
    cluster.record(unannounced=host_was_first)
    cluster.hold(OLD_MAC)
    for node in cluster.nodes:
        cluster.suffer("die", node, 5.0, then=0.0)
    cluster.run(10.0)
    assert cluster.probe_owners() == [0 if host_was_first else 1] * 3
    assert cluster.ever_announced() is not host_was_first


def test_the_wait_ends_when_a_speaker_replaces_the_program_on_its_node():
    """A MetalLB speaker that was not in the ring had the addresses."""
    cluster = Cluster()
    last = cluster.nodes[-1]
    cluster.suffer("die", last, 20.0)
    cluster.roll_out(cluster.nodes[:-1])
    cluster.add(3, foreign=True).hold(last.ports[1].view.mac)
    cluster.run(3.0)
    assert not cluster.ever_announced()
    cluster.hold(None)
    cluster.run(7.0)
    assert cluster.probe_owners() == [1] * 3


def test_the_wait_outlasts_a_time_in_which_no_node_may_own_the_address():
    cluster = Cluster().add(1, foreign=True)
    cluster.roll_out()
    web = cluster.segment.api.webs[0]
    cluster._tell(web.endpoints(ready=False), (0.0, 0.05))
    cluster.run(90.0)
    cluster._tell(node_change("n1", maintenance=True), (0.0, 0.0))
    cluster._tell(web.endpoints(), (0.1, 0.2))
    cluster.run(3.0)
    assert not cluster.ever_announced()


def test_a_speaker_that_has_missed_the_notices_asks_the_others():
    cluster = Cluster().add(1, foreign=True)
    first, second, _ = cluster.segment.api.ranking(cluster.addresses[0])
    nodes = {node.name: node for node in cluster.nodes}
    nodes[second].responder.forget_history(cluster.addresses)
    cluster.suffer("die", nodes[first], 10.0)
    assert not cluster.ever_announced()


def test_without_notices_a_new_election_announces_the_address(monkeypatch):
    """The network strips signatures."""
    monkeypatch.setattr(signed.Signer, "notices", lambda *_: [])
    cluster = Cluster().add(1, foreign=True)
    cluster.suffer("die", cluster.elected(), 10.0, then=1.0)
    assert cluster.probe_owners() == [1]


@FAMILIES
def test_the_only_node_that_may_own_an_address_gets_it_back_after_all_speakers_were_replaced(version):
    cluster = Cluster(version=version).add(1, foreign=False, local=True)
    owner = cluster.elected()
    web = cluster.segment.api.webs[0]
    web.on = [owner.name]
    cluster._tell(web.endpoints(), (0.0, 0.0))
    cluster.run(70.0)
    cluster.hold(OLD_MAC)
    cluster.roll_out([*(node for node in cluster.nodes if node is not owner), owner])
    cluster.run(1.5)
    assert cluster.segment.probe_owners(web.address) == [owner.name]


def test_an_address_that_no_service_had_meanwhile_is_new_again():
    cluster = Cluster().add(1, foreign=False)
    web = cluster.segment.api.webs[0]
    cluster._tell(web.goes(), (0.0, 0.05))
    cluster.run(1.0)
    cluster.hold(OLD_MAC)
    cluster.frames.clear()
    cluster._tell(web.comes(), (0.0, 0.05))
    cluster.run(3.0)
    assert not cluster.ever_announced()


@pytest.mark.parametrize(("limit", "count", "most"), [(0, 50, 2 * POLLS_PER_S + 5), (15, 6, 10)])
def test_the_polls_for_many_addresses_are_bounded(limit, count, most):
    cluster = Cluster(nodes=1, arp_limit=limit).add(count, foreign=True)
    cluster.run(5.0)
    cluster.hold(None)
    cluster.run_and_capture_requests(SILENCE_S)
    times = [at for at, _, _ in cluster.frames]
    assert max(bisect_left(times, at + 1) - number for number, at in enumerate(times)) <= most
    assert cluster.probe_owners() == [0] * count
    cluster.run(2 * SILENCE_S)
    assert cluster.probe_owners() == [1] * count


def test_a_cluster_without_a_conflict_sends_no_notice(monkeypatch):
    monkeypatch.setattr(signed.Signer, "notices", lambda *_: pytest.fail("a notice"))
    cluster = Cluster().add(4, foreign=False)
    cluster.roll_out()
    cluster.suffer("die", cluster.elected(), then=5.0)
    assert cluster.probe_owners() == [1] * 4


def random_clusters():
    first = chosen_seed()
    for seed in range(first, first + SCHEDULES):
        yield (
            seed,
            Cluster(seed=seed, nodes=2 + seed % 3, version=(4, 6)[seed % 2], loss=0.01 * (seed % 5 == 0)),
        )


@pytest.mark.heavy
@pytest.mark.timeout(60 + 5 * SCHEDULES)
def test_no_operation_takes_another_hosts_address():
    for seed, cluster in random_clusters():
        cluster.add(4, foreign=True).record(unannounced=True)
        for _ in range(4):
            cluster.disturb()
        cluster.old_host_fails_over()
        cluster.suffer("maintenance", cluster.elected(), then=SILENCE_S + 3.0)
        assert not cluster.ever_announced(), f"VIPRING_SEED={seed}"
        cluster.hold(None)
        cluster.run(TAKEN_S)
        assert cluster.probe_owners() == [1] * 4, f"VIPRING_SEED={seed}"


@pytest.mark.heavy
@pytest.mark.timeout(60 + 5 * SCHEDULES)
def test_an_announced_address_fails_over_despite_a_later_host():
    for seed, cluster in random_clusters():
        cluster.add(4, foreign=False).hold(OLD_MAC)
        for _ in range(4):
            cluster.disturb()
            assert cluster.lasting_owners() == [1] * 4, f"VIPRING_SEED={seed}"
        cluster.roll_out()
        cluster.suffer("die", cluster.elected(), 10.0, then=1.5)
        assert cluster.probe_owners() == [1] * 4, f"VIPRING_SEED={seed}"
