"""Which interfaces carry an address, over generated nodes. tests/lab/support/route_cases.py asks the kernel too."""

import os
import pickle
import random
import subprocess
import sys
from ipaddress import ip_network

import pytest

from announcer.layer2.segment.ports import PortState, interface_roles
from announcer.layer2.segment.routing import MAIN_TABLE, assess
from announcer.layer2.segment.selection import InterfaceSelection
from chaos import released
from tests.generated_nodes import SUBNETS, generate
from tests.property import responder_probe
from tests.seed import chosen_seed


def ways(node, table, client):
    """The interfaces of the route to a client, if a rule selects this table. Interface 0 announces nothing."""
    routes = [
        each
        for each in node.routes
        if each.table in (table, MAIN_TABLE) and client in ip_network(each.destination)
    ]
    routes.sort(key=lambda each: (each.table != table, -each.destination[1], each.metric))
    return set(routes[0].interfaces) if routes else {0}


def works(node, view):
    """Whether some client's packet passes the filter, and its reply has a carrier.

    A port's routes say where its clients are.
    """
    value = node.filters[view.name]
    addressed = len(view.addresses) > 1
    unfiltered = value == 0 or (value == 2 and addressed)
    own = [each for each in node.routes if view.index in each.interfaces]
    found = [ways(node, each.table, ip_network(each.destination)[99]) for each in own] or [{0}]
    dead = {each.index for each in node.down}
    return any((unfiltered or view.index in each) and each - dead for each in found)


def on_link(node, view):
    direct = (
        each for each in node.routes if each.on_link and each.table == MAIN_TABLE and each.destination[1]
    )
    return [ip_network(each.destination) for each in direct if view.index in each.interfaces]


def check_assessment(node, version):
    found = assess(node.up, node.down, version, node.filters, lambda: node.routes)
    assert assess(node.up, node.down, version, node.filters, lambda: None).usable == tuple(node.up)
    for view in node.up:
        working = works(node, view)
        assert not (working and view.name in found.unusable), "a port that worked is still used"
        if not working and node.filters[view.name] and len(view.addresses) == 1:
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
        for views in (rng.choice([(), (*node.up, *found.down)]), found.usable):
            selection.use({view.index: view for view in views})
        selection.learn(found.down)
        lost = {view.name: PortState.LOST for view in node.down if rng.random() < 0.5}
        ports = selection.ports({**found.unusable, **lost})
        for address in (each[200] for each in SUBNETS[version]):
            named = frozenset(name for name in node.filters if rng.random() < 0.2)
            selection.confine(address.packed, named)
            result = interface_roles(address, ports, named)
            answering = {view.name for view in found.usable if selection.allows(view.index, address.packed)}
            assert {*result.home, *result.clients, *result.spare} <= answering
            assert result.home == [selection.interfaces[each].name for each in selection.home(address.packed)]
            assert answering.isdisjoint(port.name for port in result.blocked_by)
            assert result.home or result.blocked_by or not found.usable, "a node that cannot claim says why"
            assert lost or not (result.home and result.should_move), "a guess moves no address"
            down = {view.name for view in found.down if any(address in own.network for own in view.addresses)}
            if down & named if named else down:
                assert all(
                    any(address in subnet for subnet in port.subnets)
                    for port in ports
                    if port.name in result.home
                ), "no other segment stands in for one that is down"
            inside = {
                view.name for view in found.usable if any(address in own.network for own in view.addresses)
            }
            if inside := inside & answering:
                assert (set(result.home), result.blocked_by) == (inside, [])
                assert inside <= set(result.clients)


def observed_in_release(cases):
    source = str(released.sources(released.V0_5_0))
    output = subprocess.check_output(
        [sys.executable, "-P", responder_probe.__file__],
        input=pickle.dumps(cases),
        env=os.environ | {"PYTHONPATH": source},
    )
    module, results = pickle.loads(output)
    assert module.startswith(source)
    return results


def compared_case(seed, version):
    """A node, and the arguments of `observe` for 0.5.0 and for today. 0.5.0 uses every interface that has a carrier."""
    rng = random.Random(seed)
    node = generate(rng, version)
    history = [*rng.choice([[], [([*node.up, *node.down], [])]]), (node.up, node.down)]
    usable = [assess(*each, version, node.filters, lambda: node.routes).usable for each in history]
    named = frozenset(name for name in node.filters if rng.random() < 0.2)
    rest = list(node.filters), rng.choice(SUBNETS[version])[200], named
    return node, ([up for up, _ in history], *rest), (usable, *rest)


def check_against_release(node, case, old):
    history, _, address, named = case
    answering, announcing, home = responder_probe.observe(*case)
    answered, announced, old_home = old

    def inside(views):
        found = {view.name for view in views if any(address in own.network for own in view.addresses)}
        return found & named if named else found

    usable = {view.name for view in history[-1]}
    working = {view.name for view in node.up if works(node, view)}
    if inside(history[0]) and not inside(history[-1]):
        # A carrier was lost, and no port in the address's subnet can serve. Another node takes over.
        assert working.isdisjoint(inside(history[0]))
        assert answering == announcing == home == set()
    elif old_home:
        assert answered & working <= answering == answered & usable
        assert announced & working <= announcing == announced & usable
        # 0.5.0 knows no subnet for a /32 or /128 with an on-link route.
        if widened := inside(history[-1]) - inside(node.up):
            assert home == widened | (old_home & usable & inside(node.up))
        else:
            assert home == (old_home & usable or answering)


@pytest.mark.system
@pytest.mark.parametrize("version", [4, 6])
def test_only_ports_that_drop_the_traffic_differ_from_the_release(version):
    first = chosen_seed()
    cases = [compared_case(seed, version) for seed in range(first, first + 300)]
    results = observed_in_release([before for _, before, _ in cases])
    assert sum(map(all, results)) > len(cases) / 2, "most nodes answer and announce"
    for seed, ((node, _, today), old) in enumerate(zip(cases, results, strict=True), first):
        print(f"VIPRING_SEED={seed}")
        check_against_release(node, today, old)
