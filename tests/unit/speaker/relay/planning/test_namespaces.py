"""The index of each namespace's endpoints, and the order in which addresses follow new probe results."""

import random
from collections import Counter

from announcer.relay.messages import Avoided, Dropped
from speaker.relay.planning.namespaces import Namespaces
from tests.seed import chosen_seed
from tests.unit.speaker.relay.common import ALL, VIP
from tests.unit.speaker.relay.planning.planner_bench import Bench, Rules, dead
from tests.unit.speaker.relay.simulated import endpoint, pod_ip


class Index(Namespaces):
    def __init__(self):
        self.bench = Bench()
        self.rules = Rules()
        super().__init__(self.bench.view)

    def set(self, address, ports=(), **hosts):
        """Each further argument names a namespace, and lists its Service's endpoints. Returns the cost."""
        for namespace, on in hosts.items():
            self.bench.set_service(f"s{int(address)}", address, on=on, namespace=namespace, ports=ports)
        self.bench.decide()
        views = [each for each in self.bench.view.cluster_views(address) if each.key.split("/")[0] in hosts]
        commands = []
        work = self.set_address(address.packed, views, commands, 0.0)
        self.rules.apply(commands)
        return work

    def work(self, limit=10**6):
        commands = []
        work = self.step(limit, commands, 0.0)
        self.rules.apply(commands)
        return work


def pod(namespace, node):
    return pod_ip(node) + ord(namespace) * len(ALL)


def places(*addresses):
    """The Services of an address share one filter, so each counts as being on the nodes of all."""
    return {(node, name) for hosts in addresses for name in hosts for on in hosts.values() for node in on}


def test_after_any_history_the_queries_describe_the_present_endpoints():
    rng = random.Random(chosen_seed())
    index = Index()
    state = {}
    touched = set()
    for _ in range(80):
        address = VIP + rng.randrange(3)
        hosts = {name: rng.sample(ALL, rng.randrange(3)) for name in rng.sample("abc", rng.randrange(3))}
        touched |= places(state.get(address, {}), hosts)
        state[address] = hosts
        index.set(
            address, **{name: [endpoint(node, pod(name, node)) for node in on] for name, on in hosts.items()}
        )
        possible = places(*state.values())
        assert {(node, name) for node in ALL for name in index.on(node)} == possible
        assert index.hosts_among(ALL) == set(filter(index.has_endpoint_on, ALL)) == dict(possible).keys()
        for node in ALL:
            found = index.endpoints_on(node, "a", set())
            assert (found is not None) == ((node, "a") in possible)
            listed = {pod("a", node).packed for each in state.values() if node in each.get("a", ())}
            assert {each.address for (each,) in found or ()} == listed
        if rng.random() < 0.5:
            assert set(index.take_touched(ALL)) == touched
            touched = set()


def test_only_the_addresses_with_an_endpoint_on_a_changed_node_are_queued_until_they_are_removed():
    index = Index()
    index.set(VIP, a=["n2", endpoint(None, pod_ip("n9"))], b=["n2"])
    index.set_probe_results(dead("n3"))
    assert not index.pending
    index.set_probe_results(dead("n2"))
    assert index.pending
    index.set(VIP)
    assert not index.pending


def test_an_edit_spares_the_flows_of_a_newly_listed_endpoint_unless_the_death_is_still_queued():
    index = Index()
    index.set(VIP, a=["n1", "n2"], b=["n1"])
    index.set_probe_results(dead("n2", "n3")._replace(own={"b": dead().default}))
    for hosts, reset in ((ALL[:2], True), (ALL[:3], False)):
        index.set(VIP, a=hosts, b=["n1"])
        assert [each.tcp for each in index.avoidance.take_flows()] == [reset]


def test_one_udp_port_keeps_a_service_from_dropping_on_a_disputed_node():
    index = Index()
    index.set_probe_results(dead("n2", "n3", disputed=["n2"]))
    index.set(VIP, [(53, "TCP"), (53, "UDP")], a=ALL)
    assert index.rules.of(Dropped) == {Dropped(VIP.packed, pod_ip("n3").packed)}


def test_without_endpoints_no_node_is_a_false_positive():
    index = Index()
    names = [f"n{number}" for number in range(3000)]
    assert not index.hosts_among(names)
    index.set(VIP, a=ALL)
    index.set(VIP, a=[])
    index.take_touched(())
    index.set(VIP, a=[], b=[])
    assert not index.take_touched(names)
    assert not index.hosts_among(names)


def test_an_address_may_have_exactly_the_most_endpoints(monkeypatch):
    monkeypatch.setattr("speaker.relay.planning.namespaces.MAX_AN_ADDRESS", 2)
    index = Index()
    for hosts, indexed in ((["n1", "n2"], {"n1", "n2"}), (["n1", "n2", "n2"], set())):
        index.set(VIP, a=hosts)
        assert index.hosts_among(ALL) == indexed


def test_the_cost_of_an_address_grows_with_its_endpoints_and_with_a_death():
    index = Index()
    few = index.set(VIP, a=["n2"])
    many = index.set(VIP, a=["n2"] * 200)
    index.set_probe_results(dead("n2"))
    after_death = index.set(VIP, a=["n2"] * 200)
    assert 0 < few < many < after_death


def test_a_step_ends_at_its_limit_and_gives_each_namespace_about_the_same_part():
    index = Index()
    for number in range(20):
        name = "ab"[number % 2]
        index.set(VIP + number, **{name: [endpoint("n2", pod(name, "n2"))]})
    index.set_probe_results(dead("n2"))
    each = index.work(1)
    assert len(index.rules.of(Avoided)) == 1
    assert index.work(9 * each) == 9 * each
    assert list(Counter(entry.endpoint for entry in index.rules.of(Avoided)).values()) == [5, 5]
    assert index.work() == 10 * each


def test_addresses_on_other_nodes_do_not_use_up_the_search_for_endpoints_to_probe(monkeypatch):
    monkeypatch.setattr("speaker.relay.probing.endpoints.MAX_READ", 1)
    index = Index()
    index.set(VIP, a=["n3"])
    index.set(VIP + 1, a=["n2"])
    assert index.endpoints_on("n2", "a", set())


def test_a_service_may_be_deleted_before_the_decider_has_followed():
    index = Index()
    index.set(VIP, a=ALL)
    views = index.bench.view.cluster_views(VIP)
    index.bench.remove_service(f"s{int(VIP)}", "a")
    index.set_address(VIP.packed, views, [], 0.0)
    assert not index.has_endpoint_on("n2")
