"""The first step keeps its promise: once it is made in the objects, the counts are those that it announced."""

import random
from collections import Counter
from dataclasses import replace

import pytest

from tests.edits import edited
from tests.seed import chosen_seed
from tests.unit.vipring.forecast.layout import PROXY, PROXY_ADDRESS, TAINT, App, Layout, proxy
from tests.unit.vipring.forecast.world import ALL, CLAIM, STICKY
from vipring.forecast.document import forecast
from vipring.health.inspection import KubeProxy

CLUSTERS = 150
RUNNING = pytest.mark.parametrize("metallb", ["v0.16.2", ""], ids=["MetalLB", "vipring"])


def with_sites(front, **fields):
    """Twelve sites lead through the ingress controller to three Pods, of which each node runs one."""
    apps = {
        f"apps/{node}": App((node,), hosts=tuple(f"{number}.{node}.test" for number in range(4)))
        for node in ALL
    }
    return Layout({PROXY: front, **apps}, **fields)


def counts(found):
    return {death.node: death.with_vipring or death.today for death in found.deaths}


def down(found):
    return [count.down for _, count in sorted(counts(found).items())]


def made(layout):
    """Make the first step, and return it with the forecasts before and after. Without one that helps, return None."""
    before = layout.forecast()
    if not before.steps or before.steps[0].gain <= 0:
        assert {death.after_step for death in before.deaths} == {None}
        return None
    step = before.steps[0]
    after = layout.after(step).forecast()
    assert counts(after) == {death.node: death.after_step for death in before.deaths}, (step, layout)
    assert sum(down(before)) - sum(down(after)) == step.gain, (step, layout)
    assert after.left_out == before.left_out
    return step, before, after


@RUNNING
def test_without_the_relay_an_ingress_controller_gets_replicas_and_policy_local_in_one_step(metallb):
    step, before, after = made(with_sites(proxy("n1"), relay=False, metallb=metallb))
    assert (step.id, step.service, step.nodes) == ("localPolicy", PROXY, ALL)
    assert (down(before), down(after)) == ([13, 4, 4], [4, 4, 4])
    assert not step.worse_today
    assert "cannot share its address" in step.text


@RUNNING
def test_without_the_relay_replicas_that_exist_get_only_policy_local(metallb):
    step, before, after = made(with_sites(proxy(*ALL), relay=False, metallb=metallb))
    assert (step.id, step.service, step.workload) == ("localPolicy", PROXY, "")
    assert (down(before), down(after)) == ([13, 13, 13], [4, 4, 4])


@RUNNING
def test_an_ingress_controller_on_the_only_control_plane_node_gets_replicas_elsewhere(metallb):
    step, before, after = made(with_sites(proxy("n1"), servers=("n1",), metallb=metallb))
    assert (step.workload, step.nodes) == (f"Deployment {PROXY}", ("n2", "n3"))
    assert (down(before), down(after)) == ([13, 4, 4], [4, 4, 4])
    assert "apiServers" in {step.id for step in before.steps}


@RUNNING
def test_no_replica_is_advised_if_no_other_node_could_announce_it(metallb):
    layout = with_sites(proxy("n1", local=True), excluded=("n2", "n3"), metallb=metallb)
    step, before, after = made(layout)
    assert [step for step in before.steps if PROXY in step.workload] == []
    assert (step.workload.startswith("Deployment apps/"), down(after)[0]) == (True, 13)
    assert layout.world().told(PROXY) == "untilRepair onlyAnnouncer"


@RUNNING
@pytest.mark.parametrize("address", [PROXY_ADDRESS, "198.19.128.1"], ids=["layer 2", "BGP"])
def test_under_policy_local_replicas_go_to_nodes_that_can_announce(metallb, address):
    front = proxy("n1", local=True, address=address)
    step, before, after = made(
        with_sites(front, size=4, excluded=("n2", "n3"), hold_time="9s", metallb=metallb)
    )
    assert (step.nodes, down(before), down(after)) == (("n1", "n4"), [13, 4, 4, 0], [4, 4, 4, 0])
    assert "cannot announce its address, such as n2." in step.text


def test_pods_are_not_moved_off_the_only_node_that_can_announce_them():
    found = with_sites(proxy("n1", local=True), servers=("n1",), excluded=("n2", "n3")).forecast()
    assert [step for step in found.steps if PROXY in step.workload] == []


def test_replicas_also_free_an_address_that_an_old_metallb_ties_to_its_pods():
    step, before, after = made(with_sites(proxy("n1"), metallb="v0.9.6"))
    assert (step.nodes, down(before), down(after)) == (ALL, [13, 4, 4], [4, 4, 4])


def offers_local(world):
    return any(step.service for step in forecast(world.snapshot()).steps)


NO_RELAY = with_sites(proxy(*ALL), relay=False)
SHARER = App(("n1",), PROXY_ADDRESS, service={"ports": [{"port": 22}]})
UNSUITED = {
    "a relay": replace(NO_RELAY, relay=True, servers=("n1",)),
    "a running relay": replace(NO_RELAY, relay=True, servers=("n1",), metallb=""),
    "a shared address": replace(NO_RELAY, apps=NO_RELAY.apps | {"git/ssh": SHARER}),
    "no ingress controller": with_sites(proxy(*ALL, labels={}), relay=False),
    "one node that can announce": replace(NO_RELAY, excluded=("n2", "n3")),
    "no Pod on a node that can announce": with_sites(proxy("n2", "n3"), relay=False, size=5, excluded=ALL),
    "a Pod with a volume": with_sites(proxy("n1", pod=CLAIM), relay=False),
    "replicas that gain as much": with_sites(proxy("n1"), relay=False, servers=("outside",)),
}


@pytest.mark.parametrize("name", UNSUITED)
def test_policy_local_is_not_offered_where_it_does_not_suit(name):
    assert offers_local(NO_RELAY.world())
    assert not offers_local(UNSUITED[name].world())


def test_policy_local_is_not_offered_in_ipvs_mode_or_on_a_guess():
    world = with_sites(proxy(*ALL), servers=("n1",)).world()
    world.kube_proxy = KubeProxy(ipvs=True)
    assert not offers_local(world)
    world = NO_RELAY.world()
    world.unread["configuration"] = "forbidden"
    assert not offers_local(world)


def drawn_app(rng, nodes, tainted):
    tolerant = rng.random() < 0.2
    allowed = [node for node in nodes if tolerant or node not in tainted]
    pod = {"tolerations": [TAINT]} if tolerant else {}
    if rng.random() < 0.15:
        pod |= CLAIM
    kind = rng.choices(["Deployment", "StatefulSet", "DaemonSet"], [8, 1, 1])[0]
    places = allowed if kind == "DaemonSet" else rng.choices(allowed, k=rng.choice([1, 1, 1, 2, 3]))
    return App(tuple(places), kind=kind, pod=pod, service=STICKY if rng.random() < 0.1 else {})


def drawn_layout(rng):
    nodes = [f"n{number}" for number in range(1, rng.choice([2, 3, 3, 3, 4, 5, 7, 12]) + 1)]
    servers = tuple(nodes[: rng.choice([0, 1, 1, 2, 3, 3])])

    def some(share):
        """Often the control plane, as kubeadm has it, and otherwise any nodes. The last node is never among them."""
        chosen = servers if rng.random() < 0.3 else [node for node in nodes if rng.random() < share]
        return tuple(node for node in chosen if node != nodes[-1])

    tainted = some(0.15)
    apps = {}
    for number in range(rng.randint(2, 7)):
        app = drawn_app(rng, nodes, tainted)
        if number == 0 or rng.random() < 0.3:
            address = f"198.19.{rng.choice([1, 1, 128])}.{rng.randrange(25) * 10 + number}"
            app = replace(app, address=address, local=rng.random() < 0.4)
        if number == 0:
            apps[PROXY] = replace(app, labels=proxy().labels)
        else:
            hosts = tuple(f"{host}.a{number}.test" for host in range(rng.randint(0, 3)))
            apps[f"apps/a{number}"] = replace(app, hosts=hosts)
    return Layout(
        apps,
        size=len(nodes),
        servers=servers or ("outside",),
        excluded=some(0.25),
        tainted=tainted,
        maintained=some(0.2) if rng.random() < 0.2 else (),
        metallb=rng.choice(["v0.16.2", "v0.16.2", "v0.9.6", "", ""]),
        relay=rng.random() < 0.6,
        reporter=rng.random() < 0.8,
        hold_time=rng.choice(["9s", "90s"]),
    )


def test_no_first_step_raises_the_total_or_announces_another_count_than_it_gives():
    rng = random.Random(chosen_seed())
    results = [made(drawn_layout(rng)) for _ in range(CLUSTERS)]
    kinds = Counter(step.id for step, _, _ in filter(None, results))
    assert {"replicas", "localPolicy", "apiServers", "holdTime"} <= kinds.keys(), kinds


@pytest.mark.parametrize(
    "relay",
    [
        {"reason_code": "NodeShortage"},
        {"reason_code": "KernelRefused", "working_versions": (4,)},
    ],
    ids=["shortage", "IPv4 works"],
)
def test_policy_local_is_not_offered_for_a_shortage_or_if_one_ip_version_is_relayed(relay):
    known = replace(NO_RELAY, metallb="").world().snapshot()
    assert any(step.service for step in forecast(known).steps)
    partly = edited(known, {f"speakers * status relay {field}": value for field, value in relay.items()})
    assert not any(step.service for step in forecast(partly).steps)


def test_the_wording_of_a_relays_reason_does_not_count_if_it_names_its_working_versions():
    known = replace(NO_RELAY, metallb="").world().snapshot()
    relay = "speakers * status relay"
    broken = edited(known, {f"{relay} reason": "no rules for IPv4 or IPv6", f"{relay} working_versions": ()})
    assert any(step.service for step in forecast(broken).steps)
