"""Cases of tests/lab/test_relay_upgrades.py, with tables that the releases' own code writes.

Each needs namespaces of its own: `python -m tests.lab.support.relay.upgrade_cases NAME`.
"""

import os
import re
import sys
from pathlib import Path

from announcer.relay.messages import BucketMap, ClientList, ClientListSize, OwnNumber, Restored
from announcer.relay.ruleset import rules
from announcer.relay.ruleset.elements import version_of_entry
from chaos import released
from tests import debian
from tests.lab.support.relay import client_cases
from tests.lab.support.relay.relay_cases import BOTH, Cases, avoided, open_connections, send_proofs
from tests.lab.support.relay.relay_host_cases import loads_at_boot, unused_chains
from tests.lab.support.relay.relay_hosts import (
    IP,
    SERVICES,
    TEE,
    VERSIONS,
    Network,
    Node,
    address,
    packed,
    wait,
)
from tests.lab.support.relay.spread_cases import Spreading, all_work, local, nodes_of

CASES = Cases()
case = CASES.add
RELEASES = [
    commit for commit in released.VERSIONS if commit not in (released.V0_1_0_FIRST_BUILD, released.V0_1_0)
]
"""The releases that have a relay, from the oldest on."""
NFT_SUITE = "bookworm"
"""The rules of all releases load with the nftables of this suite. Later ones refuse how 0.8.0 spreads."""
_WRITER = Path(__file__).with_name("release_writer.py")


class Planned(Spreading):
    """Three nodes. The first one owns the address, and can spread its connections over the other two."""

    def __init__(self) -> None:
        super().__init__(3, group=3)
        self._commands: dict[Node, list] = {}
        self.spread(local(dict.fromkeys(self.nodes[1:], 1)))

    def apply(self, node: Node) -> None:
        self.planners[node].step(sys.maxsize)
        self._commands[node] = self.planners[node].take_commands()
        node.commit(*self._commands[node])

    def owners_state(self, *, spreading: bool) -> list:
        """The first node's complete state, with a client list."""
        owner, successor, _ = self.nodes
        return [*owner.state(successor), *client_cases.LISTS, *(self._commands[owner] if spreading else ())]


def run_release(commit: str, node: Node, *state, killed: bool = False) -> None:
    """Have the code of a release write the tables: its rules, and the complete state if there is one."""
    commands = {version: [] for version in VERSIONS}
    for command in state:
        version = command.version if isinstance(command, BucketMap) else version_of_entry(command)
        commands[version].append((type(command).__name__, command._asdict()))
    arguments = {
        "commands": commands,
        "nft": str(debian.nft(NFT_SUITE)),
        "killed": killed,
        "hide_dup": node.tee,
    }
    path = f"PYTHONPATH={released.sources(commit)}"
    node.run("env", path, sys.executable, "-S", "-P", str(_WRITER), text=repr(arguments))


def uninstall(node: Node) -> None:
    node.child.stop()
    node.nft("".join(f"delete table {ip} {rules.TABLE}\n" for ip in IP.values()))


def start_without_state(node: Node) -> None:
    node.start()
    node.commit(OwnNumber(node.number))


def was_restored(node: Node) -> bool:
    return any(isinstance(event, Restored) for event in node.events)


def contents(node: Node) -> set[tuple[str, str]]:
    """Each chain, set and counter as nft lists it, with its table's family. Counts and remaining times are left out."""
    found = set()
    for ip in IP.values():
        listing = node.run("nft", "--stateless", "list", "table", ip, rules.TABLE)
        blocks = re.findall(r"^\t\w.*?^\t\}", listing, re.MULTILINE | re.DOTALL)
        assert blocks
        found.update((ip, block) for block in blocks)
    return found


def contents_of_new_tables(node: Node, state: list) -> set[tuple[str, str]]:
    uninstall(node)
    start_without_state(node)
    node.commit(*state, replace=True)
    return contents(node)


def assert_nothing_is_stale(node: Node, new: set[tuple[str, str]]) -> None:
    differences = contents(node) ^ new
    assert not differences, sorted((ip, block[:300]) for ip, block in differences)
    assert not was_restored(node)


@case
def upgrade_and_rollback_leave_no_gap():
    """Each of the two nodes has connections that the other must relay. One of them runs the latest release."""
    net = Network(2)
    a, b = net.nodes
    net.group()
    opened = open_connections(net)
    net.move(b)
    opened += open_connections(net)
    uninstall(b)

    def relay_for_each_other() -> bool:
        for owner in net.nodes:
            net.move(owner)
            assert all_work(opened)
        return send_proofs(a, b) == send_proofs(b, a) == BOTH

    for _ in range(2):
        run_release(released.LATEST, b, *b.state(a))
        assert relay_for_each_other()
        start_without_state(b)
        assert relay_for_each_other(), "before the new speaker has a complete state"
        b.commit(*b.state(a), replace=True)
        assert relay_for_each_other()
        assert loads_at_boot(b)
        assert not was_restored(b)
        b.child.stop()
        run_release(released.LATEST, b)
        assert relay_for_each_other(), "before the release has a complete state"


@case
def upgrade_and_rollback_keep_spreading():
    """The release leaves other elements if it is killed than if it exits."""
    net = Planned()
    a, b, c = net.nodes
    state = net.owners_state(spreading=True)
    opened = []

    def spreads() -> bool:
        opened.extend(net.open(10))
        return all_work(opened) and nodes_of(opened[-20:]) == {b, c}

    uninstall(a)
    for killed in (False, True):
        run_release(released.LATEST, a, *state, killed=killed)
        assert spreads()
        start_without_state(a)
        assert spreads(), "before the new speaker has a complete state"
        a.commit(*state, replace=True)
        assert spreads()
        assert not was_restored(a)
        a.child.stop()
        run_release(released.LATEST, a)
        assert spreads(), "before the release has a complete state"
        assert unused_chains(a) == []
    a.start()
    assert net.total().unknown == 0


@case
def upgrade_and_rollback_keep_spreading_with_tee():
    os.environ[TEE] = "all"
    upgrade_and_rollback_keep_spreading()


@case
def upgrade_and_rollback_while_an_endpoint_is_avoided():
    net = Network()
    a, b, c = net.nodes
    net.group()
    net.move(b)
    opened = open_connections(net)
    net.move(a)
    a.proxy(c)
    uninstall(a)

    def open_more_connections() -> set[Node]:
        assert all_work(opened)
        opened.extend(open_connections(net))
        return nodes_of(opened[-2:])

    for _ in range(2):
        run_release(released.LATEST, a, *a.state(b), *avoided(c))
        assert open_more_connections() == {b}
        start_without_state(a)
        assert open_more_connections() == {b}, "before the new speaker has a complete state"
        a.commit(*a.state(b), replace=True)
        assert open_more_connections() == {c}, "the release's elements are gone"
        a.commit(*avoided(c))
        assert open_more_connections() == {b}
        assert not was_restored(a)
        a.child.stop()
        run_release(released.LATEST, a)
        assert open_more_connections() == {b}, "before the release has a complete state"


@case
def upgrade_and_rollback_keep_the_listed_clients_and_leave_no_unused_chain():
    """The first node runs the latest release throughout, and the second one lists its clients."""
    net = client_cases.with_lists()
    a, b = net.nodes
    a.proxy(a)
    for node in net.nodes:
        uninstall(node)
    unused = [
        ClientList(packed(address(version, SERVICES, 2)), client_cases.LIST + 1) for version in VERSIONS
    ]
    run_release(released.LATEST, a, *a.state(b), *client_cases.LISTS)
    run_release(released.LATEST, b, *b.state(a), *client_cases.LISTS, *unused)
    opened = open_connections(net)
    for size, lists in ((client_cases.FULL, client_cases.LISTS), (50, client_cases.LISTS), (50, ())):
        start_without_state(b)
        assert client_cases.listed(b) == len(opened), "before the new speaker has a complete state"
        b.commit(*b.state(a), *lists, ClientListSize(size), replace=True)
        assert unused_chains(b) == []
        assert not re.findall(r"expires \d+h", b.nft("list ruleset"))
        opened += open_connections(net)
        assert not lists or client_cases.listed(b) == len(opened), "the release's notes count too"
        b.child.stop()
        run_release(released.LATEST, b, *b.state(a), *lists)
        assert not lists or client_cases.listed(b) == len(opened), "after the rollback"
        assert unused_chains(b) == []
        net.move(b)
        assert all_work(opened)
        net.move(a)


@case
def a_note_to_a_release_without_lists_ends_no_handshake():
    """That node complains of the note's TTL. The Pod gets that error before the client's ACK, unless it is dropped."""
    net = client_cases.with_lists()
    a, b = net.nodes
    a.proxy(a)
    uninstall(b)
    run_release(released.LATEST, b, *b.state(a))
    b.sysctl("ipv4/icmp_ratelimit", 0)
    b.sysctl("ipv6/icmp/ratelimit", 0)
    b.nft("""table inet seen { counter copies { }; counter errors { }
        chain out { type filter hook postrouting priority 0; meta l4proto tcp counter name copies
            icmp type time-exceeded counter name errors; icmpv6 type time-exceeded counter name errors; }; }""")
    a.pod.sysctl("ipv4/tcp_syncookies", 0)
    net.client.nft(client_cases.DEAF)
    clients = [net.dial(version) for version in VERSIONS]
    wait("the errors", lambda: "packets 2 " in b.nft("list counter inet seen errors"))
    net.client.nft("delete table inet deaf")
    assert a.pod.run("ss", "-Htn", "state", "syn-recv").count("\n") == len(clients)
    for client in clients:
        client.close()
    assert all_work(open_connections(net))
    assert "packets 0 " in b.nft("list counter inet seen copies")


@case
def a_table_that_releases_have_passed_on_leaves_nothing_stale():
    """Up to 0.10.0, each release has kept what it inherited."""
    net = Planned()
    a, *_ = net.nodes
    for spreading in (False, True):
        state = net.owners_state(spreading=spreading)
        new = contents_of_new_tables(a, state)
        uninstall(a)
        for commit in RELEASES[: RELEASES.index(released.V0_10_0) + 1]:
            run_release(commit, a, *state)
        assert "map next_hops" in a.nft("list ruleset"), "a map of 0.2.0 has lasted"
        start_without_state(a)
        a.commit(*state, replace=True)
        assert_nothing_is_stale(a, new)


@case
def the_table_of_each_release_is_migrated():
    """The release has avoided an endpoint, so its table has elements that today's state lacks."""
    net = Planned()
    a, b, c = net.nodes
    a.proxy(c)
    for spreading, receivers in ((False, {c}), (True, {b, c})):
        state = net.owners_state(spreading=spreading)
        new = contents_of_new_tables(a, state)
        for commit in RELEASES:
            print(f"{released.VERSIONS[commit]}, {spreading=}", file=sys.stderr)
            uninstall(a)
            run_release(commit, a, *state, *avoided(c))
            start_without_state(a)
            a.commit(*state, replace=True)
            assert_nothing_is_stale(a, new)
            assert send_proofs(b, a) == BOTH
            assert nodes_of(net.open(10)) == receivers
            net.move(b)
            opened = open_connections(net)
            net.move(a)
            assert all_work(opened)


if __name__ == "__main__":
    CASES.main()
