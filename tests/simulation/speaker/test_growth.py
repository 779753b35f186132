"""No container grows while Services, namespaces, addresses and Nodes with new names come and go."""

from collections import Counter, deque

import pytest

from cluster.annotations import POOL_ANNOTATIONS
from speaker.decide.decider import Decider
from tests.simulation.speaker.decisions import NODES, Speaker
from tests.simulation.speaker.relay import FaultyCluster
from tests.unit.controller import builders
from tests.unit.controller.simulated import Cluster
from tests.unit.speaker.relay.simulated import ALIVE, DEAD

PACKAGES = ("speaker", "controller", "election", "cluster", "announcer")
CONTAINERS = dict | set | frozenset | list | tuple | deque
CYCLES = 12
"""Every variant of a cycle occurs in so many."""
REST_S = 700
"""Longer than the cores remember a deleted Node."""


def sizes(roots):
    """How many items the product's objects hold, with those of nested containers, by class and attribute."""
    found = Counter()
    seen = set()
    todo = [("", each) for each in roots]
    while todo:
        name, value = todo.pop()
        if id(value) in seen:
            continue
        seen.add(id(value))
        if isinstance(value, CONTAINERS):
            found[name] += len(value)
            items = (*value, *value.values()) if isinstance(value, dict) else value
            todo += [(name, each) for each in items]
        else:
            todo += [(f"{type(value).__name__}.{each}", getattr(value, each, None)) for each in fields(value)]
    return found


def fields(value):
    """The attributes of one of the product's objects. Other objects count as having none."""
    ours = [kind for kind in type(value).__mro__ if kind.__module__.partition(".")[0] in PACKAGES]
    slots = [name for kind in ours for name in getattr(kind, "__slots__", ())]
    return [*getattr(value, "__dict__", ()), *slots] if ours else []


def run_and_measure_growth(churn):
    """What is larger after the second series of cycles than after the first."""
    counts = []
    for first in (0, CYCLES):
        for number in range(first, first + CYCLES):
            churn.cycle(number)
        counts.append(sizes(churn.come_to_rest()))
    return dict(counts[1] - counts[0])


def addresses(number):
    """One in layer 2 and one of IPv6, or one for BGP."""
    host = number + 1
    return [f"198.18.1.{host}", f"2001:2::1:{host:x}"] if number % 2 else [f"198.19.0.{host}"]


class DecisionChurn:
    def __init__(self):
        self.speaker = Speaker()
        self.speaker.set_config("next hops")
        self.speaker.set_relaying(NODES)
        self.speaker.set_node("n1")

    def cycle(self, number):
        speaker = self.speaker
        name = f"s{number}"
        node = f"n{number + 10}"
        speaker.set_node(node)
        speaker.set_members(["n1", node])
        speaker.set_service(name, addresses(number), policy="Cluster" if number % 3 else "Local")
        speaker.set_pods(name, ready=["n1", node] if number % 6 else [node])
        speaker.decide(after_s=1)
        speaker.set_members(["n1"])
        speaker.decide(after_s=1)
        removals = [(speaker.delete_node, node), (speaker.delete_pods, name), (speaker.delete_service, name)]
        for remove, subject in removals if number % 4 < 2 else reversed(removals):
            remove(subject)
            speaker.decide()

    def come_to_rest(self):
        self.speaker.settle_and_read()
        return self.speaker.decider, self.speaker.bgp, self.speaker.layer2


class RelayChurn:
    """Only n1 has a speaker. Each new node hosts a Pod, and dies before it is deleted."""

    def __init__(self):
        cluster = FaultyCluster()
        self.cluster = cluster
        cluster.add_nodes(1)
        for node in ("n2", "n3"):
            self.join(node)
        cluster.set_service("web", "198.18.1.250", on=["n1", "n2"])
        cluster.start("n1")

    def join(self, node):
        self.cluster.set_node(node)
        self.cluster[node].foreign = True
        self.cluster.report(node, ALIVE)

    def cycle(self, number):
        cluster = self.cluster
        name = f"s{number}"
        node = f"n{number + 10}"
        self.join(node)
        cluster.set_service(
            name,
            *addresses(number),
            namespace=name,
            on=["n1", node],
            policy="Cluster" if number % 3 else "Local",
            spread=number % 6 < 2,
            ports=[(53, "UDP")],
        )
        cluster.wait(1)
        cluster[node].powered = False
        cluster.report(node, DEAD)
        cluster.wait(1 if number % 2 else 6)
        removals = [(cluster.remove_node, [node]), (cluster.remove_service, [name, name])]
        for remove, arguments in removals if number % 4 < 2 else reversed(removals):
            remove(*arguments)
            cluster.wait(0.5)
        del cluster.members[node]

    def come_to_rest(self):
        self.cluster.wait(REST_S)
        return self.cluster["n1"].decider, self.cluster["n1"].core


class ControllerChurn:
    """A Service is deleted with its address, while it is pending, in its grace period, or after that."""

    def __init__(self):
        self.cluster = Cluster(builders.resources(), builders.service())

    def cycle(self, number):
        cluster = self.cluster
        name = f"s{number}"
        cluster.core.set_namespace(builders.team(name, name))
        cluster.apply(builders.resources(builders.pool(name, f"198.18.1.{2 * number}/31")))
        wish = {POOL_ANNOTATIONS[0]: "missing"} if number % 3 == 0 else {}
        cluster.put(builders.service(name, namespace=name, annotations=wish))
        cluster.run_and_read_ips(0)
        if number % 2:
            cluster.apply(builders.resources())
            cluster.run_and_read_ips(1 if number % 4 == 1 else 60)
        cluster.core.remove_service(f"{name}/{name}")
        cluster.core.remove_namespace(name)

    def come_to_rest(self):
        self.cluster.run_and_read_ips(REST_S)
        return [self.cluster.core]


@pytest.mark.parametrize("churn", [DecisionChurn, RelayChurn, ControllerChurn])
def test_nothing_grows(churn):
    assert run_and_measure_growth(churn()) == {}


def test_nodes_that_are_never_forgotten_are_noticed(monkeypatch):
    monkeypatch.setattr(Decider, "remove_node", lambda *_: None)
    assert run_and_measure_growth(DecisionChurn())["Election._nodes"] == CYCLES
