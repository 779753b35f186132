"""When an endpoint that has just become ready counts under policy Local."""

from dataclasses import replace
from ipaddress import ip_address

from election.model import EndpointView, ServiceView
from speaker.decide.warmup import EndpointWarmup


def view(*nodes: str, local: bool = True) -> ServiceView:
    endpoints = tuple(EndpointView(node, ready=True, serving=True) for node in nodes)
    return ServiceView("default/web", (ip_address("198.18.1.1"),), local, endpoints)


def counted(found: ServiceView) -> set[str | None]:
    return {each.node for each in found.endpoints if each.ready}


def test_pods_that_start_one_after_the_other_do_not_move_the_address_to_and_fro() -> None:
    warmup = EndpointWarmup(2.0)
    before = warmup.apply(view(), None, 0.0)
    first = warmup.apply(view("a"), before, 1.0)
    assert counted(first) == {"a"}, "nobody else can"
    second = warmup.apply(view("a", "b"), first, 1.5)
    third = warmup.apply(view("a", "b", "c"), second, 2.5)
    assert (counted(second), counted(third)) == ({"a"}, {"a"})
    assert [warmup.due(now) for now in (3.4, 3.5)] == [[], ["default/web"]]
    fourth = warmup.apply(view("a", "b", "c"), third, 3.5)
    assert counted(fourth) == {"a", "b"}
    assert counted(warmup.apply(view("a", "b", "c"), fourth, 4.5)) == {"a", "b", "c"}
    assert warmup.due(100.0) == []


def test_of_pods_that_replace_others_the_first_one_counts_when_the_last_old_one_ends() -> None:
    warmup = EndpointWarmup(2.0)
    old = warmup.apply(view("a"), None, 0.0)
    second = warmup.apply(view("a", "b"), old, 10.0)
    third = warmup.apply(view("a", "b", "c"), second, 11.0)
    without = warmup.apply(view("b", "c"), third, 11.5)
    assert counted(without) == {"b"}
    assert warmup.due(13.0) == ["default/web"]
    assert counted(warmup.apply(view("b", "c"), without, 13.0)) == {"b", "c"}


def test_a_terminating_pod_keeps_the_address_in_layer_2_but_not_the_route() -> None:
    rollout = replace(view(), endpoints=(EndpointView("a", ready=False, serving=True), *view("b").endpoints))
    for routed, node in ((False, "a"), (True, "b")):
        assert counted(EndpointWarmup(2.0, "b").apply(rollout, view("a"), 1.0, routed=routed)) == {node}


def test_nobody_waits_under_policy_cluster_at_first_sight_or_without_a_time() -> None:
    for warmup, before, local in (
        (EndpointWarmup(2.0), view("a", local=False), False),
        (EndpointWarmup(2.0), None, True),
        (EndpointWarmup(0.0), view("a"), True),
    ):
        assert counted(warmup.apply(view("a", "b", local=local), before, 1.0)) == {"a", "b"}


def test_a_change_to_cluster_waits_for_kube_proxy_and_a_change_to_local_does_not() -> None:
    warmup = EndpointWarmup(2.0)
    local = warmup.apply(view("a"), view("a", local=False), 10.0)
    assert local.local
    held = warmup.apply(view("a", local=False), local, 20.0)
    held = warmup.apply(view("a", "b", local=False), held, 21.0)
    assert (held.local, counted(held)) == (True, {"a"})
    assert [warmup.due(now) for now in (21.9, 22.0)] == [[], ["default/web"]]
    assert warmup.apply(view("a", "b", local=False), held, 22.0) == view("a", "b", local=False)
    assert warmup.due(100.0) == []
