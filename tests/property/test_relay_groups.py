"""The incremental relay groups and rules equal a naive full computation, after any history."""

import hashlib
import random

import pytest
from msgspec.structs import replace

from announcer.relay.messages import Commit, DeleteFlows, NextHop
from announcer.relay.protocol import COMMANDS
from election import relay
from election.relay import LARGE, SMALL, GroupRule, Shortlist
from speaker.decide.views import EXCLUDE_LABEL
from speaker.relay.planning import formerowners, planner
from speaker.relay.probing.verdicts import State
from tests.property.relay_histories import SEED, VIPS, change
from tests.unit.speaker.relay.simulated import ALIVE, Cluster, addresses_of, endpoint, pod_ip


def naive_group(text, size, nodes, uncounted=(), weights=None, candidates=None, former=()):
    def digest(node):
        return hashlib.sha256(f"{node}#{text}".encode()).digest()

    group = []
    others = set() if candidates is None else nodes - candidates
    ranked = sorted(nodes, key=lambda node: (node in others, -(weights or {}).get(node, 0), digest(node)))
    for node in ranked:
        if len(group) < LARGE and sum(each not in uncounted for each in group) < size:
            group.append(node)
    spare = sorted(filter(others.__contains__, group), key=uncounted.__contains__)
    group = [node for node in group if node not in others]
    group += spare[: max(SMALL - len(group), 0)]
    group += [node for node in former if node not in group][: LARGE - len(group)]
    return tuple(sorted(group, key=digest))


def test_a_shortlist_always_has_the_group():
    rng = random.Random(SEED)
    names = [f"n{number}" for number in range(40)]

    def some(most):
        return frozenset(rng.sample(names, rng.randint(0, most)))

    for case in range(150):
        weights = {name: rng.randint(1, 2) for name in sorted(some(rng.choice([0, 8])))}
        rule = GroupRule(str(case), rng.choice([SMALL, LARGE]), rng.choice([None, some(40)]), weights)
        rule = replace(rule, candidates=rng.choice([None, some(5), some(40)]))
        former = tuple(sorted(some(rng.choice([0, 16]))))
        shortlist = Shortlist(rule, former)
        nodes = frozenset()
        uncounted = frozenset()
        for _ in range(30):
            before = nodes
            nodes = nodes ^ some(rng.choice([1, 3, 40]))
            removed = before - nodes
            assert shortlist.leaving(nodes) == rule.candidates_among(removed) | (removed & set(former)), SEED
            uncounted = rng.choice([uncounted, uncounted, frozenset(), some(40)])
            done = False
            if rng.random() >= 0.5:
                done = shortlist.try_removal(nodes, uncounted)
            if not done:
                shortlist.update(nodes, uncounted)
            admitted = nodes if rule.nodes is None else nodes & rule.nodes
            present = [node for node in former if node in nodes]
            naive = naive_group(rule.text, rule.size, admitted, uncounted, weights, rule.candidates, present)
            assert shortlist.group() == naive, SEED
        for node in sorted(nodes)[:5]:
            circle = sorted({*naive, node}, key=lambda each: relay.digest(each, rule.text))
            assert shortlist.next_hop(naive, node) == relay.next_hop(circle, node), SEED


@pytest.mark.parametrize("limited", [False, True])
def test_a_shortlist_foresees_whom_it_lists_and_loses_the_others_cheaply(limited):
    names = [f"n{number}" for number in range(20)]
    nobody = frozenset()
    for case in range(10):
        rule = GroupRule(f"{SEED}/{case}", SMALL, frozenset(names[3:]) if limited else None)
        shortlist = Shortlist(rule)
        nodes = nobody
        surprises = []
        for node in names:
            foreseen = shortlist.would_list(node)
            nodes = nodes | {node}
            shortlist.update(nodes, nobody)
            surprises += [foreseen] * (foreseen != (node in shortlist.listed))
        # The first node for which there is no room may be foreseen in vain.
        assert surprises in ([], [True]), SEED
        assert shortlist.try_removal(frozenset(shortlist.listed), nobody)


def record_hashes(monkeypatch):
    """Returns a list that gets a node's name each time it is hashed."""
    hashed = []
    digests = relay.digests
    digest = relay.digest

    def recording_digests(nodes, text):
        hashed.extend(nodes)
        return digests(nodes, text)

    def recording_digest(node, text):
        hashed.append(node)
        return digest(node, text)

    monkeypatch.setattr(relay, "digests", recording_digests)
    monkeypatch.setattr(relay, "digest", recording_digest)
    return hashed


def test_an_update_returns_about_how_many_hashes_it_has_computed(monkeypatch):
    hashed = record_hashes(monkeypatch)
    rng = random.Random(SEED)
    names = [f"n{number}" for number in range(40)]
    shortlist = Shortlist(GroupRule(str(SEED), SMALL))
    nodes = frozenset()
    for _ in range(200):
        hashed.clear()
        nodes ^= frozenset(rng.sample(names, rng.choice([1, 20])))
        count = shortlist.update(nodes, frozenset())
        assert len(set(hashed)) <= count <= 2 * len(set(hashed)) + 1, SEED


def test_a_node_that_returns_to_a_small_cluster_costs_no_hash():
    nodes = frozenset(f"n{number}" for number in range(5))
    nobody = frozenset()
    shortlist = Shortlist(GroupRule(str(SEED), SMALL))
    assert shortlist.update(nodes, nobody) == len(nodes)
    for now in (nodes - {"n1", "n2"}, nodes - {"n1"}, nodes):
        assert shortlist.update(now, nobody) == 0
        assert shortlist.group() == naive_group(str(SEED), SMALL, now), SEED


def test_a_spare_that_returns_does_not_overtake_a_node_that_came_meanwhile():
    ranked = naive_group(str(SEED), LARGE, {f"n{number}" for number in range(LARGE)})
    shortlist = Shortlist(GroupRule(str(SEED), SMALL))
    nodes = frozenset()
    newcomer = {ranked[SMALL]}
    for toggled in (set(ranked) - newcomer, ranked[SMALL + 1 :], newcomer, [ranked[SMALL + 1]], ranked[:1]):
        nodes = nodes.symmetric_difference(toggled)
        shortlist.update(nodes, frozenset())
    assert shortlist.group() == ranked[1 : SMALL + 1], SEED


def check(cluster, machine):
    """Compare one kernel with what follows from Kubernetes' objects and the state of the machines."""
    decider = machine.decider
    kernel = machine.kernel
    relaying = {
        name
        for name in cluster.nodes
        if cluster[name].powered and (cluster[name].foreign or cluster[name].kernel.entries)
    }
    excluded = {name for name, node in cluster.nodes.items() if EXCLUDE_LABEL in node.metadata.labels}
    off = {name for name, each in cluster.machines.items() if not each.powered}
    # A speaker that started after a Node's deletion knows nothing of it.
    off &= cluster.nodes.keys() | {each.node for each in machine.core.neighbours() if each.avoided}
    hops = {}
    avoided = set()
    may_drop = set()
    for address in decider.in_use():
        keys = [key.removeprefix("default/") for key in decider.users(address)]
        nodes = set()
        for key in keys:
            endpoints = cluster.slices[key].endpoints
            hosts = {each.node_name for each in endpoints}
            local = cluster.services[key].spec.external_traffic_policy == "Local"
            nodes |= hosts & relaying if local else relaying
            if not local and address.version == 4:
                avoided |= set(map(pod_ip, hosts & off))
                if any(each.conditions.ready and each.node_name not in off for each in endpoints):
                    may_drop |= {(address, pod_ip(each)) for each in hosts & off}
        text = decider.announced_for(f"default/{keys[0]}")[0]
        size = LARGE if address in VIPS[3:] else SMALL
        group = naive_group(text, size, relaying, excluded, candidates=nodes)
        places = naive_group(text, 1 + LARGE, {*group, machine.name}, set())
        after = (places + places)[places.index(machine.name) + 1]
        if after != machine.name:
            hops[address.packed] = addresses_of(after)[address.version == 6].ip.packed, len(group) > SMALL
    assert kernel.served == decider.in_use()
    assert {each.address: (each.via, each.large) for each in kernel.of(NextHop)} == hops
    assert kernel.avoided == avoided
    assert kernel.dropped <= may_drop


@pytest.mark.parametrize("history", range(4))
def test_the_rules_follow_from_the_state_of_the_cluster(history, monkeypatch):
    print(f"VIPRING_SEED={SEED}")
    monkeypatch.setattr(planner, "WORK_PER_SLICE", 100)
    # Former owners follow from the history. test_relay_edits.py has them.
    monkeypatch.setattr(formerowners, "LINGER_S", 5.0)
    # So does a dead member's vacant place, which tests/unit/speaker/relay/test_interruptions.py has.
    monkeypatch.setattr(planner, "VACANT_S", 2.0)
    rng = random.Random(f"{SEED}/{history}")
    cluster = Cluster(7, simulated=["n1", "n2", "n3"]).start_all()
    for _ in range(15):
        cluster.lost = lambda *_: rng.random() < 0.2
        for _ in range(rng.randint(1, 5)):
            change(cluster, rng)
            cluster.run(rng.choice([0, 0.01, 0.3]))
        cluster.lost = lambda *_: False
        cluster.run(12)
        for machine in cluster.running():
            check(cluster, machine)


def test_a_verdict_costs_few_hashes_and_one_commit(monkeypatch):
    cluster = Cluster(60, simulated=["n1"])
    count = 250
    for number in range(count):
        cluster.set_service(f"s{number}", VIPS[0] + number, on=["n2", "n3"])
    cluster.start_all()
    kernel = cluster["n1"].kernel
    hashed = record_hashes(monkeypatch)
    before = kernel.commits
    cluster.power_off("n2")
    cluster.run(0)
    assert (len(kernel.dropped), kernel.commits, hashed) == (count, before + 1, [])
    cluster["n2"].powered = True
    cluster.report("n2", ALIVE)
    cluster.run(1)
    assert ("n1", "n2", State.PROVEN) in cluster.changes[-2:]
    assert count <= len(hashed) <= 4 * count


def test_a_large_verdict_changes_all_groups_at_once_and_needs_few_frames(monkeypatch):
    monkeypatch.setattr(planner, "WORK_PER_SLICE", 300)
    cluster = Cluster(4, simulated=["n1"])
    count = 200
    for number in range(count):
        on = [endpoint("n2", pod_ip("n9") + number), "n3"]
        cluster.set_service(f"s{number}", VIPS[0] + number, on=on)
    cluster.start_all()
    kernel = cluster["n1"].kernel
    sent = []
    hops = []
    apply = kernel.apply

    def record_and_apply(command):
        sent.append(command)
        return apply(command)

    kernel.apply = record_and_apply
    cluster.after_commit = lambda: hops.append(kernel.of(NextHop))
    cluster.power_off("n2")
    cluster.run(0)
    assert len(hops) > 1
    assert all(each == hops[-1] for each in hops)
    assert len(kernel.dropped) == count
    assert list(map(type, sent[-count - 1 :])) == [Commit, *[DeleteFlows] * count]
    assert len(COMMANDS.encode(sent)) <= 6 * len(hops)
