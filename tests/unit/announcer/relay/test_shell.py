"""How the relay's process queues its work on conntrack. Generators under a virtual clock stand in for the table."""

import socket
from collections import Counter

import pytest

from announcer.relay import shell
from announcer.relay.kernel import conntrack
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.messages import (
    Commit,
    Connections,
    CountConnections,
    Counters,
    DeleteFlows,
    FlowsDeleted,
    OwnNumber,
    ReadCounters,
    ServiceAddress,
)
from announcer.relay.table import RETRY_S

VIP = bytes([198, 18, 1, 100])
ENDPOINT = bytes([198, 18, 0, 1])


class Process:
    """Each of the three steps of a count takes `step_s`."""

    def __init__(self, monkeypatch, link):
        self.now = 0.0
        self.step_s = 0.0
        self.events = []
        self.deleted = []
        monkeypatch.setattr(shell, "monotonic", lambda: self.now)
        monkeypatch.setattr(conntrack, "count_connections", self._count)
        monkeypatch.setattr(conntrack, "delete_flows", self._delete)
        monkeypatch.setattr(shell.Channel, "send", lambda _, *events: self.events.extend(events))
        self.shell = shell._Shell(link)

    def _count(self, serial, _addresses):
        for _ in range(3):
            self.now += self.step_s
            yield
        return Connections(serial, 0)

    def _delete(self, asked, _addresses, _reset):
        self.deleted.append(list(asked.values()))
        yield
        return FlowsDeleted(0, 0)

    def finish(self, *commands):
        """The events that follow from these commands and the unfinished work."""
        for command in commands:
            self.shell._obey(command)
        while self.shell._jobs or self.shell._deletions:
            self.shell._step()
        events = list(self.events)
        self.events[:] = []
        return events


@pytest.fixture
def process(monkeypatch):
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with ours, theirs:
        yield Process(monkeypatch, ours)


def test_requests_during_a_count_are_skipped_and_a_quick_count_delays_none(process):
    process.step_s = shell.QUICK_COUNT_S / 4
    assert process.finish(*map(CountConnections, range(100))) == [Connections(0, 0)]
    assert process.finish(CountConnections(100)) == [Connections(100, 0)]


def test_slow_counts_take_a_tenth_of_the_time(process):
    process.step_s = 1.0
    assert process.finish(CountConnections(1)) == [Connections(1, 0)]
    process.now = 29.9
    assert process.finish(CountConnections(2)) == []
    process.now = 30.1
    assert process.finish(CountConnections(3)) == [Connections(3, 0)]


def test_deletions_share_one_pass_that_overtakes_a_count(process):
    process.shell._obey(CountConnections(1))
    process.shell._step()
    events = process.finish(
        DeleteFlows(VIP, ENDPOINT, udp=True, tcp=True), DeleteFlows(VIP, ENDPOINT), DeleteFlows(VIP, bytes(4))
    )
    assert events == [FlowsDeleted(0, 0), Connections(1, 0)]
    assert process.deleted == [[DeleteFlows(VIP, ENDPOINT, udp=True, tcp=True), DeleteFlows(VIP, bytes(4))]]


def test_a_pass_ends_although_further_deletions_keep_arriving(process):
    for number in range(10):
        process.shell._obey(DeleteFlows(bytes([198, 18, 1, number]), ENDPOINT))
        process.shell._step()
        assert len(process.shell._jobs) <= 1
    assert len(process.events) == 5
    process.finish()
    assert [each.address[3] for asked in process.deleted for each in asked] == list(range(10))


def test_a_commit_for_one_ip_version_neither_checks_the_other_table_nor_delays_its_check(
    process, monkeypatch
):
    synced = []
    ipv4 = ServiceAddress(bytes(4))
    ipv6 = ServiceAddress(bytes(16))
    for version, table in process.shell._tables.items():
        monkeypatch.setattr(table, "sync", lambda _now, version=version: synced.append(version))

    def commit(entries, *others, replace=False):
        synced.clear()
        process.shell._stage(entries)
        process.finish(*others, Commit(1, replace))
        return synced

    assert commit([ipv4]) == [4, 6]
    due = process.shell._check_at
    process.now += 1
    assert commit([ipv4]) == [4]
    assert commit([ipv6]) == [6]
    assert process.shell._check_at == due
    assert commit([ipv4, ipv6]) == [4, 6]
    assert commit([ipv4], OwnNumber(1)) == [4, 6]
    assert commit([ipv4], replace=True) == [4, 6]
    assert commit([]) == [4, 6]


def test_counters_are_sent_although_commits_keep_delaying_the_check(process, monkeypatch):
    for table in process.shell._tables.values():
        monkeypatch.setattr(table, "sync", lambda _now: None)
        monkeypatch.setattr(table, "update_counters", lambda: Counter(relayed=int(process.now)))
    assert process.finish(ReadCounters(follow=True)) == [Counters()]
    for second in (1, 2):
        process.now = second
        assert Counters(relayed=2 * second) in process.finish(Commit(1))


def test_a_kernel_without_nftables_is_asked_only_at_each_retry(process, monkeypatch):
    asked = set()

    def refuse(_self):
        asked.add(process.now)
        raise OSError

    monkeypatch.setattr(Netfilter, "__init__", refuse)
    process.finish(Commit(0))
    while process.now < 2 * RETRY_S:
        process.now = process.shell._check_at
        process.shell._check()
    assert asked == {0, RETRY_S, 2 * RETRY_S}
