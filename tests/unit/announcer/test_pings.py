"""Which echo requests are answered, and how many."""

import socket
from ipaddress import ip_address, ip_network

import pytest
from scapy.layers.inet import ICMP, IP
from scapy.layers.inet6 import ICMPv6EchoRequest, IPv6
from scapy.layers.l2 import Ether

from announcer.child.codec import MAX_FRAME
from announcer.layer2.messages import Add, Ping, Renew
from announcer.layer2.pings import PINGS_AT_ONCE, PINGS_PER_S, Pings
from announcer.layer2.process.handle import Responder
from announcer.layer2.process.protocol import COMMANDS, split
from announcer.layer2.responder import LEASE_S, ResponderCore
from announcer.layer2.segment.interfaces import InterfaceView

MAC = "02:00:00:00:00:01"
ASKER = "02:00:00:00:00:aa"
VIP, OTHER, VIP6 = (ip_address(text).packed for text in ("198.18.1.0", "198.18.2.0", "2001:2::100"))
NETWORKS = [ip_network("198.18.1.0/28"), ip_network("2001:2::100/120"), ip_network("198.18.3.0/24")]


def request(address, *, number=1, hops=64):
    to = str(ip_address(address))
    packet = (
        IP(src="198.18.0.2", dst=to, ttl=hops) / ICMP(type=8, seq=number)
        if len(address) == 4
        else IPv6(src="2001:2::2", dst=to, hlim=hops) / ICMPv6EchoRequest(seq=number)
    )
    return bytes(Ether(dst=MAC, src=ASKER) / packet)


class Bench:
    def __init__(self, *announced, networks=NETWORKS):
        self.kernel = set()
        self.pings = Pings(now=100.0)
        self.pings.choose(networks, announced)

    def ask(self, address=VIP, **fields):
        mac = bytes.fromhex(MAC.replace(":", ""))
        return self.pings.answer(request(address, **fields), mac, self.kernel.__contains__) is not None


def test_addresses_of_the_networks_answer_while_they_are_announced():
    bench = Bench(VIP, OTHER, VIP6)
    assert bench.pings.wanted
    assert [bench.ask(address) for address in (VIP, OTHER, VIP6)] == [True, False, True]
    bench.pings.stop_answering(VIP, OTHER)
    assert not bench.ask(VIP, number=2)
    assert bench.pings.wanted
    bench.pings.stop_answering(VIP6)
    assert not bench.pings.wanted
    bench.pings.start_answering(OTHER)
    assert not bench.pings.wanted
    bench.pings.start_answering(VIP)
    assert bench.ask(VIP, number=3)


def test_other_networks_count_at_once():
    bench = Bench(VIP)
    bench.pings.choose([], [VIP])
    assert not bench.pings.wanted
    assert not bench.ask()
    bench.pings.choose([ip_network("0.0.0.0/0")], [VIP])
    assert bench.ask(number=2)
    bench.pings.choose([ip_network("2001:2::/64")], [VIP, VIP6], more=True)
    assert [bench.ask(address, number=3) for address in (VIP, VIP6)] == [True, True]


def test_the_kernel_answers_for_its_own_addresses():
    bench = Bench(VIP)
    bench.kernel.add(VIP)
    assert not bench.ask()
    bench.kernel.clear()
    assert bench.ask(number=2)


def test_what_a_router_sends_back_is_not_answered_again():
    bench = Bench(VIP, VIP6)
    for address in (VIP, VIP6):
        assert [bench.ask(address, hops=hops) for hops in (64, 62, 60)] == [True, False, False]
        assert bench.ask(address, number=2, hops=62)
        # A switch may double a frame, and the kernel would answer both.
        assert bench.ask(address, hops=64)


def test_a_flood_is_read_at_a_pace():
    bench = Bench(VIP)
    read = 0
    for tick in range(2_000):
        now = 100.0 + tick / 1_000
        while bench.pings.refill(now) is None:
            bench.ask(number=read % 65_536)
            read += 1
    assert PINGS_PER_S < read / 2 <= PINGS_PER_S + PINGS_AT_ONCE


# What the speaker says of them


@pytest.mark.parametrize("networks", [[], NETWORKS, [*ip_network("2001:2::/64").subnets(new_prefix=73)]])
def test_networks_of_any_number_reach_the_process(networks):
    messages = [COMMANDS.encode([part])[0] for part in split(Ping(1, 2.0, False, tuple(networks)))]
    assert all(len(message) <= MAX_FRAME for message in messages)
    commands = [COMMANDS.decode(message)[0] for message in messages]
    assert [command.more for command in commands] == [False] + [True] * (len(messages) - 1)
    assert [network for command in commands for network in command.networks] == networks


def test_a_process_is_told_of_its_own_family_and_of_changes_alone():
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with ours, theirs:
        theirs.setblocking(False)
        responder = Responder(link=ours, pid=0, version=6)
        for networks in ([], NETWORKS[:1], NETWORKS, NETWORKS[1:], []):
            responder.answer_pings(networks)
        told = [COMMANDS.decode(theirs.recv(MAX_FRAME))[0].networks for _ in range(2)]
        assert told == [(NETWORKS[1],), ()]
        with pytest.raises(BlockingIOError):
            theirs.recv(MAX_FRAME)


def test_an_address_answers_until_its_lease_ends():
    bench = Announcing()
    assert bench.ping(0.1)
    assert bench.ping(LEASE_S - 0.1), "the lease has not run out"
    assert not bench.ping(LEASE_S + 0.1)


def test_what_waited_while_the_process_stood_still_is_not_answered():
    bench = Announcing()
    bench.core.receive_command(Renew(0, 101.0), now=101.0)
    assert not bench.ping(1.0, ran=0.0)
    bench.core.resume(101.0)
    assert bench.ping(1.0)


class Announcing:
    """A core that answers for an address since 100.0."""

    def __init__(self):
        self.core = ResponderCore(entropy=bytes, now=100.0)
        self.core.set_interfaces([InterfaceView(2, "eth0", bytes.fromhex(MAC.replace(":", "")))], now=100.0)
        self.core.receive_command(Ping(0, 100.0, more=False, networks=tuple(NETWORKS)), now=100.0)
        self.core.receive_command(Add(0, 100.0, (VIP,)), now=100.0)
        self._number = 0

    def ping(self, after, *, ran=None):
        """Ask so long after the start. The process ran all the time, or the last time at `ran`."""
        now = 100.0
        while ran is None and now < 100.0 + after:
            self.core.observe(now)
            now += 0.1
        self._number += 1
        frame = request(VIP, number=self._number)
        return self.core.receive_ping(2, frame, 100.0 + after, lambda _: False) is not None
