"""Which endpoints count while this node's kube-proxy has yet to program a new one."""

import pytest

from election.model import EndpointView, ServiceView
from election.order import Order
from speaker.decide.warmup import EndpointWarmup
from tests.unit.speaker.decide.racks import ENDING, LAN, LOCAL, READY, WAN, WEB, cluster, serve, settle


def ready(node):
    return EndpointView(node, ready=True, serving=True)


def ending(node):
    return EndpointView(node, ready=False, serving=True)


def down(node):
    return EndpointView(node, ready=False, serving=False)


def view(*endpoints, local=True):
    return ServiceView(WEB, (LAN,), local, endpoints)


OLD = view(ready("old"))
ROLLOUT = view(ending("old"), ready("new"))


@pytest.mark.parametrize(
    ("before", "now", "counted"),
    [
        pytest.param(
            view(ready("old"), ready("other")),
            view(ending("old"), ready("other"), ready("new")),
            view(ending("old"), ready("other"), ending("new")),
            id="another Pod is ready",
        ),
        pytest.param(
            OLD,
            view(down("old"), ready("new")),
            view(down("old"), ready("new")),
            id="the old Pod has stopped",
        ),
        pytest.param(view(ending("old")), ROLLOUT, ROLLOUT, id="it was terminating before"),
        pytest.param(
            OLD,
            view(ending("old"), down("old"), ending("other"), ready("new"), down("new")),
            view(ready("old"), down("old"), ending("other"), ending("new"), down("new")),
            id="beside other Pods",
        ),
        pytest.param(OLD, view(ready("old"), ready(None)), view(ready("old"), ready(None)), id="no node"),
    ],
)
def test_a_terminating_pod_stands_in_only_if_it_was_ready_still_serves_and_is_needed(before, now, counted):
    assert EndpointWarmup(2.0, "new").apply(now, before, 0.0) == counted


def test_the_old_pod_no_longer_stands_in_once_kube_proxy_is_ready():
    warmup = EndpointWarmup(2.0, "new")
    held = warmup.apply(ROLLOUT, OLD, 0.0)
    assert warmup.keeps_outgoing(WEB)
    warmup.record_answer(WEB, lags=False)
    assert warmup.apply(ROLLOUT, held, 0.5) == ROLLOUT
    assert not warmup.keeps_outgoing(WEB)


def test_kube_proxy_is_not_asked_again_after_it_was_ready():
    warmup = EndpointWarmup(2.0, "new")
    both = view(ready("old"), ready("new"))
    held = warmup.apply(both, OLD, 0.0)
    assert warmup.pending_checks() == [WEB]
    warmup.record_answer(WEB, lags=False)
    assert warmup.apply(both, held, 0.5) == held
    assert warmup.pending_checks() == []


def test_a_wait_for_kube_proxy_is_stopped_once():
    warmup = EndpointWarmup(2.0, "new")
    warmup.apply(ROLLOUT, OLD, 0.0)
    warmup.record_answer(WEB, lags=True)
    assert [warmup.stop_waiting([WEB]) for _ in range(2)] == [[WEB], []]


@pytest.mark.parametrize("changed", [ROLLOUT, view(ready("old"), local=False)], ids=["rollout", "to Cluster"])
def test_nothing_is_left_of_a_forgotten_service(changed):
    warmup = EndpointWarmup(2.0, "new")
    warmup.apply(changed, OLD, 0.0)
    assert warmup.due(100.0) == [WEB]
    warmup.forget(WEB)
    assert (warmup.due(100.0), warmup.keeps_outgoing(WEB), warmup.pending_checks()) == ([], False, [])


def roll_out(made, addresses, name="web"):
    """The only Pod moves from n2 to n1."""
    serve(made, addresses, LOCAL, name=name, on={"n2": READY})
    return serve(made, addresses, LOCAL, name=name, on={"n1": READY, "n2": ENDING})


@pytest.mark.parametrize(("addresses", "owner"), [([LAN], "n2"), ([LAN, WAN], "n1")])
def test_the_old_pod_does_not_stand_in_for_a_service_with_any_route(addresses, owner):
    assert roll_out(cluster(settle_s=2.0), addresses).owner(LAN) == owner


def test_nobody_waits_in_a_ring_with_a_speaker_that_would_not():
    made = cluster(settle_s=2.0)
    made.set_algorithm(Order.CURRENT, serving_alike=False, maintenance=False, cause="older")
    assert roll_out(made, [LAN]).owner(LAN) == "n1"


def test_the_death_of_any_member_ends_the_wait_of_every_service():
    made = cluster(settle_s=2.0)
    services = {"a": LAN, "b": LAN + 1}
    for name, address in services.items():
        roll_out(made, [address], name)
        made.kube_proxy_answered(f"default/{name}", lags=True)
    assert made.table == set()
    made.set_member("n3", None, "memberDead")
    settle(made)
    assert made.table == set(services.values())
