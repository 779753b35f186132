"""Which interfaces carry an address, over generated nodes. tests/lab/support/route_cases.py asks the kernel too."""

import random
from ipaddress import ip_network

import pytest

from announcer.layer2.segment.carriers import PortState, carriers
from announcer.layer2.segment.routing import assess
from announcer.layer2.segment.selection import InterfaceSelection
from tests.generated_nodes import SUBNETS, generate
from tests.seed import chosen_seed


def serves(node, view, client):
    """Whether a packet of this client passes the filter, and its reply has a carrier. Without a route it has a gateway."""
    routes = [each for each in node.routes if client in ip_network(each.destination)]
    (way,) = min(routes, key=lambda each: each.metric).interfaces if routes else (0,)
    value, addressed = node.filters[view.name], len(view.addresses) > 1
    passes = way == view.index or value == 0 or (value == 2 and addressed)
    return passes and way not in {each.index for each in node.down}


def on_link(node, view):
    return [ip_network(each.destination) for each in node.routes if view.index in each.interfaces]


def check_assessment(node, version):
    found = assess(node.up, node.down, version, node.filters, lambda: node.routes)
    assert assess(node.up, node.down, version, node.filters, lambda: None).usable == tuple(node.up)
    for view in node.up:
        works = any(serves(node, view, each[99]) for each in on_link(node, view) or SUBNETS[version])
        assert not (works and view.name in found.unusable), "a port that worked is still used"
        if not works and node.filters[view.name] and len(view.addresses) == 1:
            assert view.name in found.unusable
    for view in found.usable:
        subnets = {each for each in on_link(node, view) if any(own.ip in each for own in view.addresses)}
        assert {own.network for own in view.addresses} & {*SUBNETS[version]} == subnets
    return found


@pytest.mark.parametrize("version", [4, 6])
def test_generated_nodes(version):
    first = chosen_seed()
    for seed in range(first, first + 300):
        print(f"VIPRING_SEED={seed}")
        rng = random.Random(seed)
        node = generate(rng, version)
        found = check_assessment(node, version)
        selection = InterfaceSelection(version)
        # A responder that has just started has never used the other interfaces.
        for views in (rng.choice([(), (*node.up, *node.down)]), found.usable):
            selection.use({view.index: view for view in views})
        lost = {view.name: PortState.LOST for view in node.down if rng.random() < 0.5}
        ports = selection.ports({**found.unusable, **lost})
        for address in (each[200] for each in SUBNETS[version]):
            named = frozenset(name for name in node.filters if rng.random() < 0.2)
            selection.confine(address.packed, named)
            result = carriers(address, ports, named)
            answering = {view.name for view in found.usable if selection.allows(view.index, address.packed)}
            assert {*result.home, *result.clients, *result.spare} <= answering
            assert result.home == [selection.interfaces[each].name for each in selection.home(address.packed)]
            assert answering.isdisjoint(port.name for port in result.blocked_by)
            assert result.home or result.blocked_by or not found.usable, "a node that cannot claim says why"
            assert lost or not (result.home and result.should_move), "a guess moves no address"
            inside = {
                view.name for view in found.usable if any(address in own.network for own in view.addresses)
            }
            if inside := inside & answering:
                assert (set(result.home), result.blocked_by) == (inside, [])
                assert inside <= set(result.clients)
