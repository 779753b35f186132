"""The links on which an address is relayed, on a node with several interfaces."""

from ipaddress import ip_address, ip_interface
from types import SimpleNamespace

import pytest

from announcer.relay.segments import LocalSegment
from speaker.relay.planning.networks import Networks
from speaker.relay.topology import Link
from tests.resources import config, peer

LARGEST, SMALLER, CLIENTS, BARE, ONLY_IPV6, TWIN = range(1, 7)
NAMES = {index: f"eth{index}" for index in range(1, 7)}
SEGMENTS = [
    LocalSegment(index, NAMES[index], ip_interface(text))
    for index, text in (
        (LARGEST, "198.18.1.1/24"),
        (SMALLER, "198.18.2.1/24"),
        (LARGEST, "2001:2::1/64"),
        (CLIENTS, "198.18.3.1/24"),
        (CLIENTS, "198.18.4.1/24"),
        (ONLY_IPV6, "2001:2:0:5::1/64"),
        (TWIN, "198.18.2.2/24"),
    )
]
USED = SEGMENTS[:3]
OUTSIDE = ip_address("198.19.0.1")


def networks(*interfaces, elected=True, router="peerAddress: 198.18.4.254"):
    view = SimpleNamespace(
        config=router and config(peer(), peer(router, "b", "myASN: 64512, peerASN: 64500")),
        is_elected=lambda _: elected,
        interfaces=lambda _: (),
        in_use=lambda: {OUTSIDE, OUTSIDE + 1, OUTSIDE + 2, OUTSIDE + 5},
    )
    found = Networks(view)
    found.set_segments(SEGMENTS, USED, {each: NAMES[each] for each in (LARGEST, SMALLER, *interfaces)})
    return found


@pytest.mark.parametrize(
    ("address", "kind", "interfaces", "expected"),
    [
        ("198.18.2.9", "", [CLIENTS, ONLY_IPV6], [SMALLER]),
        ("198.18.2.9", "", [BARE], [LARGEST, SMALLER, BARE]),
        ("198.18.2.9", "", [TWIN], [SMALLER, TWIN]),
        ("198.18.2.9", "spread", [BARE], [SMALLER]),
        ("198.18.2.9", "routed", [BARE], [SMALLER]),
        ("198.18.2.9", "routed spread", [], [LARGEST, SMALLER]),
        ("198.18.3.9", "", [CLIENTS], [LARGEST, SMALLER, CLIENTS]),
        ("198.19.0.1", "routed", [CLIENTS, BARE, TWIN], [LARGEST, SMALLER, CLIENTS, TWIN]),
        ("2001:2::9", "", [CLIENTS, BARE], [LARGEST, BARE]),
    ],
)
def test_an_address_has_its_links_until_it_is_forgotten(address, kind, interfaces, expected):
    found = networks(*interfaces, elected="routed" not in kind)
    address = ip_address(address)
    links = found.assign(address, routed="routed" in kind, spread="spread" in kind)
    assert links == [Link(each, address.version) for each in expected]
    assert found.paths.keys() == {link for link in links if link.interface not in {LARGEST, SMALLER}}
    found.forget(address)
    assert not found.paths


def test_a_secondary_network_stays_until_its_last_address_goes_or_it_is_unusable():
    found = networks(BARE)
    link = Link(BARE, 4)
    for offset in (0, 1, 5):
        found.assign(OUTSIDE + offset, routed=False, spread=False)
    found.forget(OUTSIDE + 1)
    assert [found.set_segments(SEGMENTS, USED, NAMES) for _ in range(2)] == [True, False]
    assert found.client_of(link) == (OUTSIDE + 3).packed
    found.unusable = [link]
    assert found.set_segments(SEGMENTS, USED, NAMES)
    assert not found.paths


@pytest.mark.parametrize(
    ("router", "expected"),
    [("peerAddress: 198.18.4.254", [CLIENTS]), ("interface: eth4", [BARE]), (None, [])],
)
def test_a_router_is_on_the_interface_that_has_its_subnet_or_name(router, expected):
    found = networks(*NAMES, router=router)
    assert [each for each in NAMES if found.has_router(Link(each, 4))] == expected
