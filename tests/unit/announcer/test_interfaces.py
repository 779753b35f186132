"""Which interfaces carry announcements."""

from ipaddress import ip_interface

import pytest

from announcer.errors import ResponderError
from announcer.layer2.segment.interfaces import (
    DEFAULT_EXCLUDE,
    IFF_BROADCAST,
    IFF_LOOPBACK,
    IFF_LOWER_UP,
    IFF_NOARP,
    IFF_UP,
    InterfaceView,
    Link,
    LinkTable,
    carries_announcements,
    compile_exclude,
)

MAC = bytes.fromhex("020000000001")
GOOD = Link(2, "eth0", IFF_UP | IFF_BROADCAST | IFF_LOWER_UP, MAC, enslaved=False)
ADDRESS = ip_interface("198.18.0.11/16")


@pytest.mark.parametrize(
    ("link", "carries"),
    [
        pytest.param(GOOD, True, id="good"),
        pytest.param(GOOD._replace(flags=GOOD.flags & ~IFF_UP), False, id="down"),
        pytest.param(GOOD._replace(flags=GOOD.flags & ~IFF_LOWER_UP), False, id="no carrier"),
        pytest.param(GOOD._replace(flags=GOOD.flags & ~IFF_BROADCAST), False, id="not broadcast"),
        pytest.param(GOOD._replace(flags=GOOD.flags | IFF_NOARP), False, id="no ARP"),
        pytest.param(GOOD._replace(flags=GOOD.flags | IFF_LOOPBACK), False, id="loopback"),
        pytest.param(GOOD._replace(enslaved=True), False, id="port of a bridge"),
        pytest.param(GOOD._replace(mac=b""), False, id="no MAC"),
        pytest.param(GOOD._replace(mac=bytes(6)), False, id="zero MAC"),
        pytest.param(GOOD._replace(mac=bytes(20)), False, id="InfiniBand"),
        pytest.param(GOOD._replace(name="docker0"), False, id="excluded"),
        pytest.param(GOOD._replace(name="mydocker0"), True, id="anchored"),
    ],
)
def test_selection(link: Link, carries: bool) -> None:
    assert carries_announcements(link, compile_exclude(DEFAULT_EXCLUDE)) is carries


def test_the_interfaces_of_network_plugins_are_excluded_and_the_users_are_not() -> None:
    plugins = ["vxlan.calico", "vxlan-v6.calico", "cilium_host", "cilium_vxlan", "antrea-gw0", "kube-bridge"]
    plugins += ["ovn-k8s-mp0", "ovn0", "genev_sys_6081", "weave", "flannel.1"]
    own = ["vxlan0", "vxlan100", "br-ex", "br0", "bond0.100"]
    exclude = compile_exclude(DEFAULT_EXCLUDE)
    assert [name for name in plugins + own if carries_announcements(GOOD._replace(name=name), exclude)] == own


def test_exclude_matches_anywhere_and_may_be_empty() -> None:
    assert not carries_announcements(GOOD, compile_exclude(["wlan", "th"]))
    assert carries_announcements(GOOD, compile_exclude([]))


def test_bad_expression_is_named() -> None:
    with pytest.raises(ResponderError, match=r"^exclude\[1\]: '\(' is not a regular expression"):
        compile_exclude(["^lo$", "("])


def test_dump_sweeps_what_it_did_not_mention() -> None:
    table = LinkTable(None)
    table.set_link(GOOD)
    table.add_address(2, ADDRESS)
    table.set_link(GOOD._replace(index=3, name="eth1"))
    table.begin_dump()
    table.set_link(GOOD)
    assert [view.name for view in table.views()] == ["eth0", "eth1"], "not before the end"
    table.end_dump()
    assert table.views() == (InterfaceView(2, "eth0", MAC, ()),)


def test_notices_change_links_and_addresses() -> None:
    table = LinkTable(None)
    table.add_address(2, ip_interface("2001:2::1/64"))
    table.add_address(2, ADDRESS)
    table.set_link(GOOD)
    assert table.views() == (InterfaceView(2, "eth0", MAC, (ADDRESS, ip_interface("2001:2::1/64"))),)
    table.remove_address(2, ip_interface("2001:2::1/64"))
    table.remove_address(9, ADDRESS)
    assert table.views()[0].addresses == (ADDRESS,)
    table.remove_link(2)
    table.set_link(GOOD)
    assert table.views()[0].addresses == ()


def test_addresses_of_an_excluded_link_are_not_kept_and_looked_up_when_it_is_renamed() -> None:
    table = LinkTable(compile_exclude(["^kube-ipvs"]))
    excluded = GOOD._replace(name="kube-ipvs0")
    assert not table.set_link(excluded)
    table.add_address(2, ADDRESS)
    assert table.set_link(GOOD)
    assert table.views() == (InterfaceView(2, "eth0", MAC, ()),)
    assert not table.set_link(GOOD)


def test_who_has_taken_the_place_of_an_interface() -> None:
    table = LinkTable(None)
    table.set_link(GOOD)
    assert table.update_successors() == {}
    table.set_link(GOOD._replace(name="lan0"))
    assert table.update_successors() == {"eth0": "lan0"}
    table.set_link(GOOD._replace(index=3, name="br0"))
    table.set_link(GOOD._replace(name="lan0", enslaved=True, master=3))
    assert table.update_successors() == {"eth0": "br0", "lan0": "br0"}
    table.set_link(GOOD._replace(index=4))
    assert table.update_successors() == {"lan0": "br0"}, "another has the name now"
    table.remove_link(2)
    assert table.update_successors() == {}
