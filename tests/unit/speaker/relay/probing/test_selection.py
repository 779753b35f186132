"""Which nodes are probed in a large cluster, and what is assumed about the others."""

import pytest

from announcer.relay.probes import Kind
from speaker.relay.probing import majority, targettable
from speaker.relay.probing.majority import SAMPLE_ABSENT
from speaker.relay.probing.nodeprobes import STEADY_S
from speaker.relay.probing.selection import ALL_UP_TO, LINGER_S, LINK_SAMPLE, RESTART_S, SAMPLE, Needs
from speaker.relay.probing.targets import RETRY_S, assumed_target, working_links
from speaker.relay.probing.verdicts import State
from speaker.relay.topology import NodeAddresses, Place
from tests.unit.speaker.relay.common import GRACE_S
from tests.unit.speaker.relay.probing.probes_bench import (
    ALIVE,
    CLIENTS,
    DEAD,
    DUAL,
    LAN,
    LAN6,
    LEFT,
    ROUTED,
    SECOND,
    SUSPECT,
    THIRD,
    Network,
    address,
    names,
    node,
)


class Large(Network):
    """`needed` has the nodes for each field of `Needs`. The `idle` ones are not in the sample."""

    def __init__(self, count=ALL_UP_TO, links=(LAN,), **options):
        self.needed = {field: set() for field in Needs._fields}
        super().__init__(
            count, links, needs=Needs(*(each.__contains__ for each in self.needed.values())), **options
        )
        self.sample = sorted(self.probed)
        self.idle = [name for name in self.names if name not in self.sample]
        self.run(1)

    @property
    def relaying(self):
        return set(self.results.proven.get(LAN, ()))

    def need_briefly(self, *nodes):
        self.needed["always"].update(nodes)
        self.probes.table.select(nodes, self.now)
        self.needed["always"].clear()


@pytest.mark.parametrize(
    ("options", "count"),
    [
        ({"count": ALL_UP_TO - 1, "links": ROUTED, "plain": ["n1"]}, ALL_UP_TO - 1),
        ({"links": ROUTED}, SAMPLE),
        ({"ring": False}, ALL_UP_TO),
        ({"plain": ["n1"]}, ALL_UP_TO - 1),
    ],
)
def test_the_number_of_probed_nodes(options, count):
    assert len(Large(**options).probed) == count


@pytest.mark.parametrize("first", [LAN, None])
def test_a_small_segment_is_probed_fully_and_a_large_one_by_a_sample(first):
    network = Large(ALL_UP_TO + SAMPLE, (first,))
    network.set_nodes(**{name: node(name, (first, SECOND)) for name in network.idle})
    assert len(network.probed) == SAMPLE + LINK_SAMPLE
    assert network.run(1).results.proven[SECOND].keys() == {*network.idle}
    name = min({*network.idle} - network.probed)
    network.set_nodes(**{name: node(name, (first,))})
    assert network.probed == {*network.names} - {name}
    assert name not in network.results.proven[SECOND]


def test_the_sample_replaces_nodes_that_are_deleted_or_lose_their_speaker():
    network = Large(ALL_UP_TO + 4)
    first, second, third, *_ = network.sample
    network.report(LEFT, first)
    network.probes.set_speakers({*network.names} - {first, second}, network.now)
    assert len(network.probed) == SAMPLE + 1
    network.report(LEFT, second)
    assert len(network.probed) == SAMPLE + 2
    idle = min({*network.idle} - network.probed)
    network.set_nodes(**{third: None, idle: None})
    assert len(network.probed) == SAMPLE + 3
    assert network.relaying == {*network.names} - {third, idle}


@pytest.mark.parametrize(
    ("states", "needs"),
    [
        ([SUSPECT], {"always"}),
        ([LEFT], {"always", "outside_ring"}),
        ([DEAD], {"always", "outside_ring", "at_death", "while_down"}),
        ([LEFT, ALIVE], {"always"}),
        ([DEAD, ALIVE], {"always", "at_join"}),
        ([DEAD, LEFT], {"always", "outside_ring"}),
    ],
)
def test_the_needs_for_which_a_members_new_state_starts_probes(states, needs):
    network = Large()
    nodes = dict(zip(Needs._fields, network.idle, strict=False))
    for need, name in nodes.items():
        for state in states[:-1]:
            network.report(state, name)
        network.needed[need] |= {name, "unlisted"}
        network.report(states[-1], name)
    network.report(states[-1], "unlisted")
    assert {need for need, name in nodes.items() if name in network.probed} == needs
    assert (nodes["always"] in network.relaying) == (DEAD not in states[:-1])
    assert (nodes["at_join"] in network.relaying) == (DEAD not in states)
    assert not network.probes.settled
    assert network.run(0).probes.settled


@pytest.mark.parametrize("need", ["always", "at_join"])
def test_a_new_node_that_is_needed_must_pass_a_relay_probe(need):
    network = Large()
    network.report(ALIVE, "n200")
    old = network.idle[0]
    network.needed[need] |= {"n200", old}
    network.set_nodes(n200=node("n200"))
    assert (network.states("n200"), network.relaying) == ({State.PROBING}, {*network.names})
    assert (old in network.probed) == (need == "always")


def test_a_foreign_member_is_probed_and_never_assumed_to_relay():
    network = Large()
    name = network.idle[0]
    selection = network.probes.table.selection
    for foreign in True, False:
        selection.set_foreign(name, foreign=foreign)
        network.report(ALIVE, name)
        network.run(3 * STEADY_S)
        assert (name in network.probed, selection.is_assumed(name)) == (foreign, not foreign)


def test_speakers_outside_the_ring_are_assumed_to_relay_for_the_time_of_a_restart():
    *unseen, left, back = Large().idle[:4]
    network = Large(unseen=unseen)
    network.report(LEFT, back)
    network.run(2 * STEADY_S).report(LEFT, left)
    network.report(ALIVE, back)
    network.set_nodes(n200=node("n200"))
    network.now += RESTART_S - 4 * STEADY_S
    for gone in [], unseen, [*unseen, left]:
        network.run(2 * STEADY_S - 2 * (not gone)).wake()
        assert network.relaying == {*network.names} - {*gone}


@pytest.mark.parametrize("silent", ["unseen", "member", "dead"])
def test_one_silent_speaker_that_was_never_seen_ends_the_trust_in_all_of_them(silent):
    other = Large()
    name = other.sample[0]
    (*unseen, left) = other.idle[:3]
    network = Large(unseen=unseen + [name] * (silent == "unseen"), lost=[name] * (silent == "member"))
    network.report(LEFT, left)
    if silent == "dead":
        network.cut(name)
    elif silent == "unseen":
        network.need_briefly(unseen[0])
        network.lost.add(unseen[0])
    network.run(1)
    assert {*network.names} - network.relaying == {*(unseen if silent == "unseen" else [name])}
    assert network.results.dead == ({name} if silent == "dead" else set())


def test_probes_end_when_nothing_needs_them_but_not_for_a_failing_member():
    network = Large(links=DUAL)
    network.probes.set_paths({SECOND: LAN, THIRD: LAN}, network.now)
    nodes = network.idle[:6]
    _, half, no_relay, filtering, avoided, dead = nodes
    network.need_briefly(*nodes)
    network.needed["while_down"] |= {avoided, nodes[0]}
    network.lost = {address(half, LAN6), (no_relay, Kind.PROOF), (filtering, CLIENTS[THIRD])}
    network.cut(avoided).cut(dead, state=LEFT)
    assert dead in network.run(GRACE_S + LINGER_S).probed
    assert network.run(2 * STEADY_S).probed == {*network.sample, half, no_relay, filtering, avoided}
    for link in DUAL:
        assert {*nodes} & network.results.proven[link].keys() == {nodes[0], filtering} | (
            {half} if link == LAN else set()
        )
    assert not network.record(STEADY_S).times(nodes[0])


@pytest.mark.parametrize("event", ["need", "ring", "release", "other Node"])
def test_probes_linger_after_the_last_reason_for_them(event):
    network = Large(links=ROUTED)
    name = network.idle[0]

    def try_probe_after(seconds):
        network.run(seconds).probes.probe_now(name, network.now)
        return network.now in network.run(0).times(name)

    network.need_briefly(name)
    assert try_probe_after(0)
    if event == "need":
        network.needed["always"].add(name)
        assert try_probe_after(1)
        network.needed["always"].clear()
    elif event == "ring":
        network.run(1).report(ALIVE, name)
    elif event == "release":
        assert not try_probe_after(LINGER_S + 1)
        network.need_briefly(name)
    else:
        network.run(1).set_nodes(n200=node("n200", ROUTED))
    assert try_probe_after(2 * RETRY_S)
    assert try_probe_after(LINGER_S - 0.5) == (event != "other Node")
    assert not try_probe_after(1)


def test_a_node_that_outlives_its_speaker_is_assumed_to_relay_after_its_last_probe():
    network = Large(ALL_UP_TO + 1, plain=["n1"])
    crashed, left = network.idle[1:3]
    network.need_briefly("n1", crashed, left)
    network.report(DEAD, crashed)
    network.report(LEFT, left)
    assert network.run(LINGER_S + 1).probed == {*network.sample}
    for seconds, gone in (0, []), (RESTART_S - LINGER_S, [left]), (LINGER_S, [left, crashed]):
        network.now += seconds
        network.wake()
        assert {*network.names} - network.relaying == {"n1", *gone}


def test_deaths_start_probes_only_up_to_a_limit(monkeypatch):
    monkeypatch.setattr(targettable, "MOST_NODES", SAMPLE + 2)
    unneeded, *unseen, member = sorted(Large().idle)[:5]
    network = Large(unseen=[unneeded, *unseen])
    network.needed["while_down"] |= {*network.names} - {unneeded}
    network.needed["at_join"].add(member)
    network.report(DEAD, network.sample[0])
    network.probes.table.check_earlier_deaths(network.now)
    network.report(DEAD, member)
    assert network.probed == {*network.sample, *unseen[:2]}
    network.report(ALIVE, member)
    assert len(network.probes.describe()) == SAMPLE + 3


@pytest.mark.parametrize("absent", [SAMPLE_ABSENT, SAMPLE_ABSENT + 1])
def test_the_wide_sample_is_probed_only_while_too_many_nodes_are_absent(absent):
    network = Large(links=ROUTED)
    network.cut(*network.sample[:absent]).run(1)
    assert (len(network.probed) > SAMPLE, network.results.majority) == (absent > SAMPLE_ABSENT, True)
    network.lost.clear()
    network.report(ALIVE, *network.sample)
    assert network.run(4 * STEADY_S).probed == {*network.sample}


def test_an_isolated_node_takes_no_majority_from_the_wide_samples_earlier_replies():
    network = Large(links=ROUTED)
    network.need_briefly(*network.idle)
    network.run(1).lost.update(network.idle)
    network.cut(*network.sample)
    assert network.run_until(lambda: not network.results.majority) == pytest.approx(majority.MISSES * RETRY_S)


def test_nodes_of_the_wide_sample_are_pinged_again_if_they_were_already_probed():
    network = Large(links=ROUTED)
    network.need_briefly(*network.idle)
    network.run(1).cut(*network.sample)
    assert network.run(1).results.majority


def test_probes_shrink_to_the_sample_when_the_ring_starts():
    network = Large(links=ROUTED, ring=False)
    network.probes.set_members(network.members, network.now)
    assert len(network.run(3 * STEADY_S).probed) == SAMPLE


def test_all_nodes_are_needed_by_default():
    assert len(Network(ALL_UP_TO).probed) == ALL_UP_TO


def test_an_unprobed_member_relays_again_when_it_returns():
    network = Large()
    for state in DEAD, ALIVE:
        network.report(state, network.idle[0])
        assert (network.idle[0] in network.relaying) == state.present


def test_an_assumption_does_not_show_that_a_link_works():
    assert not working_links([assumed_target(Place("n1", address("n1"), LAN), 0, relays=True, answers=True)])


@pytest.mark.parametrize("firewall", [False, True])
def test_a_node_that_was_not_probed_is_dead_only_if_it_would_have_answered_until_now(firewall):
    nodes = Large().idle[:4]
    member, left, long_dead, unseen = nodes
    network = Large(unseen=[unseen], lost=names(ALL_UP_TO) if firewall else nodes)
    network.report(LEFT, left)
    network.report(DEAD, long_dead)
    network.need_briefly(*nodes)
    assert bool(network.relaying) != firewall
    results = network.cut(member).run(1).results
    assert (results.avoided, results.dead) == ({*nodes}, set() if firewall else {member, left})


def test_members_without_an_address_are_not_sampled():
    network = Large()
    added = names(2 * ALL_UP_TO)[ALL_UP_TO:]
    network.set_nodes(**dict.fromkeys(added, NodeAddresses(frozenset(), None)))
    network.report(ALIVE, *added)
    assert network.probes.records.has_majority()


def test_a_fresh_majority_takes_one_ping_to_each_node_of_the_sample():
    network = Large(links=ROUTED)
    network.need_briefly(*network.idle)
    assert not network.run(1).probes.records.has_majority(network.now)
    network.probes.ping_all(network.now)
    network.record(0)
    assert (len(network.sent), network.probes.records.has_majority(network.now)) == (SAMPLE, True)
