"""Which of a ConfigMap and resources is in force."""

import msgspec
import pytest
from msgspec.structs import replace

from cluster.annotations import FROM_POOL
from cluster.config.reading import MISSING, Refusal
from cluster.config.resources.kinds import L2_ADVERTISEMENT, POOL, Resource
from cluster.config.sources import Sources
from cluster.objects import ConfigMap
from tests.resources import config_map, l2, pool, sources
from tests.unit.speaker.builders import service

OLD = "198.18.1.1"
BOTH = "198.18.2.1"
NEW = "198.18.3.1"
FOREIGN = "198.18.9.1"


def written(addresses="198.18.1.0/24, 198.18.2.0/24"):
    return msgspec.convert(config_map(addresses), ConfigMap)


def cluster(*shown):
    made = sources(pool(addresses="198.18.2.0/23"), l2())
    made.set_config_map(written())
    for address in shown:
        made.set_service(address, service("web", address))
    return made


@pytest.mark.parametrize(
    ("shown", "source"),
    [
        ((), "configmap"),
        ((BOTH,), "configmap"),
        ((OLD, BOTH), "configmap"),
        ((NEW, BOTH), "resources"),
        ((OLD, NEW), "configmap"),
        ((FOREIGN,), "configmap"),
        ((NEW, FOREIGN), "configmap"),
    ],
)
def test_the_addresses_in_use_decide_and_the_other_source_is_named(shown, source):
    reading = cluster(*shown).update_reading()
    assert reading.source == reading.found.source == source
    assert reading.unused.startswith(
        "ConfigMap config is not"
        if source == "resources"
        else "the metallb.io resources (IPAddressPool a) are not"
    )


@pytest.mark.parametrize("other", [OLD, FOREIGN])
def test_where_neither_holds_all_no_address_of_the_resources_is_taken(other):
    assert (
        cluster(NEW, other).update_reading().found.error.startswith(f"the ConfigMap has no pool for {NEW}, ")
    )


@pytest.mark.parametrize(("other", "rest"), [(OLD, "configmap"), (FOREIGN, "resources")])
def test_where_neither_holds_all_a_speaker_that_starts_announces_what_it_can(other, rest):
    assert cluster(NEW, other).update_reading().found.rest.source == rest


def test_resources_that_advertise_less_are_no_makeshift():
    made = cluster(BOTH, NEW, FOREIGN)
    made.set_resource(L2_ADVERTISEMENT, "a", None)
    assert made.update_reading().found.rest.source == "configmap"


@pytest.mark.parametrize("address", [OLD, FOREIGN])
@pytest.mark.parametrize(("ours", "theirs"), [(None, "x"), ("x", None), ("x", "y")])
def test_a_service_of_another_class_does_not_count(address, ours, theirs):
    made = sources(pool(addresses="198.18.2.0/23"), into=Sources(ours or ""))
    made.set_config_map(written())
    for shown, lb_class in ((NEW, ours), (address, theirs)):
        web = service("web", shown)
        made.set_service(shown, replace(web, spec=replace(web.spec, load_balancer_class=lb_class)))
    assert made.update_reading().source == "resources"


@pytest.mark.parametrize(
    ("annotations", "source"),
    [
        ({"metallb.io/address-pool": "a", FROM_POOL: "a"}, "resources"),
        ({"metallb.io/address-pool": "a", FROM_POOL: "a", "metallb.io/loadBalancerIPs": BOTH}, "configmap"),
        ({"metallb.io/address-pool": "old", FROM_POOL: "old"}, "configmap"),
        ({"metallb.io/address-pool": "gone", FROM_POOL: "gone"}, "configmap"),
        ({"metallb.io/address-pool": "a"}, "configmap"),
        ({FROM_POOL: "a"}, "configmap"),
    ],
)
def test_a_config_map_does_not_hold_the_address_of_who_asks_for_a_pool_of_another_name(annotations, source):
    made = cluster()
    web = service("web", BOTH)
    made.set_service("web", replace(web, metadata=replace(web.metadata, annotations=annotations)))
    assert made.update_reading().source == source


@pytest.mark.parametrize("text", ["198.18.11.0/24", "nonsense"])
def test_a_slip_in_the_config_map_does_not_wake_leftover_resources(text):
    running = cluster()
    started = sources(pool(addresses="198.18.2.0/23"))
    for made in (running, started):
        made.set_service("web", service("web", OLD, BOTH))
        made.set_config_map(written(text))
        assert isinstance(made.update_reading().found, Refusal)


@pytest.mark.parametrize("annotations", [{}, {FROM_POOL: "a"}])
def test_pools_that_may_not_be_listed_keep_their_addresses(annotations):
    made = sources()
    web = service("web", NEW)
    made.barred = True
    made.set_config_map(written())
    made.set_service("web", replace(web, metadata=replace(web.metadata, annotations=annotations)))
    assert isinstance(made.update_reading().found, Refusal) is bool(annotations)
    assert made.set_service("web", None) is bool(annotations)


def test_only_a_service_that_tips_the_balance_is_news():
    made = cluster(OLD, NEW)
    assert made.update_reading().source == "configmap"
    assert not made.set_service("other", service("other", BOTH))
    assert made.set_service(OLD, None)
    assert made.update_reading().source == "resources"


def test_a_new_status_is_no_news():
    assert not sources(pool()).set_resource(
        POOL, "a", msgspec.convert({**pool(), "status": {"assignedIPv4": 1}}, Resource)
    )


@pytest.mark.parametrize(("shown", "source"), [(BOTH, "configmap"), (NEW, "resources")])
def test_a_mistake_does_not_put_the_other_source_in_force(shown, source):
    made = sources(pool(addresses="198.18.2.0/23, nonsense"), into=cluster(shown))
    made.set_config_map(written("nonsense"))
    assert made.update_reading().source == source
    assert isinstance(made.update_reading().found, Refusal)


def test_a_deleted_config_map_stays_while_it_alone_holds_an_address():
    made = cluster(OLD, BOTH)
    made.set_config_map(None)
    assert made.update_reading().found == MISSING
    assert made.set_service(OLD, None)
    reading = made.update_reading()
    assert (reading.source, reading.unused) == ("resources", "")


def test_a_config_map_without_pools_does_not_count():
    made = cluster()
    made.set_config_map(ConfigMap())
    assert made.update_reading().source == "resources"


def test_the_last_pool_is_deleted_like_any_other():
    made = sources(pool())
    assert made.update_reading().found.pools
    made.set_resource(POOL, "a", None)
    assert made.update_reading().found.pools == ()
    assert sources(l2()).update_reading().found == MISSING
