"""The annotation that names the pools whose addresses answer ping."""

import pytest

from cluster.config.configmap import config_of
from cluster.objects import ConfigMap, ObjectMeta

POOLS = """
address-pools:
- {name: office, protocol: layer2, addresses: [198.18.1.0/24]}
- {name: Wan two, protocol: layer2, addresses: [198.18.2.0/24]}
- {name: routed, protocol: bgp, addresses: [198.18.3.0/24]}
"""


def read(text, pools=POOLS):
    annotations = {} if text is None else {"vipring.io/ping": text}
    config = config_of(
        ConfigMap(metadata=ObjectMeta(name="config", annotations=annotations), data={"config": pools})
    )
    return [pool.name for pool in config.pools if pool.ping], list(config.remarks)


@pytest.mark.parametrize(
    ("text", "pools"),
    [
        (None, []),
        ("", []),
        (" , ", []),
        ("office", ["office"]),
        ("office,Wan two", ["office", "Wan two"]),
        (' "OFFICE" ,\n wan Two , office', ["office", "Wan two"]),
        ("*", ["office", "Wan two", "routed"]),
        ("'*', office", ["office", "Wan two", "routed"]),
    ],
)
def test_pools_that_it_names(text, pools):
    assert read(text) == (pools, [])


def test_a_name_without_a_pool_is_told_and_the_rest_counts():
    pools, (remark,) = read("true, office, off\nice")
    assert pools == ["office"]
    assert remark == (
        'annotation vipring.io/ping of ConfigMap config: no pool is called "true", "off\\nice": '
        "must be names of pools with commas between them, or * for every pool"
    )


def test_a_pool_that_bgp_alone_announces_is_told():
    pools, (remark,) = read("routed")
    assert pools == ["routed"]
    assert remark.endswith('addresses of "routed" do not answer: only those of layer2 pools do')


def test_every_pool_of_a_cluster_without_layer2_is_told():
    pools, (remark,) = read("*", POOLS.replace("layer2", "bgp"))
    assert len(pools) == 3
    assert "do not answer" in remark


def test_letter_case_tells_pools_apart_where_both_are_there():
    pools = POOLS.replace("Wan two", "OFFICE")
    assert read("OFFICE", pools) == (["OFFICE"], [])
    assert read("Office", pools)[0] == []
    assert "no pool is called" in read("Office", pools)[1][0]


def test_thousands_of_wrong_names_make_one_short_line():
    (remark,) = read(",".join(f"pool-{number}" for number in range(10_000)))[1]
    assert "and 9997 more" in remark
    assert len(remark) < 400


def test_the_annotation_for_spreading_names_pools_in_the_same_way():
    meta = ObjectMeta(name="config", annotations={"vipring.io/spread": "ROUTED, true"})
    config = config_of(ConfigMap(metadata=meta, data={"config": POOLS}))
    assert [pool.name for pool in config.pools if pool.spread] == ["routed"]
    (remark,) = config.remarks
    assert remark.startswith('annotation vipring.io/spread of ConfigMap config: no pool is called "true"')
