"""An address that a Service has asked for, or has had, is not given away. VIPRING_SEED repeats a run."""

import random

import pytest
from msgspec.structs import replace

from cluster.annotations import ADDRESS_ANNOTATIONS, FORMER, POOL_ANNOTATIONS
from cluster.config.orphans import GRACE_S
from tests.seed import chosen_seed
from tests.unit.controller.builders import dual, kept, patched, pool, resources, service
from tests.unit.controller.simulated import Cluster

FOURS = [f"198.18.1.{number}" for number in range(8)]
SIXES = [f"2001:2::10{number}" for number in range(8)]
POOL = pool("a", "198.18.1.0/29", "2001:2::100/125")
OTHER = pool("b", "198.18.2.0/29")
IPS = ADDRESS_ANNOTATIONS[0]
RUNS = 60


def created(second, name, *requested, make=service):
    one = make(name, annotations={IPS: ",".join(requested)} if requested else {})
    return replace(one, metadata=replace(one.metadata, creation_timestamp=f"2026-01-01T00:00:{second:02}Z"))


def generated(rng):
    """Each Service with its request, the oldest first. The pool has room for all."""
    names = ["web", *rng.sample("abcxyz", rng.randint(2, 6))]
    for second, name in enumerate(rng.sample(names, len(names)), 1):
        make, families = rng.choice([(service, [FOURS]), (dual, [FOURS, SIXES])])
        requested = [rng.choice(each[:4]) for each in families if rng.random() < 0.5]
        yield created(second, name, *requested, make=make), requested


def addresses(cluster):
    return {name: cluster.ips(name) for name in cluster.services}


def remove_pool(cluster, *others):
    cluster.apply(resources(*others))
    cluster.run_and_read_ips(GRACE_S)
    return cluster


def test_in_any_order_before_the_pool_the_oldest_request_for_an_address_is_met():
    seed = chosen_seed()
    for run in range(seed, seed + RUNS):
        rng = random.Random(run)
        services = list(generated(rng))
        cluster = Cluster(resources(), *(each for each, _ in rng.sample(services, len(services))))
        cluster.apply(resources(POOL))
        taken = set()
        for each, requested in services:
            got = cluster.ips(each.metadata.name)
            assert bool(got) == taken.isdisjoint(requested), run
            if got:
                assert set(requested) <= set(got), run
                taken.update(requested)


def test_a_pool_that_leaves_and_returns_changes_no_address():
    seed = chosen_seed()
    for run in range(seed, seed + RUNS):
        rng = random.Random(run)
        cluster = Cluster(resources(POOL), service())
        for each, _ in generated(rng):
            if each.metadata.name != "web":
                cluster.put(each)
                cluster.run_and_read_ips(1)
        before = addresses(cluster)
        # Only its IPv6 range may leave.
        left = rng.choice([[], [], [pool("a", "198.18.1.0/29")]])
        remove_pool(cluster, *left)
        assert {ip for each in addresses(cluster).values() for ip in each} <= set(FOURS if left else ()), run
        cluster.put(
            created(0, "greedy", rng.choice([ip for each in before.values() for ip in each]), make=dual)
        )
        cluster = cluster.restarted() if rng.random() < 0.5 else cluster
        cluster.apply(resources(POOL))
        assert addresses(cluster) == before | {"greedy": []}, run
        assert not any(FORMER in each.metadata.annotations for each in cluster.services.values()), run


def test_its_own_request_outranks_a_former_address_but_not_that_of_another():
    cluster = remove_pool(Cluster(resources(POOL), created(1, "a"), created(2, "b"), created(3, "web")))
    cluster.put(patched(cluster.services["a"], [], {IPS: FOURS[2]}))
    cluster.put(patched(cluster.services["b"], [], {IPS: FOURS[5]}))
    cluster.apply(resources(POOL))
    assert addresses(cluster) == {"a": [], "b": [FOURS[5]], "web": [FOURS[2]]}


def test_a_service_that_another_pool_has_served_stays_there():
    cluster = remove_pool(Cluster(resources(POOL), service()))
    assert cluster.apply(resources(OTHER)) == []
    assert cluster.run_and_read_ips(GRACE_S) == ["198.18.2.0"]
    assert cluster.apply(resources(POOL, OTHER)) == ["198.18.2.0"]
    assert FORMER not in cluster.services["web"].metadata.annotations


def test_the_pool_may_return_before_the_watch_shows_the_annotation():
    cluster = Cluster(resources(POOL), service(ingress=[FOURS[5]]))
    cluster.apply(resources())
    core = cluster.core
    core.handle_timer(GRACE_S)
    assert not core.step().outcome.addresses
    wanted = core.take_write("default/web")
    core.record_written(*wanted, core.annotations("default/web"))
    core.take_config(resources(POOL))
    assert str(core.step().outcome.address) == FOURS[5]
    assert core.annotations("default/web")[FORMER] is None


@pytest.mark.parametrize("forged", ["198.18.2.1", FOURS[0], SIXES[0], "nonsense", f"{FOURS[3]},{FOURS[4]}"])
def test_a_forged_annotation_gets_nothing_that_a_request_would_not(forged):
    holder = service("holder", ingress=[FOURS[0]])
    forger = service(annotations={FORMER: forged})
    assert Cluster(resources(POOL, kept(OTHER, apps="other")), holder, forger).ips() == [FOURS[1]]


@pytest.mark.parametrize("request_", [{IPS: FOURS[0]}, {POOL_ANNOTATIONS[0]: "a"}])
def test_a_released_address_goes_to_a_request_first(request_):
    cluster = Cluster(resources(pool("a", FOURS[0])), service())
    for each in (service("any"), service("picky", annotations=request_)):
        cluster.put(each)
        cluster.run_and_read_ips(1)
    cluster.core.remove_service("default/web")
    cluster.run_and_read_ips(1)
    assert (cluster.ips("any"), cluster.ips("picky")) == ([], [FOURS[0]])


def test_a_request_that_cannot_be_met_blocks_no_address():
    web = created(1, "web", FOURS[0], make=dual)
    late = created(2, "late", FOURS[0], SIXES[0], make=dual)
    assert Cluster(resources(pool("a", FOURS[0], SIXES[0])), web, late).ips() == [FOURS[0], SIXES[0]]


def test_a_new_request_for_one_family_leaves_the_former_address_of_the_other():
    cluster = remove_pool(Cluster(resources(POOL), created(2, "web", make=dual)))
    cluster.put(patched(cluster.services["web"], [], {IPS: SIXES[5]}))
    cluster.put(created(1, "greedy", FOURS[0]))
    assert cluster.apply(resources(POOL)) == [FOURS[0], SIXES[5]]


def test_an_address_that_is_released_during_a_round_goes_to_its_request():
    holders = [service(name, ingress=[address]) for name, address in zip("ab", FOURS, strict=False)]
    waiting = created(1, "web", FOURS[1]), service("any"), service("other")
    cluster = Cluster(resources(pool("a", "198.18.1.0/31")), *holders, *waiting)
    cluster.core.remove_service("default/a")
    assert cluster.core.step().outcome.error
    cluster.core.remove_service("default/b")
    assert cluster.run_and_read_ips(0) == [FOURS[1]]
