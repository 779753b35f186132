"""Cases of tests/lab/test_relay_rules.py about other programs' rules and earlier releases' tables on a host.

Each needs namespaces of its own: `python -m tests.lab.support.relay.relay_host_cases NAME`.
"""

import os
import re
import resource
import signal
import sys
from pathlib import Path

from announcer.netlink import attribute
from announcer.relay import table
from announcer.relay.kernel import nftables
from announcer.relay.kernel.netlink import CREATE, Netfilter, Request, name
from announcer.relay.messages import Available, ClientList, ClientListSize, Reason, Rejected, Restored
from announcer.relay.ruleset import rules
from chaos import released
from tests import debian
from tests.lab.support.relay import client_cases
from tests.lab.support.relay.relay_cases import (
    BOTH,
    Cases,
    avoided,
    move_and_check_survival,
    open_connections,
    send_proofs,
)
from tests.lab.support.relay.relay_hosts import (
    IP,
    PATIENCE_S,
    SERVICES,
    VERSIONS,
    VIP,
    Network,
    Node,
    address,
    packed,
    readable,
    wait,
)
from tests.lab.support.relay.spread_cases import CLUSTER, Spreading, all_work, local, nodes_of
from tests.namespaces import as_root

CASES = Cases()
case = CASES.add
RELEASED = Path(__file__).parents[3] / "released" / "relay-47aa9022"


def load_released_rules(node: Node, *, spreading: bool) -> None:
    """Do what a speaker of 47aa9022 does at its start. Its rules use maps as sets, which needs Linux 6.5."""
    for version in VERSIONS:
        node.nft((RELEASED / f"ipv{version}{'-spreading' * spreading}.nft").read_text())


def load_released_table(node: Node, successor: Node, *, spreading: bool) -> None:
    """Replace the table by one of 47aa9022. With spreading, all buckets lead to the successor."""
    node.child.stop()
    node.nft("".join(f"delete table {ip} vipring_relay\n" for ip in IP.values()))
    load_released_rules(node, spreading=spreading)
    mac = node.run("ip", "-brief", "link", "show", "eth0").split()[2]
    for version, ip in IP.items():
        key = f"eth0 . {VIP[version]}"
        via = successor.address[version]
        elements = {
            "live": "host timeout 110s",
            "answering": "host timeout 85s",
            "segments": f"eth0 . {mac} : {node.address[version]}",
            "next_hops": f"{key} : {via}",
        }
        if spreading:
            buckets = ", ".join(f"0:{bucket:x} : 0:1" for bucket in range(4096, 8192))
            elements |= {"spread": key, "map_of": f"{key} : jump map_001"}
            elements |= {"neighbours": f"0:1 : {via}", "buckets": buckets}
        node.nft(
            "".join(f"add element {ip} vipring_relay {each} {{ {elements[each]} }}\n" for each in elements)
        )


def loads_at_boot(node: Node) -> bool:
    """Whether the saved ruleset loads where the node's interfaces do not exist."""
    saved = node.saved_ruleset()
    return '"eth0" . ' in node.run(*as_root("--net"), "sh", "-c", "nft -f - && nft list ruleset", text=saved)


def sync_and_take_event(node: Node):
    events = []
    with node.entered():
        table.Table(4, events.append).sync(0)
    return events[0]


UPGRADES = Cases()
"""These need a kernel that took the rules of 47aa9022."""


@UPGRADES.add
def upgrade_and_rollback_leave_no_gap():
    net = Network(2)
    a, b = net.nodes
    net.group()
    opened = open_connections(net)
    net.move(b)
    load_released_table(b, a, spreading=False)

    def relays() -> bool:
        return [each.works() for each in opened] == send_proofs(a, b) == BOTH

    for _ in range(2):
        assert relays()
        b.start()
        b.commit()
        assert "before_dnat" not in b.nft("list ruleset")
        assert relays(), "before the new speaker has a complete state"
        b.commit(*b.state(a), replace=True)
        assert relays()
        assert loads_at_boot(b)
        assert not any(isinstance(event, Restored) for event in b.events)
        b.child.stop()
        load_released_rules(b, spreading=False)
    assert relays()


@UPGRADES.add
def upgrade_and_rollback_keep_spreading():
    net = Spreading(2)
    a, b = net.nodes
    load_released_table(a, b, spreading=True)
    opened = net.open(4)
    a.start()
    a.commit()
    assert nodes_of([*opened, *net.open(4)]) == {b}, "before the new speaker has a complete state"
    assert all_work(opened)
    a.commit(*a.state(b), replace=True)
    assert "map_of" not in a.nft("list ruleset")
    net.spread(CLUSTER)
    opened += net.open(20)
    assert loads_at_boot(a)
    a.child.stop()
    load_released_rules(a, spreading=True)
    assert all_work(opened)
    assert nodes_of(net.open(20)) == {a, b}


# It imports by the names that the releases have.
_RUN_RELEASE = """
import sys
sys.path.insert(0, sys.argv[1])
from announcer.relay import elements, messages, table
assert table.__file__.startswith(sys.argv[1])
for version in (4, 6):
    events = []
    own = table.Table(version, events.append)
    for kind, *fields in eval(sys.argv[2]):
        known = getattr(messages, kind)
        if elements.version_of_entry(entry := known(*fields[: len(known._fields)])) == version:
            own.entries.stage(entry)
    own.commit(replace=sys.argv[2] != "[]")
    own.sync(0)
    assert list(map(type, events)) == [messages.Available], events
"""


def run_release(commit: str, node: Node, *entries) -> None:
    """Have the code of a release write the tables: its rules, and with entries a complete state."""
    fields = [(type(each).__name__, *each) for each in entries]
    node.run(sys.executable, "-c", _RUN_RELEASE, str(released.sources(commit)), repr(fields))


_PRINT_SPREADING = """
import sys
sys.path.insert(0, sys.argv[1])
from announcer.relay import table
from announcer.relay.ruleset import rules
assert rules.__file__.startswith(sys.argv[1])
print(rules.script(int(sys.argv[2]), timeouts=table._tcp_timeouts(), tag=0x8123, keep_elements=True, spreading=True))
"""


@UPGRADES.add
def upgrade_and_rollback_keep_the_packed_maps():
    """The rules of 0.8.0 shift the priority, so they need the nftables of its image."""
    net = Spreading(3)
    a, b, c = net.nodes
    net.spread(local({b: 1, c: 1}))
    opened = net.open(10)
    a.child.stop()
    for version in VERSIONS:
        text = a.run(
            sys.executable, "-c", _PRINT_SPREADING, str(released.sources(released.V0_8_0)), str(version)
        )
        assert ">>" in text
        a.run(str(debian.nft("bookworm")), "-f", "-", text=text)
    opened += net.open(10)
    assert all_work(opened)
    assert unused_chains(a) == []
    a.start()
    a.commit()
    assert ">>" not in a.nft("list ruleset")
    assert all_work(opened), "before the new speaker has a complete state"
    assert nodes_of(opened) == nodes_of(net.open(10)) == {b, c}
    assert net.total().unknown == 0


@UPGRADES.add
def upgrade_and_rollback_while_an_endpoint_is_avoided():
    avoided_beside(released.LATEST)


@UPGRADES.add
def upgrade_and_rollback_while_an_endpoint_is_avoided_for_all_services():
    avoided_beside(released.V0_3_0)


def avoided_beside(commit: str) -> None:
    net = Network()
    a, b, c = net.nodes
    net.group()
    net.move(b)
    opened = open_connections(net)
    net.move(a)
    a.proxy(c)
    a.child.stop()
    a.nft("".join(f"delete table {ip} vipring_relay\n" for ip in IP.values()))

    def open_more_connections() -> set[Node]:
        assert all_work(opened)
        opened.extend(open_connections(net))
        return nodes_of(opened[-2:])

    for _ in range(2):
        run_release(commit, a, *a.state(b), *avoided(c))
        assert open_more_connections() == {b}
        a.start()
        a.commit()
        assert open_more_connections() == {b}, "before the new speaker has a complete state"
        a.commit(*a.state(b), replace=True)
        assert open_more_connections() == {c}, "the release's elements are gone"
        a.commit(*avoided(c))
        assert open_more_connections() == {b}
        assert not any(isinstance(event, Restored) for event in a.events)
        a.child.stop()
        run_release(commit, a)
        assert all_work(opened), "before the release has a complete state"


@UPGRADES.add
def a_note_to_a_release_ends_no_handshake():
    """A release complains of the note's TTL. The Pod gets that error before the client's ACK, unless it is dropped."""
    net = client_cases.with_lists()
    a, b = net.nodes
    a.proxy(a)
    b.child.stop()
    b.sysctl("ipv4/icmp_ratelimit", 0)
    b.sysctl("ipv6/icmp/ratelimit", 0)
    b.nft("""table inet seen { counter copies { }; counter errors { }
        chain out { type filter hook postrouting priority 0; meta l4proto tcp counter name copies
            icmp type time-exceeded counter name errors; icmpv6 type time-exceeded counter name errors; }; }""")
    a.pod.sysctl("ipv4/tcp_syncookies", 0)
    opened = []
    for commit in (released.V0_6_0, released.V0_5_0, released.V0_3_0):
        run_release(commit, b, *b.state(a))
        net.client.nft(client_cases.DEAF)
        clients = [net.dial(version) for version in VERSIONS]
        wait("the errors", lambda: b.nft("list counter inet seen errors").count("packets 2 "))
        b.nft("reset counter inet seen errors")
        net.client.nft("delete table inet deaf")
        assert a.pod.run("ss", "-Htn", "state", "syn-recv").count("\n") == len(clients)
        for each in clients:
            each.close()
        opened += open_connections(net)
        wait("the end of the first two", lambda: not a.pod.run("ss", "-Htn", "state", "syn-recv"))
        b.nft("reset counter inet seen errors")
    assert all_work(opened)
    assert "packets 0 " in b.nft("list counter inet seen copies")


def unused_chains(node: Node) -> list[str]:
    """nft prints an empty line for a rule that it cannot translate, such as TEE for IPv6."""
    return re.findall(r"chain (\w+) \{\n(?:\s*type .*\n)?\t\}", node.nft("list ruleset"))


@UPGRADES.add
def upgrade_and_rollback_keep_the_listed_clients_and_leave_no_unused_chain():
    net = client_cases.with_lists()
    a, b = net.nodes
    a.proxy(a)
    for node in net.nodes:
        node.child.stop()
        node.nft("".join(f"delete table {ip} vipring_relay\n" for ip in IP.values()))
    unused = [
        ClientList(packed(address(version, SERVICES, 2)), client_cases.LIST + 1) for version in VERSIONS
    ]
    run_release(released.V0_6_0, a, *a.state(b), *client_cases.LISTS)
    run_release(released.V0_6_0, b, *b.state(a), *client_cases.LISTS, *unused)
    opened = open_connections(net)
    for size, lists in ((100, client_cases.LISTS), (50, client_cases.LISTS), (50, ())):
        b.start()
        b.commit()
        assert client_cases.listed(b) == len(opened), "before the new speaker has a complete state"
        b.commit(*b.state(a), *lists, ClientListSize(size), replace=True)
        assert unused_chains(b) == []
        assert not re.findall(r"expires \d+h", b.nft("list ruleset"))
        opened += open_connections(net)
        assert not lists or client_cases.listed(b) == len(opened), "the release's notes count too"
        b.child.stop()
        run_release(released.V0_6_0, b, *b.state(a), *lists)
        assert unused_chains(b) == []
        net.move(b)
        assert all_work(opened)
        net.move(a)


@case
def a_healthy_node_has_few_base_chains():
    net = client_cases.with_lists()
    a, b = net.nodes

    def on_the_way() -> set[str]:
        text = a.nft(f"list table ip {rules.TABLE}")
        return set(re.findall(r"chain (\w+) \{\s*type filter hook (?:prerouting|forward|postrouting)", text))

    healthy = {"before_conntrack", "before_mangle", "forward", "after_firewall"}
    assert on_the_way() == healthy
    a.commit(*avoided(b))
    assert on_the_way() == {*healthy, "after_dnat"}
    a.commit(Rejected(packed(b.endpoint[4]), address=packed(VIP[4])))
    a.child.stop()
    a.start()
    a.commit()
    assert on_the_way() == {*healthy, "after_dnat", "reset_unknown"}, "until the speaker has a complete state"
    a.commit(*a.state(b), replace=True)
    assert on_the_way() == healthy - {"before_conntrack"}
    a.nft("table ip control { chain plain { }; chain base { type filter hook input priority 0; }; }")
    assert unused_chains(a) == ["plain", "base"]
    assert not any(isinstance(event, Restored) for event in a.events)


@case
def a_saved_ruleset_loads_without_its_interfaces():
    net = Spreading(2)
    a, b = net.nodes
    net.spread(CLUSTER)
    for node in net.nodes:
        node.commit(*client_cases.LISTS)
    net.move(b)
    assert all_work([net.connect(version) for version in VERSIONS for _ in range(4)])
    assert send_proofs(a, b) == BOTH
    assert loads_at_boot(a)
    a.child.stop()
    assert loads_at_boot(a)


@case
def elements_follow_a_renamed_interface():
    net = Network(2)
    a, b = net.nodes
    net.group()
    b.ip("link set eth0 down", "link set eth0 name lan", "link set lan up")
    b.commit()
    listed = b.nft("list ruleset")
    assert '"eth0"' not in listed
    assert f'"lan" . {VIP[4]} : {a.address[4]}' in listed
    assert not any(isinstance(event, Restored) for event in b.events)


@case
def sets_of_a_newer_nft_do_no_harm():
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    net = Network(2)
    a, b = net.nodes

    def add_set(version: int, table_name: str, set_name: str) -> None:
        """As nft 1.1.3 writes `{ type ipv4_addr; }`."""
        numbers = b"".join(attribute(kind, value.to_bytes(4)) for kind, value in ((4, 7), (5, 4), (10, 1)))
        user_data = attribute(13, bytes.fromhex("00040200000003080004040000000100"))
        new_table = Request(0xA00, version, name(1, table_name), CREATE)
        new_set = Request(0xA09, version, new_table.body + name(2, set_name) + numbers + user_data, CREATE)
        with b.entered():
            Netfilter().transaction([new_table, new_set])

    for version in VERSIONS:
        add_set(version, "firewall", "banned")
        add_set(version, rules.TABLE, "live")
    net.group()
    assert {b.take_event(Available).version for _ in VERSIONS} == set(VERSIONS)
    b.child.stop()
    b.start()
    b.commit()
    assert move_and_check_survival(net, a, b) == BOTH, "a restart keeps the elements"


@case
def a_later_mangle_table_comes_after_the_relay():
    net = Network(2)
    b = net.nodes[1]
    net.group()
    opened = open_connections(net)
    net.move(b)
    for ip in IP.values():
        b.nft(f"""table {ip} mangle {{ chain PREROUTING {{
            type filter hook prerouting priority mangle; ct state invalid drop; }}; }}""")
    for each in opened:
        each.client.close()
        assert readable([each.server], PATIENCE_S), "the FIN was dropped"


@case
def errors_name_their_cause():
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    (a,) = Network(1).nodes
    script = rules.script
    # A chain of this hook cannot translate addresses.
    rules.script = lambda *given, **more: script(*given, **more).replace("goto answer_proof", "masquerade")
    refused = sync_and_take_event(a)
    assert refused.reason is Reason.KERNEL
    assert "masquerade`" in refused.detail, refused
    rules.script = script
    nftables._call_library = lambda _script: os.kill(os.getpid(), signal.SIGSEGV)
    assert sync_and_take_event(a)[1:] == (Reason.LIBRARY_CRASHED, "signal 11")


if __name__ == "__main__":
    Cases(CASES | UPGRADES).main()
