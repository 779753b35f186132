"""A handover ends if the successor is not on the address's segment, and lasts while a successor there is only slow."""

import random

import pytest

from announcer.layer2.claims.book import HANDOVER_S
from announcer.layer2.claims.machine import OFFER_S
from announcer.layer2.claims.states import State
from announcer.layer2.messages import Confine, RepeatEvery, Sighted
from announcer.layer2.responder import LEASE_S
from announcer.layer2.segment.membertable import UNHEARD_S
from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import BROADCAST, REQUEST, Said
from tests.seed import chosen_seed
from tests.simulation.announcer.api import node_change
from tests.simulation.announcer.lans import IPV6
from tests.simulation.announcer.node import Node, member
from tests.simulation.announcer.segment import Segment

FIRST_LAN = {4: 1, 6: IPV6}
FAMILIES = pytest.mark.parametrize("version", FIRST_LAN)
LONG_S = UNHEARD_S + 10
"""Longer than any handover to a successor that is not heard."""


class Handover:
    """Two nodes with a working ring, and one address. `old` owns it after `start`, and `new` is next."""

    def __init__(self, *, version=4, lans=1, stripping=False, on=0):
        rng = random.Random(chosen_seed())
        self.segment = Segment(nodes=2, plain=0, rng=rng, version=version, lans=lans, stripping=stripping)
        # The Services take turns on the segments.
        for _ in range(on + 1):
            for change in self.segment.api.add(local=False, first=0):
                self.segment.api.change(change)
        self.address = self.segment.api.webs[on].address
        nodes = {node.name: node for node in self.segment.nodes}
        self.old, self.new = (nodes[name] for name in self.segment.api.ranking(self.address))

    def start(self):
        for node, other in ((self.old, self.new), (self.new, self.old)):
            self.segment.api.feed(node.decider)
            node.sees(member(other.name, alive=True, meta=other.meta))
            node.join()
        self.segment.run(8.0)
        assert self.probe_owners() == [self.old]
        return self

    def exclude_old(self, *nodes):
        """These nodes learn that `old` may own no address."""
        for node in nodes:
            node.learn(node_change(self.old.name, excluded=True))

    def probe_owners(self):
        answers = {node: node.probe(self.address) for node in (self.old, self.new)}
        return [node for node, answered in answers.items() if answered]

    def stall_old(self):
        self.old.stalled = True
        self.segment.run(0.4)
        self.old.resume()

    def has_ended(self, reason):
        last = [line for line in self.segment.story if f" {self.old.name} ClaimChanged" in line][-1]
        return self.old.claims.view(self.address) is None and reason in last


def separate(monkeypatch, lan, passes=lambda _: False):
    """On this segment, only the frames that `passes` accepts get from one node to the other. Both reach a gateway."""
    deliver = Segment._deliver

    def filtered(segment, on, sender, to, out, frame):
        between_nodes = isinstance(sender, Node) and isinstance(to, Node)
        if on.number != lan or not between_nodes or passes(segment.wire.parse(frame)):
            deliver(segment, on, sender, to, out, frame)

    monkeypatch.setattr(Segment, "_deliver", filtered)


@FAMILIES
def test_a_handover_to_another_site_ends(version, monkeypatch):
    separate(monkeypatch, FIRST_LAN[version])
    move = Handover(version=version)
    move.start().exclude_old(move.old, move.new)
    move.segment.run(HANDOVER_S - 1)
    assert move.probe_owners() == [move.old, move.new]
    move.segment.run(1 + 2 * OFFER_S)
    assert move.probe_owners() == [move.new]
    assert move.has_ended("SUCCESSOR_UNHEARD")


def test_a_hello_on_another_segment_does_not_extend_a_handover(monkeypatch):
    separate(monkeypatch, FIRST_LAN[4])
    move = Handover(lans=2)
    move.start().exclude_old(move.old, move.new)
    move.segment.run(HANDOVER_S + 2 * OFFER_S)
    assert move.probe_owners() == [move.new]


def test_a_handover_ends_if_the_successor_is_no_longer_heard(monkeypatch):
    move = Handover().start()
    separate(monkeypatch, move.address.lan)
    move.exclude_old(move.old, move.new)
    move.segment.run(UNHEARD_S)
    assert move.probe_owners() == [move.new]


def test_stalls_do_not_extend_a_handover(monkeypatch):
    separate(monkeypatch, FIRST_LAN[4])
    move = Handover()
    move.start().exclude_old(move.old, move.new)
    for _ in range(3):
        assert move.old in move.probe_owners()
        move.stall_old()
        move.segment.run(HANDOVER_S / 3)
    assert move.probe_owners() == [move.new]


def test_an_expired_lease_does_not_extend_a_handover(monkeypatch):
    separate(monkeypatch, FIRST_LAN[4])
    move = Handover()
    move.start().exclude_old(move.old, move.new)
    deadline = move.segment.now + HANDOVER_S
    for _ in range(2):
        move.segment.run(HANDOVER_S / 3)
        move.old.hung = True
        move.segment.run(LEASE_S + 0.5)
        assert move.probe_owners() == [move.new]
        move.old.go_on()
    move.segment.run(deadline - 1 - move.segment.now)
    assert move.probe_owners() == [move.old, move.new]
    move.segment.run(1 + 2 * OFFER_S)
    assert move.probe_owners() == [move.new]


def test_other_hosts_do_not_extend_a_handover(monkeypatch):
    """One probes for the address, one announces itself every 25 s, and one repeats its own virtual address."""
    separate(monkeypatch, FIRST_LAN[4])
    move = Handover()
    move.start().exclude_old(move.old, move.new)
    own = bytes((198, 18, 200, 1))
    hosts = [(5, bytes(4), bytes(6), move.address.packed), (25, own, bytes(6), own), (5, own, BROADCAST, own)]
    for second in range(0, int(HANDOVER_S) + 1, 5):
        for number, (every_s, *fields) in enumerate(hosts):
            mac = bytes((2, 0, 0, 0, 0xAA, number))
            if second % every_s == 0:
                move.old.receive(move.address.lan, arp.encode(Said(BROADCAST, mac, REQUEST, mac, *fields)))
        move.segment.run(5)
    assert move.probe_owners() == [move.new]


def test_a_handover_ends_while_the_old_owners_link_is_down():
    move = Handover().start()
    move.exclude_old(move.old)
    move.segment.run(1.0)
    move.old.core.set_interfaces([], now=move.segment.now)
    move.old.follow()
    move.segment.run(LONG_S)
    assert move.has_ended("SUCCESSOR_UNHEARD")


@FAMILIES
def test_the_old_owner_serves_as_long_as_a_successor_on_its_segment_is_behind(version):
    """The successor has lost the API server. Nothing but its hellos arrives, as from every release."""
    move = Handover(version=version).start()
    move.exclude_old(move.old)
    move.segment.run(LONG_S)
    move.stall_old()
    move.segment.run(1.0)
    assert move.probe_owners() == [move.old]
    move.exclude_old(move.new)
    move.segment.run(1.0)
    assert move.probe_owners() == [move.new]
    assert move.has_ended("TAKEN_OVER")


def test_the_old_owner_serves_while_a_successor_takes_it_for_a_stranger(monkeypatch):
    """The network strips signatures, and the ring's addresses do not identify the members."""
    monkeypatch.setattr("announcer.layer2.segment.places.Places.hear", lambda *_: None)
    move = Handover(stripping=True).start()
    move.new.start()
    move.segment.api.change(node_change(move.old.name, excluded=True))
    move.segment.api.feed(move.new.decider)
    move.new.sees(member(move.old.name, alive=True, meta=move.old.meta))
    move.new.join()
    move.exclude_old(move.old)
    move.segment.run(LONG_S)
    assert move.new.states[move.address][0] is State.CONFLICTED
    assert move.probe_owners() == [move.old]


def test_the_old_owner_serves_while_an_unidentified_successor_is_behind(monkeypatch):
    """The address is on a network that strips signatures, and the ring on another. Then the successor falls silent."""
    move = Handover(lans=2, stripping=True, on=1)
    assert move.address.lan == FIRST_LAN[4] + 1
    move.start().exclude_old(move.old)
    move.segment.run(UNHEARD_S + HANDOVER_S)
    assert move.probe_owners() == [move.old]
    separate(monkeypatch, move.address.lan)
    move.segment.run(LONG_S)
    assert move.has_ended("SUCCESSOR_UNHEARD")


def test_the_old_owner_serves_while_the_successor_lacks_the_interface():
    move = Handover().start()
    confine(move.new, move.address, "eth7")
    move.exclude_old(move.old, move.new)
    move.segment.run(LONG_S)
    assert move.probe_owners() == [move.old]
    assert move.old.claims.view(move.address).holder == move.new.name


def confine(node, address, interface):
    node.command(Confine(node.responder.epoch, node.now, (address.packed,), frozenset({interface})))


@FAMILIES
def test_a_successor_confirms_an_offer_from_outside_the_addresss_segment(version, monkeypatch):
    """The nodes share only a second network. The old owner announces there, and misses all gratuitous frames."""
    separate(monkeypatch, FIRST_LAN[version])
    move = Handover(version=version, lans=2)
    separate(
        monkeypatch,
        move.address.lan + 1,
        lambda said: said.destination != BROADCAST or said.sender_ip != move.address.packed,
    )
    move.start()
    confine(move.old, move.address, move.old.ports[move.address.lan + 1].view.name)
    move.exclude_old(move.old, move.new)
    move.segment.run(2.0)
    assert move.has_ended("TAKEN_OVER")
    assert move.new.probe(move.address)


def test_a_held_successor_accepts_an_offer_from_outside_the_addresss_segment():
    """The advertisements name another interface for each node. The old owner replies on both, and releases on one."""
    move = Handover(lans=2).start()
    confine(move.new, move.address, "eth1")
    move.exclude_old(move.new)
    move.segment.run(1.0)
    assert move.new.states[move.address][0] is State.HELD
    move.exclude_old(move.old)
    move.segment.run(2.0)
    assert move.has_ended("TAKEN_OVER")
    assert move.new.states[move.address][0] is State.ANNOUNCING


@FAMILIES
def test_only_the_owner_repeats_until_a_handover_begins(version, monkeypatch):
    move = Handover(version=version).start()
    senders = []
    events = []
    send = Segment.send
    hear = Node._hear

    def sending(segment, sender, frame, number=1):
        said = segment.wire.parse(frame)
        to_all = isinstance(said, Said) and said.destination == BROADCAST
        if to_all and said.sender_ip == said.target_ip == move.address.packed:
            senders.append(sender)
        send(segment, sender, frame, number)

    def hearing(node, event):
        events.append(type(event))
        hear(node, event)

    monkeypatch.setattr(Segment, "send", sending)
    monkeypatch.setattr(Node, "_hear", hearing)
    for node in (move.old, move.new):
        node.command(RepeatEvery(0, move.segment.now, 1))
    move.segment.run(20.5)
    assert senders == [move.old] * 20 * len(move.segment.wire.announced_as)
    assert Sighted not in events, "the journal would show a move"

    # The successor learns of it late, so the old owner goes on answering.
    senders.clear()
    move.exclude_old(move.old)
    move.segment.run(5)
    assert move.probe_owners() == [move.old]
    assert senders == []
    move.exclude_old(move.new)
    move.segment.run(OFFER_S)
    assert move.probe_owners() == [move.new]
    move.segment.run(10)
    assert set(senders) == {move.new}
