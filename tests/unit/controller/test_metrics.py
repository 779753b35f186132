"""The metrics that tell whether a full pool is a fault."""

import pytest

from controller.metrics import Counts, LeaderState, registry
from tests.unit.controller.builders import pool, resources, service
from tests.unit.controller.reconciling import B0, IPS, MANUAL, POOL, A, Cluster


def by_pool(name, pools, *services):
    core = Cluster(resources(*pools), *services).core
    metrics = registry(lambda: LeaderState(core), Counts())
    return {known.name: metrics.get_sample_value(name, {"pool": known.name}) for known in pools}


@pytest.mark.parametrize(
    ("annotations", "fixed"), [({IPS: B0}, 1), ({IPS: B0, POOL: "b"}, 1), ({POOL: "b"}, 0)]
)
def test_a_pool_is_fixed_while_each_of_its_services_names_its_address(annotations, fixed):
    assert by_pool("vipring_pool_fixed", (A, MANUAL), service(annotations=annotations)) == {
        "a": 0,
        "b": fixed,
    }


def test_a_pool_with_automatic_assignment_is_never_fixed():
    assert by_pool("vipring_pool_fixed", (pool("b", B0),), service(annotations={IPS: B0})) == {"b": 0}


@pytest.mark.parametrize(
    ("annotations", "waiting"), [({POOL: "b"}, 1), ({IPS: B0}, 0), ({POOL: "typo"}, 0), ({}, 0)]
)
def test_a_service_waits_for_a_pool_only_if_more_addresses_would_help(annotations, waiting):
    services = (service("dns", annotations={IPS: B0}), service(annotations=annotations))
    assert by_pool("vipring_pool_services_waiting", (A, MANUAL), *services) == {"a": 0, "b": waiting}
