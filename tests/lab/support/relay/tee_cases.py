"""The relay with TEE instead of `dup`.

Each case needs namespaces of its own: `python -m tests.lab.support.relay.tee_cases NAME`.

`VIPRING_TEST_TEE=all` runs the other modules' cases with TEE too.
"""

import os
import re
from collections.abc import Callable
from ipaddress import ip_address

from announcer.relay.messages import NextHop, Origin, Restored
from tests.lab.support.relay import (
    client_cases,
    relay_cases,
    search_cases,
    second_network_cases,
    spread_cases,
)
from tests.lab.support.relay.relay_cases import (
    BOTH,
    Cases,
    move_and_check_survival,
    open_connections,
    send_proofs,
)
from tests.lab.support.relay.relay_hosts import IP, TEE, VERSIONS, Network, Node, address, packed, wait
from tests.lab.support.relay.spread_cases import CLUSTER, Spreading

CASES = Cases()
MIXED: list[str] = []
"""The cases in which every other node has TEE. They need a kernel with `dup`."""


def where(nodes: str, play: Callable[[], None]) -> Callable[[], None]:
    def with_tee() -> None:
        os.environ.setdefault(TEE, nodes)
        play()

    return with_tee


def case(play: Callable[[], None]) -> None:
    CASES[play.__name__] = where("all", play)


def gateways(node: Node) -> set[bytes]:
    """The addresses that have a chain, except the loopback address."""
    names = re.findall(r"chain tee_to_(\w+)", node.nft("list chains"))
    return {each for each in map(bytes.fromhex, names) if not ip_address(each).is_loopback}


def addresses(*nodes: Node) -> set[bytes]:
    return {packed(each) for node in nodes for each in node.address.values()}


def was_restored(node: Node) -> bool:
    return any(isinstance(event, Restored) for event in node.events)


@case
def chains_come_and_go_with_the_neighbours():
    net = Spreading(3)
    a, b, c = net.nodes
    net.spread(CLUSTER)
    assert gateways(a) == addresses(b, c)
    a.commit(*a.state(c), replace=True)
    assert gateways(a) == addresses(c)
    a.commit(*a.state(b))
    assert gateways(a) == addresses(b)
    a.commit()
    assert not was_restored(a)
    a.child.stop()
    a.start()
    a.commit()
    assert gateways(a) == addresses(b), "before the new speaker has a complete state"
    a.commit(*a.state(None), replace=True)
    assert gateways(a) == set()
    a.commit()
    assert not was_restored(a)


@case
def a_changed_chain_is_restored():
    net = Network(2)
    a, b = net.nodes
    net.group()
    chains = [f"{ip} vipring_relay tee_to_{packed(a.address[version]).hex()}" for version, ip in IP.items()]
    for damage in ("flush chain {0}", "insert rule {0} drop", "flush chain {0}; add rule {0} drop"):
        b.nft("\n".join(map(damage.format, chains)))
        b.commit()
        assert {b.take_event(Restored).version for _ in VERSIONS} == set(VERSIONS)
        assert move_and_check_survival(net, a, b) == BOTH
    b.child.stop()
    b.nft("\n".join(f"flush chain {each}" for each in chains))
    b.start()
    b.commit(*b.state(a), replace=True)
    assert move_and_check_survival(net, a, b) == BOTH


@case
def a_thousand_neighbours():
    net = Network(2)
    a, b = net.nodes
    net.group()
    opened = open_connections(net)
    net.move(b)
    for version in VERSIONS:
        first, vip = (ip_address(address(version, network, 0)) for network in (50, 100))
        origins = [Origin(n + 1, (first + n).packed) for n in range(1_000)]
        hops = [NextHop(b.eth0, (vip + n).packed, origins[n % 1_000].via) for n in range(5_000)]
        b.commit(*origins, *hops)
        assert len(gateways(b)) == 1_002
        assert all(each.works() for each in opened)
        b.commit(*(each._replace(present=False) for each in (*origins, *hops)))
    assert gateways(b) == addresses(a)
    b.commit()
    assert not was_restored(b)


@case
def a_proof_from_any_address_is_answered():
    """The kernel chooses a proof's source. No Node need list it, so no chain leads there."""
    net = Network(2)
    a, b = net.nodes
    net.group()
    for version in VERSIONS:
        other = address(version, 0, 77)
        a.ip(f"address add {other} dev eth0 {'nodad' * (version == 6)}")
        a.ip(f"route add {b.address[version]} dev eth0 src {other}")
    # Even with nodad, the kernel finishes setting up an IPv6 address in the background.
    wait("an answer to both proofs", lambda: send_proofs(a, b) == BOTH)


for each in (
    client_cases.idle_clients_of_a_dead_node_get_a_reset_and_no_other_does,
    relay_cases.second_chance,
    relay_cases.second_choice,
    relay_cases.proof,
    relay_cases.proof_fails_where_relaying_would,
    relay_cases.ttl_guard,
    second_network_cases.both_kinds_of_relaying,
    search_cases.a_search_ends_where_it_began,
    spread_cases.planned_changes_break_nothing,
    spread_cases.second_choice_follows_the_bucket,
):
    MIXED.append(f"mixed_{each.__name__}")
    CASES[MIXED[-1]] = where("odd", each)


if __name__ == "__main__":
    CASES.main()
