"""The ConfigMap: what its keys, annotations and values mean at their limits, and what an error shows of them."""

from ipaddress import ip_address

import msgspec
import pytest

from cluster.config.configmap import config_of, parse_config
from cluster.config.nexthops import next_hops_of
from cluster.config.values import duration, is_subdomain, one_word
from cluster.errors import ConfigError
from cluster.objects import ConfigMap

TOP_LEVEL = "unknown field, allowed are peers, bgp-communities, address-pools, bfd-profiles"
TWO_POOLS = """
address-pools:
- {name: near, protocol: layer2, addresses: [198.18.1.0/24]}
- {name: far, protocol: bgp, addresses: [198.18.2.0/24]}
"""


def config_map(text, annotations=None, name="config", **more):
    tree = {"metadata": {"name": name, "annotations": annotations or {}}, "data": {"config": text}, **more}
    return msgspec.convert(tree, ConfigMap)


def peers(fields):
    return f"peers: [{{my-asn: 64512, peer-asn: 64500, {fields}}}]"


def pools(more="", addresses="198.18.1.0/24"):
    return f"address-pools: [{{name: a, protocol: bgp, addresses: [{addresses}], {more}}}]"


def error_of(text):
    with pytest.raises(ConfigError) as caught:
        parse_config(text)
    return str(caught.value).removeprefix("could not parse config: ")


def test_binary_data_beside_the_configuration_is_ignored():
    assert config_of(config_map(TWO_POOLS, binaryData={"logo": "eA=="})) == parse_config(TWO_POOLS)


@pytest.mark.parametrize(("name", "shown"), [("lb", "lb"), ("", "config")])
def test_a_bgp_pool_that_is_listed_for_ping_is_warned_of_with_the_name_of_the_config_map(name, shown):
    (remark,) = config_of(config_map(TWO_POOLS, {"vipring.io/ping": "near, far"}, name)).remarks
    assert remark == (
        f'annotation vipring.io/ping of ConfigMap {shown}: addresses of "far" do not answer: '
        "only those of layer2 pools do"
    )


def test_invalid_next_hops_fall_back_to_none_if_the_peers_had_none():
    text = peers("peer-address: 198.18.0.1")
    found = config_of(config_map(text, {"vipring.io/next-hops": "x"}), last_good=parse_config(text))
    assert (found.peers[0].next_hops, len(found.ignored)) == (None, 1)


def test_a_range_of_next_hops_is_refused_as_soon_as_it_is_too_long():
    assert next_hops_of("198.18.0.1-198.18.0.64/24")[0].addresses[63] == ip_address("198.18.0.64")
    with pytest.raises(ConfigError, match=r"too many addresses: must be at most 64$"):
        next_hops_of("198.18.0.1-198.18.0.65/24, never-read")


def test_the_entry_that_makes_too_many_cidrs_is_named():
    # Each range makes 126 CIDRs.
    ranges = ", ".join(f"'2001:2:0:{n}::1-2001:2:0:{n}:ffff:ffff:ffff:fffe'" for n in range(80))
    assert error_of(pools(addresses=ranges)) == (
        "parsing address pool #1: address-pools[0].addresses[79]: "
        "too many addresses: all pools together must make at most 10000 CIDRs"
    )


@pytest.mark.parametrize(
    ("field", "assigns"), [("", True), ("auto-assign: true", True), ("auto-assign: no", False)]
)
def test_a_pool_assigns_automatically_unless_told_otherwise(field, assigns):
    assert parse_config(pools(field)).pools[0].auto_assign is assigns


@pytest.mark.parametrize(
    ("field", "note"), [("", ""), ("peer-address: '198.18.0.1 '", " (with a blank at its end)")]
)
def test_a_missing_or_padded_peer_address_is_refused(field, note):
    assert error_of(peers(field)).startswith(
        f"parsing peer #1: peers[0].peer-address: invalid peer IP{note}: "
    )


def test_a_keepalive_time_of_zero_means_the_default():
    (peer,) = parse_config(peers("peer-address: 198.18.0.1, keepalive-time: 0s")).peers
    assert peer.keepalive_time_s is None


@pytest.mark.parametrize(("address", "multihop"), [("2001:2::1", True), ("fe80::1", False)])
def test_a_link_local_router_is_never_several_hops_away(address, multihop):
    (peer,) = parse_config(peers(f"peer-address: '{address}', ebgp-multihop: true")).peers
    assert peer.multihop is multihop


def test_no_peer_can_refer_to_a_bfd_profile_without_a_name():
    text = peers("peer-address: 198.18.0.1, bfd-profile: None") + "\nbfd-profiles: [{detect-multiplier: 5}]"
    assert parse_config(text).peers[0].bfd is None


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("colour: blue", f"colour: {TOP_LEVEL}"),
        ('"address-pools` - at `$x": password', f"address-pools` - at `$x: {TOP_LEVEL}"),
        (pools(addresses="~"), "address-pools[0].addresses[0]: must be a single value, is empty"),
        (pools(addresses="[]"), "address-pools[0].addresses[0]: must be a single value, is a list"),
        ("a: \ud800", "is not YAML"),
    ],
    ids=["unknown key", "key that looks like a path", "null", "list", "lone surrogate"],
)
def test_a_mistake_in_the_structure_is_named_with_its_place(text, error):
    assert error_of(text) == error


@pytest.mark.parametrize(
    ("field", "named"),
    [("Password", True), ("peer-password", True), ("passwordx", False), ("peer-passwordx", False)],
)
def test_a_peers_unknown_field_is_hidden_if_something_is_glued_to_the_word_password(field, named):
    start = f"peers[0].{field}: unknown field, allowed" if named else "peers[0]: unknown field, not shown"
    assert error_of(peers(f"{field}: 1")).startswith(start)


def test_a_long_number_is_reported_without_rounding():
    error = error_of(pools("bgp-advertisements: [{aggregation-length: 9007199254740993}]"))
    assert error.endswith("invalid aggregation length 9007199254740993: must be 0 to 32")


@pytest.mark.parametrize(("rest", "note"), [("", ""), (" hush", " with more text after it")])
def test_a_look_alike_dash_is_escaped_in_a_quoted_value(rest, note):
    assert one_word(f"1\N{EN DASH}9{rest}") == f'"1\\u20139"{note}'


@pytest.mark.parametrize(("length", "seconds"), [(64, 5), (65, None)])
def test_a_duration_has_at_most_64_characters(length, seconds):
    assert duration("5s".rjust(length, "0")) == seconds


@pytest.mark.parametrize(("length", "valid"), [(253, True), (254, False)])
def test_a_subdomain_has_at_most_253_characters(length, valid):
    assert is_subdomain("a" * length) is valid
