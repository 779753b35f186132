"""Single resources: the limits of their values, the errors for unknown fields, and the description of their kinds."""

import msgspec
import pytest

from cluster.config.resources.checks import check_nulls, unknown_field
from cluster.config.resources.crds import crd
from cluster.config.resources.kinds import L2_ADVERTISEMENT, PEER, POOL, Kind, Resource
from cluster.config.resources.pools import pool_of
from cluster.errors import ConfigError
from tests.resources import SECRET, aliases, config, peer, pool, secret, sources

SEE = "docs/reference/resources-fields.md lists all fields"


def errors(*trees):
    verdict = sources(*trees).validate_resources()
    return [each.text for each in verdict.errors]


def test_an_unknown_nested_field_is_reported_with_its_path():
    assert errors(pool("serviceAllocation: {rank: 1}")) == [
        f'spec.serviceAllocation: unknown field "rank": {SEE}'
    ]


def test_an_unknown_field_without_a_value_is_found_in_any_entry_of_a_list():
    spec = {"nodeSelectors": [{"other": "left to the full check"}, {"rack": None}]}
    with pytest.raises(ConfigError) as caught:
        check_nulls(spec, L2_ADVERTISEMENT.spec)
    assert str(caught.value) == f'spec.nodeSelectors[1]: unknown field "rack": {SEE}'


@pytest.mark.parametrize("name", ["Password", "passwordsecret"])
def test_a_password_field_in_the_wrong_letter_case_is_named(name):
    assert unknown_field(name, PEER.spec) == f'unknown field "{name}"'


def test_a_look_alike_character_in_a_community_is_escaped():
    (error,) = errors(aliases("{name: x, value: '1\N{FULLWIDTH COLON}2'}"))
    assert error.startswith('spec.communities[0].value: invalid community "1\\uff1a2": ')


def test_three_keepalive_times_must_fit_the_longest_hold_time():
    assert config(peer("keepaliveTime: 21845s")).peers[0].hold_time_s == 65535
    assert errors(peer("keepaliveTime: 21845.1s")) == [
        "spec.keepaliveTime: must be a duration such as 30s, at most 21845 seconds"
    ]


def test_string_data_of_a_secret_overrides_its_data():
    both = {**secret(password="eA=="), "stringData": {"password": "plain"}}
    assert config(both, peer(SECRET)).peers[0].password == "plain"


def test_one_pool_is_refused_as_soon_as_it_has_too_many_cidrs():
    # Each range makes 126 CIDRs.
    ranges = ", ".join(f"'2001:2:0:{n}::1-2001:2:0:{n}:ffff:ffff:ffff:fffe'" for n in range(80))
    with pytest.raises(ConfigError) as caught:
        pool_of(msgspec.convert(pool(addresses=f"{ranges}, never-read"), Resource))
    assert str(caught.value) == "spec.addresses: all pools together must make at most 10000 CIDRs"


def test_a_kind_is_listed_in_one_namespace_or_in_all():
    assert POOL.path("lb") == "/apis/metallb.io/v1beta1/namespaces/lb/ipaddresspools"
    assert PEER.path() == "/apis/metallb.io/v1beta2/bgppeers"


def test_no_crd_is_generated_for_a_type_without_a_schema():
    with pytest.raises(TypeError, match="no schema for FloatType"):
        crd(Kind("Ratio", "ratios", float))
