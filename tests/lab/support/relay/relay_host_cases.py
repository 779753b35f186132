"""Cases of tests/lab/test_relay_rules.py about other programs' rules on a host.

Each needs namespaces of its own: `python -m tests.lab.support.relay.relay_host_cases NAME`.
"""

import os
import re
import resource
import signal

from announcer.netlink import attribute
from announcer.relay import table
from announcer.relay.kernel import nftables
from announcer.relay.kernel.netlink import CREATE, Netfilter, Request, name
from announcer.relay.messages import Available, Reason, Rejected, Restored
from announcer.relay.ruleset import rules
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
    VERSIONS,
    VIP,
    Network,
    Node,
    packed,
    readable,
)
from tests.lab.support.relay.spread_cases import CLUSTER, Spreading, all_work
from tests.namespaces import as_root

CASES = Cases()
case = CASES.add


def loads_at_boot(node: Node) -> bool:
    """Whether the saved ruleset loads where the node's interfaces do not exist."""
    saved = node.saved_ruleset()
    return '"eth0" . ' in node.run(*as_root("--net"), "sh", "-c", "nft -f - && nft list ruleset", text=saved)


def sync_and_take_event(node: Node):
    events = []
    with node.entered():
        table.Table(4, events.append).sync(0)
    return events[0]


def unused_chains(node: Node) -> list[str]:
    """nft prints an empty line for a rule that it cannot translate, such as TEE for IPv6."""
    return re.findall(r"chain (\w+) \{\n(?:\s*type .*\n)?\t\}", node.nft("list ruleset"))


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
    a.commit(Rejected(packed(VIP[4]), packed(b.endpoint[4])))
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
    CASES.main()
