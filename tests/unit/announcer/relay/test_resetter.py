"""What the Resetter decides, under a virtual clock. A set of connections stands in for conntrack.

The packets and rules are tested on real kernels, in tests/lab/support/relay/reset_cases.py.
"""

import math
from types import SimpleNamespace

import pytest

from announcer.relay.kernel import conntrack, nftables
from announcer.relay.kernel.conntrack import Connection
from announcer.relay.messages import (
    ConnectionsReset,
    FlowsDeleted,
    ListConnections,
    ResetConnections,
    StopResets,
)
from announcer.relay.resetting import jobs, keepalives, resetter
from announcer.relay.ruleset import resetrules

POD = bytes([198, 18, 0, 1])


def connection(port):
    ends = (POD, 8080), (bytes([198, 18, 1, 1]), port), (bytes([198, 18, 2, 1]), 80)
    return Connection(*(address + each.to_bytes(2) + bytes(2) for address, each in ends), bytes(4), bytes(2))


class Node:
    """The clients whose ports are in `answers` answer the attempt with that number."""

    def __init__(self, monkeypatch):
        self.now = 0.0
        self.passes = 0
        self.entries = set()
        self.elements = {}
        self.answers = {}
        self.probed = []
        self.events = []
        for module in (jobs, resetter):
            monkeypatch.setattr(module, "monotonic", lambda: self.now)
        monkeypatch.setattr(resetter, "Netfilter", lambda: SimpleNamespace(close=lambda: None))
        monkeypatch.setattr(conntrack, "list_connections", self._list)
        monkeypatch.setattr(
            conntrack, "reply_if_open", lambda _, each: each[:2] if each in self.entries else None
        )
        monkeypatch.setattr(conntrack, "delete", lambda _, each: self.entries.remove(each))
        monkeypatch.setattr(nftables, "write", self._write)
        monkeypatch.setattr(nftables, "has_element", lambda *given: self.elements.get(given[3], 0) > self.now)
        monkeypatch.setattr(keepalives, "send_tracked", self._probe)
        self.resetter = resetter.Resetter(lambda *events: self.events.extend(events), lambda: [4])

    def _list(self, _versions):
        self.passes += 1
        listing = conntrack.ConnectionSnapshot()
        for each in sorted(self.entries):
            listing.add(4, each)
        yield
        return listing

    def _write(self, _kernel, _version, changes, _timeouts):
        for change in changes:
            self.elements |= {key: self.now + resetrules.TIMEOUT_S for key, _ in change.add}
            for key in change.delete:
                del self.elements[key]

    def _probe(self, _version, connections, attempt):
        for client, _server, (endpoint, _) in filter(None, connections):
            port = int.from_bytes(client[4:6])
            self.probed.append(port)
            if self.answers.get(port) == attempt:
                del self.elements[client + endpoint]
            yield

    def open(self, *ports):
        self.entries |= set(map(connection, ports))

    def run(self, *commands, until=lambda: False):
        for command in commands:
            self.resetter.obey(command)
        while not until() and self.resetter.next_deadline() < math.inf:
            self.now = max(self.now, self.resetter.next_deadline())
            self.resetter.step()


@pytest.fixture
def node(monkeypatch):
    return Node(monkeypatch)


def test_each_client_is_probed_until_it_answers_and_counted_once(node):
    node.open(1, 2, 3)
    node.answers = {1: 0, 2: 2}
    node.run(ListConnections(7), ResetConnections(7, POD), ResetConnections(7, POD, 8080))
    assert [node.probed.count(port) for port in (1, 2, 3)] == [1, 3, len(resetter.WAITS_S)]
    assert node.events == [ConnectionsReset(7, POD, 0, *counts) for counts in ((1, 0), (1, 0), (0, 1))]
    assert not node.entries


def test_an_element_that_expires_during_a_stall_is_no_answer(node):
    node.open(1)
    node.answers = {1: 1}
    node.run(ListConnections(1), ResetConnections(1, POD), until=lambda: node.probed)
    node.now += 2 * resetrules.TIMEOUT_S
    node.run()
    assert node.probed == [1, 1]
    assert node.events == [ConnectionsReset(1, POD, 0, 1)]


def test_refused_elements_mean_no_probe_but_the_entry_goes_and_is_counted(node, monkeypatch):
    def refuse(*_):
        raise FileNotFoundError

    monkeypatch.setattr(nftables, "write", refuse)
    node.open(1)
    node.run(ListConnections(1), ResetConnections(1, POD))
    assert (node.probed, node.entries) == ([], set())
    assert node.events == [ConnectionsReset(1, POD, 0, 0, 1)]


def test_deaths_share_a_pass_and_further_ones_use_the_latest_listing(node):
    node.run(ListConnections(100), ListConnections(101))
    assert node.passes == 1
    for death in range(1, resetter.MAX_LISTINGS + 1):
        node.open(death)
        node.run(ListConnections(death))
    assert node.passes == resetter.MAX_LISTINGS
    node.run(ResetConnections(resetter.MAX_LISTINGS, POD))
    assert node.entries == {connection(resetter.MAX_LISTINGS)}
    node.run(StopResets(1), ListConnections(200), ResetConnections(200, POD))
    assert not node.entries


def test_connections_beyond_the_limit_wait_their_turn(node, monkeypatch):
    monkeypatch.setattr(resetter, "BATCH", 2)
    monkeypatch.setattr(resetter, "MAX_UNDER_WAY", 4)
    node.open(*range(1, 10))
    node.run(ListConnections(1), ResetConnections(1, POD), until=lambda: node.events)
    assert set(node.probed) == {1, 2, 3, 4}
    node.run()
    assert sum(each.unanswered for each in node.events) == 9


def test_a_stop_ends_only_its_own_death(node):
    node.open(1, 2)
    orders = ResetConnections(1, POD, except_ports=(2,)), ResetConnections(2, POD, except_ports=(1,))
    node.run(ListConnections(1), ListConnections(2), *orders, until=lambda: len(set(node.probed)) == 2)
    node.run(StopResets(1))
    assert node.entries == {connection(1)}
    assert connection(1).key not in node.elements
    assert node.events == [ConnectionsReset(2, POD, 0, 0, 1)]


def test_a_command_that_is_stopped_and_repeated_during_a_scan_resets_all_connections(node, monkeypatch):
    monkeypatch.setattr(conntrack, "_RECORDS_A_STEP", 1)
    node.open(*range(1, 50))
    node.run(ListConnections(1), ResetConnections(1, POD), until=lambda: node.probed)
    node.run(StopResets(1, POD), ResetConnections(1, POD))
    assert not node.entries


def test_the_end_of_a_deletion_is_reported_after_its_resets(node):
    node.open(1)
    node.resetter.reset(connection(1))
    node.resetter.report_deletions(FlowsDeleted(1, 0))
    node.run()
    assert node.events == [ConnectionsReset(0, POD, 0, 0, 1), FlowsDeleted(1, 0)]
