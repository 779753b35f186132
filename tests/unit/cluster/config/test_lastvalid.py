"""What a process takes of the stored pools when it starts while the live ones are invalid."""

from ipaddress import ip_address

import msgspec
import pytest

from cluster.annotations import FROM_POOL
from cluster.config.reading import applicable
from cluster.config.resources.kinds import POOL, Resource
from cluster.config.resources.lastvalid import encoded
from cluster.config.sources import Sources
from cluster.objects import ConfigMap, Service
from tests.resources import RACK, bgp, config, l2, peer, pool, sources, stored, with_uid

A = with_uid(pool())
ALL = with_uid(l2())
B = with_uid(pool(name="b", addresses="198.18.2.0/24"))
OVERLAP = with_uid(pool(name="0", addresses="198.18.1.0/25"))


def started(copy, *live, using=None, of_class=None, lb_class=""):
    """A process that has listed everything. `using` is the address that a Service has from pool a."""
    made = sources(*live, into=Sources(lb_class))
    made.set_stored(copy and msgspec.convert(copy, ConfigMap))
    if using:
        tree = {
            "metadata": {"name": "web", "annotations": {FROM_POOL: "a"}},
            "spec": {"type": "LoadBalancer", "loadBalancerClass": of_class},
            "status": {"loadBalancer": {"ingress": [{"ip": using}]}},
        }
        made.set_service("web", msgspec.convert(tree, Service))
    return made


def update_config(made):
    return applicable(made.update_reading().found)


@pytest.mark.parametrize(
    "live",
    [
        (A, ALL, OVERLAP),
        (with_uid(pool(addresses="198.18.1.0/24, 198.18.1.7/32")), ALL),
        (A, with_uid(l2("ipAddressPools: [a, a]"))),
    ],
    ids=["new pool", "changed pool", "changed advertisement"],
)
def test_a_start_has_the_last_valid_pools_and_the_live_error(live):
    made = started(stored(A, ALL), *live, using="198.18.1.200")
    reading = made.update_reading()
    assert applicable(reading.found) == config(A, ALL)
    assert reading.found.error == sources(*live).update_reading().found.error
    assert reading.valid is None


def test_valid_live_objects_count_at_the_start_and_afterwards():
    assert update_config(started(stored(A, ALL), B, ALL)) == config(B, ALL)
    made = started(stored(A, ALL), A, B, ALL, OVERLAP)
    assert update_config(made) == config(A, ALL)
    made.set_resource(POOL, "0", None)
    assert update_config(made) == config(A, B, ALL)
    assert update_config(sources(OVERLAP, into=made)) is None, "it keeps its own, which is later"


def test_only_objects_whose_uid_still_exists_count():
    own = with_uid(l2("ipAddressPools: [b]", "b"))
    assert update_config(started(stored(A, B, ALL, own), A, ALL, OVERLAP)) == config(A, ALL)
    reinstalled = [with_uid(each, "anew") for each in (A, ALL, OVERLAP)]
    assert started(stored(A, ALL), *reinstalled).update_reading() == sources(*reinstalled).update_reading()


def test_a_pool_that_was_recreated_between_two_lists_is_stored_again():
    made = sources(A, ALL)
    again = msgspec.convert(with_uid(A, "anew"), Resource)
    assert made.set_resource(POOL, "a", again)
    assert made.update_reading().valid.pools[0].metadata.uid == again.metadata.uid
    assert not made.set_resource(POOL, "a", again)


def test_without_an_advertisement_that_running_speakers_have_the_copy_is_only_a_fallback():
    broken = with_uid(pool(addresses="198.18.1.0/24, x"))
    found = (
        started(stored(A, ALL, with_uid(l2(RACK, "b"))), broken, ALL, using="198.18.1.5")
        .update_reading()
        .found
    )
    assert (applicable(found), found.rest) == (None, config(A, ALL))


@pytest.mark.parametrize(
    ("copy", "live"),
    [
        (stored(with_uid(pool(addresses="198.18.9.0/24")), ALL), (A, ALL)),
        (stored(with_uid(pool(addresses="198.18.9.0/24")), ALL), (with_uid(pool(addresses="x")), ALL)),
        (stored(B, ALL), (A, B, ALL)),
        (stored(A), (A, ALL)),
    ],
    ids=["moved", "moved and broken", "added pool", "added advertisement"],
)
def test_a_copy_from_before_a_rollback_changes_nothing(copy, live):
    live = (*live, with_uid(pool(name="c", addresses="x")))
    assert started(copy, *live, using="198.18.1.5").update_reading() == sources(*live).update_reading()


@pytest.mark.parametrize("b", [B, with_uid(pool(name="b", addresses="x"))], ids=["valid", "invalid"])
def test_a_renamed_pool_in_use_makes_the_copy_only_a_fallback(b):
    given = stored(A, B, ALL), with_uid(pool(name="a2", addresses="198.18.1.0/244")), b, ALL
    assert update_config(started(*given)) is not None
    made = started(*given, using="198.18.1.5")
    other = {
        "spec": {"type": "LoadBalancer"},
        "status": {"loadBalancer": {"ingress": [{"ip": "198.18.2.5"}]}},
    }
    made.set_service("other", msgspec.convert(other, Service))
    found = made.update_reading().found
    assert applicable(found) is None
    assert found.rest.pool_of(ip_address("198.18.2.5")).protocols == {"layer2"}


def test_only_services_of_the_own_class_show_that_a_copy_is_outdated():
    given = stored(B, ALL), A, B, ALL, OVERLAP
    assert update_config(started(*given, using="198.18.1.200", of_class="x")) == config(B, ALL)
    assert update_config(started(*given, using="198.18.1.200", of_class="x", lb_class="x")) is None


@pytest.mark.parametrize(
    ("now", "assigns"),
    [
        (pool(addresses="198.18.0.0/23"), True),
        (pool(addresses="198.18.1.0/25"), False),
        (pool("autoAssign: false"), False),
    ],
)
def test_a_pool_that_has_withdrawn_addresses_is_announced_but_assigns_none(now, assigns):
    found = update_config(started(stored(A, ALL), with_uid(now), ALL, OVERLAP)).pool_of(
        ip_address("198.18.1.200")
    )
    assert (found.protocols, found.auto_assign) == ({"layer2"}, assigns)


def test_bgp_follows_its_live_objects():
    made = started(stored(A), with_uid(pool(addresses="198.18.1.0/24, x")), peer(), bgp("localPref: 7"))
    assert update_config(made) == config(A, peer(), bgp("localPref: 7"))
    before = update_config(made)
    after = update_config(sources(peer("bfdProfile: later"), bgp("communities: [later]"), into=made))
    assert (after.pools, after.peers) == (before.pools, before.peers)


GOOD = stored(A, ALL)["data"]["resources.json"]


@pytest.mark.parametrize(
    "text",
    [
        "",
        "null",
        GOOD[:-9],
        GOOD.replace('"version":1', '"version":2'),
        GOOD.replace("/24", "/99"),
        GOOD.replace('"addresses"', '"x":' + "[" * 50_000 + "]" * 50_000 + ',"addresses"'),
    ],
    ids=["empty", "null", "cut off", "later version", "invalid", "deep"],
)
def test_a_damaged_copy_counts_as_none(text):
    made = started({"data": {"resources.json": text}}, A, ALL, OVERLAP)
    assert made.stored_error.startswith("ConfigMap vipring-last-valid: ")
    assert made.update_reading() == sources(A, ALL, OVERLAP).update_reading()


def test_neither_passwords_nor_foreign_annotations_are_stored():
    noted = pool(annotations={"vipring.io/ping": "true", "example.org/token": "hush"}, labels={"zone": "x"})
    text = encoded(sources(noted, peer("password: hush, bfdProfile: later")).update_reading().valid)
    assert "hush" not in text
    assert "vipring.io/ping" in text
    assert "zone" in text


@pytest.mark.parametrize(
    ("make", "key"),
    [(pool, "vipring.io/spread"), (pool, "vipring.io/ping"), (peer, "vipring.io/next-hops")],
)
def test_a_bad_annotation_counts_as_absent_at_the_start(make, key):
    plain = pool(), l2(), peer()
    found = config(*plain, make(annotations={key: "yes"}))
    assert (found.pools, found.peers) == (config(*plain).pools, config(*plain).peers)
    (line,) = found.ignored
    assert f" a: metadata.annotations.{key}: " in line
    assert line in found.remarks


HOPS = "198.18.0.10/24"


@pytest.mark.parametrize(
    ("make", "key", "good", "bad"),
    [
        (pool, "vipring.io/spread", "True", "yes"),
        (pool, "vipring.io/ping", "TRUE", "ture"),
        (peer, "vipring.io/next-hops", HOPS, f"{HOPS}, 198.18.0.11"),
    ],
)
def test_a_running_process_keeps_the_last_good_value_of_an_annotation(make, key, good, bad):
    plain = pool(), l2(), peer()
    made = sources(*plain, make(annotations={key: good}))
    before = made.update_reading()
    assert not before.found.ignored
    assert before.found != config(*plain)
    for text in (bad, f"{bad}!"):
        after = sources(make(annotations={key: text}), into=made).update_reading()
        assert (after.found.pools, after.found.peers) == (before.found.pools, before.found.peers)
        assert len(after.found.ignored) == 1
        assert after.valid == before.valid, "the stored copy keeps it too"
    assert update_config(sources(make(), into=made)) == config(*plain)
    assert update_config(sources(make(annotations={key: bad}), into=made)).pools == config(*plain).pools


def test_a_running_process_keeps_the_last_good_next_hops_of_a_config_map():
    made = Sources()

    def set_hops_and_read(text):
        tree = {
            "metadata": {"annotations": {"vipring.io/next-hops": text}},
            "data": {"config": "peers: [{my-asn: 64512, peer-asn: 64500, peer-address: 198.18.0.1}]"},
        }
        made.set_config_map(msgspec.convert(tree, ConfigMap))
        return made.update_reading().found

    before = set_hops_and_read(HOPS)
    assert before.peers[0].next_hops is not None
    for text in (f"{HOPS}, 198.18.0.11", "x"):
        after = set_hops_and_read(text)
        assert (after.peers, len(after.ignored)) == (before.peers, 1)
    assert set_hops_and_read("").peers[0].next_hops is None
