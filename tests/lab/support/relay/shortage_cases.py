"""Cases of tests/lab/test_relay_rules.py in which the node lacks pids, memory or file descriptors.

Each needs namespaces of its own: `python -m tests.lab.support.relay.shortage_cases NAME`.
"""

import errno
import os
import resource
import signal
from contextlib import closing, contextmanager, nullcontext
from unittest.mock import patch

from announcer.relay import table
from announcer.relay.kernel import nftables
from announcer.relay.messages import (
    Available,
    ClientList,
    Commit,
    NextHop,
    Reason,
    Restored,
    ServiceAddress,
    ShortageChanged,
    Unavailable,
)
from announcer.relay.probes import Kind, Probe
from announcer.relay.probesocket import ProbeSocket
from announcer.relay.ruleset import clientrules
from chaos.lab import modules
from tests.lab.support.relay.relay_cases import BOTH, NEITHER, Cases, open_connections
from tests.lab.support.relay.relay_hosts import VERSIONS, VIP, Network, packed, wait
from tests.lab.support.relay.relay_process_cases import IPTABLES_MODE
from tests.lab.support.relay.stepped import Stepped

CASES = Cases()
case = CASES.add
LIST = 7
LISTS = [ClientList(packed(vip), LIST) for vip in VIP.values()]
"""A new client list needs new rules, and so a fork."""


def no_pids():
    return patch.object(os, "fork", side_effect=BlockingIOError(errno.EAGAIN, "no pid"))


def killed_forks(*, after_writing=False):
    call_library = nftables._call_library

    def killed(script):
        if after_writing:
            call_library(script)
        os.kill(os.getpid(), signal.SIGKILL)

    return patch.object(nftables, "_call_library", killed)


@contextmanager
def few_descriptors(free=0):
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    taken = []
    resource.setrlimit(resource.RLIMIT_NOFILE, (256, limits[1]))
    try:
        while not taken or taken[-1] < 255:
            taken.append(os.dup(2))
        for _ in range(free):
            os.close(taken.pop())
        yield
    finally:
        for descriptor in taken:
            os.close(descriptor)
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def changes(events):
    """The events of IPv4 that concern the table's state."""
    kinds = Available, Unavailable, Restored, ShortageChanged
    return [event for event in events if isinstance(event, kinds) and event.version == 4]


def moved_connections():
    """Connections that began on the first node, and that the second now relays. Its process has ended."""
    net = Network(2)
    net.group()
    opened = open_connections(net)
    net.move(net.nodes[1])
    net.nodes[1].child.stop()
    return *net.nodes, opened


@case
def moved_connections_outlast_each_shortage():
    a, b, opened = moved_connections()
    for shortage, cause in (
        (no_pids, "no pid"),
        (killed_forks, "was killed"),
        (lambda: killed_forks(after_writing=True), "was killed"),
        (few_descriptors, "no free file descriptor"),
        # The pipe can be opened, but the fork cannot load the library.
        (lambda: few_descriptors(free=2), "no free file descriptor"),
    ):
        with b.entered():
            process = Stepped(*b.state(a))
            with shortage():
                process.obey(*LISTS, Commit(1))
                (began,) = changes(process.run_checks(2))
            assert cause in began.cause, began
            assert [connection.works() for connection in opened] == BOTH, cause
            assert changes(process.run_checks(2)) == [ShortageChanged(4, "")]
        assert f"jump {clientrules.name(LIST)}" in b.nft("list table ip vipring_relay")
        assert [connection.works() for connection in opened] == BOTH, cause


@case
def an_address_from_another_network_is_relayed_during_a_shortage():
    a, b, opened = moved_connections()
    with b.entered():
        process = Stepped(ServiceAddress(packed("192.0.2.1")), ServiceAddress(packed("2001:db8::1")))
        assert "ip daddr != 192.0.0.0/16 accept" in b.nft("list table ip vipring_relay")
        assert "ip6 daddr != 2001:db8::/64 accept" in b.nft("list table ip6 vipring_relay")
        with no_pids():
            process.obey(*b.state(a), *LISTS, Commit(1))
            assert [connection.works() for connection in opened] == BOTH


@case
def neighbours_stay_verified_without_descriptors():
    net = Network(2)
    net.group()
    a, b = net.nodes
    for version in VERSIONS:
        with a.entered(), closing(ProbeSocket(version)) as prober:
            for sequence, situation in enumerate((nullcontext, few_descriptors)):
                probe = Probe(Kind.PROOF, packed(b.address[version]), sequence)
                with situation():
                    prober.send(probe._replace(service=packed(VIP[version])))
                wait(
                    "the answer to a relay probe",
                    lambda prober=prober, probe=probe: probe in prober.receive(),
                )


@case
def a_lasting_shortage_forks_seldom_and_keeps_timers_and_elements_current():
    a, b, opened = moved_connections()
    with b.entered():
        process = Stepped(*b.state(a))
        with no_pids() as fork:
            process.obey(*LISTS, Commit(1))
            b.nft("flush set ip vipring_relay live\nflush set ip6 vipring_relay live")
            assert len(changes(process.run_checks(75))) == 1
            assert fork.call_count <= 15 * len(VERSIONS), "in five minutes"
        assert [connection.works() for connection in opened] == BOTH
        with few_descriptors():
            hops = (entry._replace(present=False) for entry in b.state(a) if isinstance(entry, NextHop))
            process.obey(*hops, *(entry._replace(present=False) for entry in LISTS), Commit(2))
    assert [connection.works() for connection in opened] == NEITHER


@case
def a_shortage_at_the_start_leaves_the_previous_rules():
    _, b, opened = moved_connections()
    events = []
    with b.entered():
        starting = table.Table(4, events.append)
        with killed_forks():
            starting.sync(0)
            assert [type(event) for event in events] == [ShortageChanged]
            starting.sync(table.RETRY_S)
        assert events[-1].reason is Reason.SHORTAGE
        assert [connection.works() for connection in opened] == BOTH
        starting.sync(2 * table.RETRY_S)
    assert starting.works


@case
def rules_that_are_gone_are_not_reported_as_working():
    (a,) = Network(1).nodes
    a.child.stop()
    with a.entered():
        process = Stepped(*a.state(None))
        a.nft("flush table ip vipring_relay")
        with no_pids():
            assert changes(process.run_checks())[-1] == Unavailable(
                4, Reason.SHORTAGE, "no pid is free for a fork"
            )
        assert isinstance(changes(process.run_checks())[-1], Available)


@case
def kube_proxy_is_not_missed_for_lack_of_descriptors():
    modules.load("ip_tables")
    (a,) = Network(1, proxy=False).nodes
    a.child.stop()
    a.run("iptables-legacy-restore", text=IPTABLES_MODE)
    for mode in ("iptables-legacy", "ipvs"):
        with a.entered():
            process = Stepped(*a.state(None))
            assert changes(process.events)[-1].proxy_mode == mode
            with few_descriptors():
                assert [type(event) for event in changes(process.run_checks(30))] == [ShortageChanged]
        if mode != "ipvs":
            a.ip("link add kube-ipvs0 type bridge", "address add 198.19.250.1/32 dev kube-ipvs0")


if __name__ == "__main__":
    CASES.main()
