"""A responder forgets the addresses and members that are gone."""

from ipaddress import IPv4Address

from announcer.layer2.claims.healprobes import MAX_LEFT, REBOOTED_S
from announcer.layer2.messages import Add, ForgetAddresses, ForgetMembers, Locate, Lose, Remove
from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import Kind, name_hash
from tests.unit.announcer import healprobes_bench
from tests.unit.announcer.bench import ASKER, HOME, OTHER, VIP, Bench, owner

N2 = name_hash("n2")
N3 = name_hash("n3")


def command(bench, kind, *fields):
    bench.core.receive_command(kind(0, bench.now, *fields), now=bench.now)


def run_and_count_requests(bench, address):
    return bench.run_and_count().addresses[IPv4Address(address)].requests_received


def test_counters_continue_until_the_address_is_forgotten():
    bench = Bench(VIP, OTHER)
    for address in (VIP, OTHER):
        bench.ask(address)
    bench.run(1.0)
    command(bench, Remove, (VIP, OTHER))
    command(bench, ForgetAddresses, (VIP,))
    assert list(bench.core._requesters._shared) == list(bench.core._neighbours.selection._homes) == [OTHER]
    command(bench, Add, (VIP, OTHER))
    for address in (VIP, OTHER):
        bench.ask(address)
    assert run_and_count_requests(bench, VIP) == 1
    assert run_and_count_requests(bench, OTHER) == 2


def test_an_announced_address_is_not_forgotten():
    bench = Bench(VIP)
    bench.ask()
    command(bench, ForgetAddresses, (VIP,))
    bench.ask()
    assert run_and_count_requests(bench, VIP) == 2


def test_a_forgotten_member_leaves_no_name_address_or_mac():
    bench = owner()
    places = bench.core._places
    neighbours = bench.core._neighbours
    at = bytes([198, 18, 0, 12])
    command(bench, Locate, True, (("n2", at), ("n3", bytes([198, 18, 0, 13]))))
    frame = Said(arp.BROADCAST, ASKER, arp.REQUEST, ASKER, at, bytes(6), VIP)
    places.hear(frame)
    neighbours.hellos.receive(HOME.index, N2, frame, welcome=False, now=bench.now, signs=False)
    command(bench, Lose, (N2,))
    assert places.plain_with(ASKER) == neighbours.members.member_with(ASKER, bench.now) == N2
    command(bench, ForgetMembers, (N2,))
    assert not places.plain_with(ASKER)
    assert neighbours.members.member_with(ASKER, bench.now) is None
    assert not neighbours.members._unsigned
    assert places.trailer(Kind.ANNOUNCEMENT, N2, VIP) is None
    assert list(places._at.values()) == [N3]


def test_old_leaves_do_not_turn_a_restart_into_a_healed_partition():
    bench = healprobes_bench.Bench()
    bench.reunion.start_probing(
        [name_hash(f"removed-{number}") for number in range(MAX_LEFT)], bench.now, left=True
    )
    later = bench.now + REBOOTED_S + 1
    bench.reunion.start_probing([N2], later, left=True)
    bench.reunion.start_probing([N3], later + 1, left=True)
    assert not bench.reunion.handle_joins([N2, N3], later + 2)
