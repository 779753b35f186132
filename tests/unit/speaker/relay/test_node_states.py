"""What the relay's core does about another node, and when.

These are the transitions of docs/internals/relay.md, seen from outside.
"""

from ipaddress import ip_address

import pytest

from announcer.relay.messages import InGrace, Rejected
from speaker.relay.probing.endpoints import MAX_ENDPOINTS
from tests.unit.speaker.relay.common import VIP, members
from tests.unit.speaker.relay.freezing import Freezing
from tests.unit.speaker.relay.partitioned import node_ip
from tests.unit.speaker.relay.simulated import ALIVE, DEAD, LEFT, SUSPECT, endpoint, pod_ip

POD = pod_ip("n3")


class Watched(Freezing):
    """n1 watches n3, which has an API server and a marked Pod."""

    def __init__(self, count=3, **options):
        super().__init__(count, **options)
        self.mark("n3")

    def effects(self):
        """What n1 does about n3 now, and what it has done that cannot be undone."""
        kernel = self.kernel
        found = {
            "relays": "n3" in members(self),
            "holds": kernel.of(InGrace),
            "avoids": POD in kernel.avoided,
            "drops": (VIP, POD) in kernel.dropped,
            "rejects": kernel.of(Rejected),
            "deleted": (POD, True) in kernel.deleted_flows,
            "probed": kernel.client_probes,
            "reset": any(not each.to_api for each in self.resets),
        }
        return {name for name, holds in found.items() if holds}

    def run_and_read(self, seconds):
        self.run(seconds)
        return self.effects()

    def cut(self, verdict_s=0.4, meanwhile=ALIVE):
        """n3 stops answering. The ring doubts it after 0.1 s."""
        self.sides = {"n3": 1}
        self.run(0.1)
        self.report("n3", meanwhile)
        self.run(verdict_s - 0.1)
        self.report("n3", DEAD)
        return self

    def heal(self):
        self.sides = {}
        self.report("n3", ALIVE)
        return self


SPARED = {"holds", "avoids", "drops"}
ENDED = {"deleted", "probed", "reset"}


def test_a_pause_of_three_seconds_ends_no_connection():
    cluster = Watched().cut()
    assert cluster.run_and_read(0) == SPARED
    assert cluster.run_and_read(2.6) == SPARED
    assert cluster.heal().run_and_read(0.1) == {"relays", "holds"}
    assert cluster.run_and_read(1.8) == {"relays", "holds"}
    assert cluster.run_and_read(0.7) == {"relays"}
    assert cluster.run_and_read(200) == {"relays"}


def test_a_death_ends_all_connections_after_five_seconds():
    cluster = Watched().cut()
    assert cluster.run_and_read(4.45) == SPARED
    assert cluster.run_and_read(0.25) == {"avoids", "drops", "rejects", *ENDED}
    assert cluster.run_and_read(600) == {"avoids", "drops", "rejects", *ENDED}


def test_a_freeze_ends_only_the_connections_through_the_node_once_kubernetes_has_noticed():
    cluster = Watched().lose(45, ready="True")
    cluster.set_ready("Unknown")
    assert cluster.run_and_read(4.4) == {"relays"}
    assert cluster.run_and_read(0.4) == {"probed"}
    assert cluster.run_and_read(200) == {"probed"}


@pytest.mark.parametrize("state", [DEAD, LEFT])
def test_the_end_of_a_speaker_changes_nothing(state):
    cluster = Watched()
    before = cluster.kernel.commits
    assert cluster.lose(80, state, ready="True").effects() == {"relays"}
    assert cluster.kernel.commits == before


def test_nothing_is_held_for_a_node_that_shuts_down():
    cluster = Watched()
    cluster.report("n3", LEFT)
    cluster.run(1)
    cluster.sides = {"n3": 1}
    assert cluster.run_and_read(1) == {"avoids", "drops"}
    assert cluster.run_and_read(4) == {"avoids", "drops"}
    assert cluster.run_and_read(1) >= ENDED


def test_the_grace_period_counts_from_a_late_verdict_of_the_ring():
    cluster = Watched().cut(verdict_s=4)
    assert cluster.run_and_read(4.45) == SPARED
    assert cluster.run_and_read(0.35) >= ENDED


def test_the_rings_suspicion_counts_towards_the_grace_period():
    cluster = Watched().cut(verdict_s=4, meanwhile=SUSPECT)
    assert cluster.run_and_read(1.3) == SPARED
    assert cluster.run_and_read(0.4) >= ENDED


def test_a_node_whose_speaker_has_left_is_not_frozen_without_its_kubelet():
    cluster = Watched().lose(80, LEFT)
    assert (cluster.effects(), cluster.asked) == ({"relays"}, [])


# Reboots


class Rebooted(Watched):
    """n3 was without power for two minutes, and its kernel answers again. Only `serving` Pods accept a SYN there."""

    def __init__(self, pods=(POD,), others=("n1", "n2"), protocol="TCP", target_ports=(8080,)):
        self.target_ports = target_ports
        self.closed_ports = set()
        self.serving = set()
        self.refuses = False
        self.others = others
        self.protocol = protocol
        super().__init__()
        self.list_pods(*pods)
        self.cut().run(120)
        self.past = self.kernel.client_probes[:], self.resets[:]
        self.sides = {}
        self["n3"].foreign = False
        self.run(10)
        self.kernel.deleted_flows.clear()

    def list_pods(self, *pods, ready=True):
        listed = [endpoint("n3", each, ready=ready) for each in pods]
        self.set_service(
            "web",
            VIP,
            on=[*self.others, *listed],
            ports=[(80, self.protocol)],
            target_ports=self.target_ports,
        )
        self.run(0)

    def start_speaker(self):
        self["n3"].foreign = True
        self.report("n3", ALIVE)
        return self

    def _probe(self, sender, probe):
        if probe.endpoint is None:
            super()._probe(sender, probe)
        elif probe.endpoint.port in self.closed_ports:
            sender.replies.append(probe._replace(refused=True))
        elif ip_address(probe.endpoint.address) in self.serving or self.refuses:
            sender.replies.append(probe._replace(refused=self.refuses))

    def run_and_read_avoided(self, seconds=0):
        """The endpoints that are avoided after this time. Their packets must be dropped too, and nothing be reset."""
        self.run(seconds)
        kernel = self.kernel
        assert kernel.dropped == {
            (VIP, each) for each in kernel.avoided if self.others and self.protocol == "TCP"
        }
        assert (kernel.of(Rejected), [each for each in kernel.deleted_flows if each[1]]) == ([], [])
        assert ([each for each in kernel.client_probes if not each.stop], self.resets) == self.past
        return kernel.avoided


@pytest.mark.parametrize("refuses", [False, True])
@pytest.mark.parametrize("boot_s", [20, 80, 280])
def test_old_pods_are_avoided_through_the_boot_and_for_two_minutes_after_the_speakers_return(boot_s, refuses):
    cluster = Rebooted()
    cluster.refuses = refuses
    seen = []
    cluster.after_commit = lambda: seen.append(cluster.kernel.dropped)
    assert cluster.run_and_read_avoided(boot_s) == {POD}
    assert cluster.start_speaker().run_and_read_avoided(119.9) == {POD}
    assert ("n3" in members(cluster), all(seen)) == (True, True)
    assert not cluster.run_and_read_avoided(0.1001)


def test_the_wait_for_a_speaker_ends_after_five_minutes():
    cluster = Rebooted()
    assert cluster.run_and_read_avoided(289) == {POD}
    assert cluster.run_and_read_avoided(11) == set()


@pytest.mark.parametrize("new", [[], [POD + 256]])
def test_a_removed_pod_stays_avoided_for_a_stale_kube_proxy_and_a_new_one_is_not(new):
    cluster = Rebooted().start_speaker()
    cluster.list_pods(*new)
    assert cluster.run_and_read_avoided() == {POD}
    assert cluster.run_and_read_avoided(119) == {POD}
    assert not cluster.run_and_read_avoided(2)


@pytest.mark.parametrize("speaker", [False, True])
@pytest.mark.parametrize("gap", ["removed", "not ready"])
def test_an_old_address_serves_as_soon_as_it_becomes_ready_again(gap, speaker):
    cluster = Rebooted(pods=(POD, POD + 256))
    if speaker:
        cluster.start_speaker()
    cluster.list_pods(*([POD] if gap == "not ready" else []), ready=False)
    assert cluster.run_and_read_avoided(10) == {POD, POD + 256}
    cluster.list_pods(POD)
    assert cluster.run_and_read_avoided() == {POD + 256}


@pytest.mark.parametrize("pod", [POD, node_ip("n3")], ids=["reused address", "host network"])
def test_a_pod_that_was_listed_throughout_serves_once_it_accepts_a_syn(pod):
    cluster = Rebooted(pods=(pod, POD + 256))
    assert cluster.run_and_read_avoided(20) == {pod, POD + 256}
    cluster.serving.add(pod)
    assert cluster.run_and_read_avoided(1) == {POD + 256}
    assert cluster.start_speaker().run_and_read_avoided(60) == {POD + 256}


@pytest.mark.parametrize("open_port", [80, 81, 82, 83])
def test_a_pod_serves_if_it_accepts_a_syn_on_any_of_four_ports(open_port):
    cluster = Rebooted(target_ports=(80, 81, 82, 83))
    cluster.closed_ports = set(cluster.target_ports)
    cluster.serving.add(POD)
    assert cluster.run_and_read_avoided(20) == {POD}
    cluster.closed_ports.remove(open_port)
    assert not cluster.run_and_read_avoided(1)


def test_many_pods_that_serve_are_all_found_quickly():
    pods = [POD + 256 * each for each in range(2 * MAX_ENDPOINTS)]
    cluster = Rebooted(pods=pods)
    cluster.serving.update(pods)
    assert not cluster.run_and_read_avoided(2)


@pytest.mark.parametrize("options", [{"others": ()}, {"protocol": "UDP"}], ids=["sole Pod", "UDP"])
def test_only_a_syn_is_dropped_and_only_while_another_endpoint_is_ready(options):
    cluster = Rebooted(**options)
    assert cluster.run_and_read_avoided(20) == {POD}
    cluster.list_pods()
    assert cluster.start_speaker().run_and_read_avoided(20) == {POD}


def test_a_second_death_during_the_wait_is_like_the_first():
    cluster = Rebooted().start_speaker()
    cluster.serving.add(POD)
    assert not cluster.run_and_read_avoided(10)
    cluster.serving.clear()
    assert cluster.cut().run_and_read(4.4) - ENDED == SPARED
    assert cluster.run_and_read(0.3) >= {"deleted", "rejects"}


@pytest.mark.parametrize(("later_s", "avoided"), [(1.4, set()), (2.6, {POD})])
def test_a_speaker_that_returns_within_two_seconds_of_its_node_ends_the_avoidance(later_s, avoided):
    cluster = Rebooted()
    cluster.sides = {"n3": 1}
    cluster.run(2)
    cluster.sides = {}
    cluster.run(later_s)
    assert cluster.start_speaker().run_and_read_avoided(1) == avoided
