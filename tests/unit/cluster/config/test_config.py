"""What accepted configurations mean."""

from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network

import pytest

from cluster.config.configmap import config_of, parse_config
from cluster.config.model import (
    Advertisement,
    BfdProfile,
    BgpAdvertisement,
    Config,
    Layer2Advertisement,
    Peer,
    Pool,
    is_buggy,
)
from cluster.config.selectors import LabelRequirement, Selector
from cluster.errors import ConfigError
from cluster.objects import ConfigMap, ObjectMeta

FULL = """
peers:
- my-asn: 64512
  peer-asn: 4200000000
  peer-address: 2001:2::1
  peer-port: 1179
  hold-time: 1m30.9s
  router-id: 198.18.0.9
  password: 0123
  node-selectors:
  - match-labels: {rack: "7"}
    match-expressions:
    - {key: kubernetes.io/hostname, operator: NotIn, values: [n1, n2]}
  - match-expressions: [{key: gpu, operator: Exists}]
- {my-asn: 1, peer-asn: 1, peer-address: 198.18.0.1}
bgp-communities:
  no-export: 65535:65281
address-pools:
- name: default
  protocol: layer2
  addresses:
  - 198.18.1.240 - 198.18.1.250
  - 198.18.2.9/24
- name: routed
  protocol: bgp
  avoid-buggy-ips: yes
  auto-assign: off
  addresses: ["198.18.3.0/24"]
  bgp-advertisements:
  - {}
  - aggregation-length: 24
    localpref: 100
    communities: [no-export, 64512:10]
"""


def test_whole_schema() -> None:
    config = parse_config(FULL)
    default, routed = config.pools
    assert default.networks == tuple(
        ip_network(text)
        for text in ("198.18.1.240/29", "198.18.1.248/31", "198.18.1.250/32", "198.18.2.0/24")
    )
    assert (default.protocol, default.auto_assign, default.avoid_buggy_ips) == ("layer2", True, False)
    assert default.advertisements == (Layer2Advertisement(),)
    assert default.bgp_advertisements == ()
    assert (routed.protocol, routed.auto_assign, routed.avoid_buggy_ips) == ("bgp", False, True)
    assert routed.advertisements == routed.bgp_advertisements
    assert routed.bgp_advertisements == (
        BgpAdvertisement(),
        BgpAdvertisement(24, 100, frozenset({65535 << 16 | 65281, 64512 << 16 | 10})),
    )
    assert dict(config.communities) == {"no-export": 0xFFFFFF01}
    assert config.peers[1] == Peer(1, 1, IPv4Address("198.18.0.1"))
    assert config.peers[0] == Peer(
        my_asn=64512,
        peer_asn=4200000000,
        peer_address=IPv6Address("2001:2::1"),
        peer_port=1179,
        hold_time_s=90,
        router_id=IPv4Address("198.18.0.9"),
        password="0123",
        node_selectors=(
            Selector(
                (("rack", "7"),),
                (LabelRequirement("kubernetes.io/hostname", "NotIn", frozenset({"n1", "n2"})),),
            ),
            Selector((), (LabelRequirement("gpu", "Exists"),)),
        ),
    )


AFTER_V09 = """
peers:
- my-asn: 64512
  peer-asn: 64513
  peer-address: 198.18.0.1
  source-address: 198.18.0.2
  keepalive-time: 30s
  ebgp-multihop: true
  bfd-profile: %s
address-pools:
- name: both
  protocol: bgp
  addresses: [198.18.3.0/24, "2001:2::/64"]
  bgp-advertisements:
  - aggregation-length: 24
    aggregation-length-v6: 64
bfd-profiles:
- {name: plain}
- name: fast
  receive-interval: 100
  transmit-interval: 5
  detect-multiplier: 4
  echo-interval: 60
  echo-mode: true
  passive-mode: true
  minimum-ttl: 250
"""


def test_the_keys_that_came_after_v09() -> None:
    config = parse_config(AFTER_V09 % "fast")
    (peer,) = config.peers
    assert (str(peer.source_address), peer.keepalive_time_s, peer.multihop) == ("198.18.0.2", 30, True)
    assert peer.bfd == BfdProfile(100, 10, 4, 60, echo_mode=True, passive_mode=True, minimum_ttl=250)
    assert config.remarks[0].startswith("bfd-profiles[1].echo-mode: has no effect")
    assert config.remarks[1:] == ("bfd-profiles[1].transmit-interval: must be 10 to 60000, so 10 is used",)
    assert config.pools[0].advertisements == (
        BgpAdvertisement(aggregation_length=24, aggregation_length_v6=64),
    )
    assert parse_config(AFTER_V09 % "plain").peers[0].bfd == BfdProfile()


def test_a_profile_that_there_is_not_leaves_the_session_without_bfd() -> None:
    config = parse_config(AFTER_V09 % "slow")
    assert config.peers[0].bfd is None
    assert config.remarks[-1].startswith("peers[0].bfd-profile: no profile of this name")


def annotated(text: str) -> ConfigMap:
    config = "peers: [{my-asn: 1, peer-asn: 2, peer-address: 198.18.0.1}]"
    return ConfigMap(
        metadata=ObjectMeta(name="config", annotations={"vipring.io/next-hops": text}),
        data={"config": config},
    )


def test_next_hops_come_from_an_annotation() -> None:
    text = "198.18.0.100-198.18.0.102/24, 198.18.0.101/24,198.18.0.9 / 24 ,198.18.7.1/24"
    config = config_of(annotated(text))
    (peer,) = config.peers
    assert peer.next_hops is not None
    assert str(peer.next_hops.network) == "198.18.0.0/24"
    assert [str(one) for one in peer.next_hops.addresses] == [
        "198.18.0.100",
        "198.18.0.101",
        "198.18.0.102",
        "198.18.0.9",
    ]
    (remark,) = config.remarks
    assert "no peer is in 198.18.7.0/24" in remark
    assert config_of(annotated("")).peers[0].next_hops is None


def test_next_hops_of_ipv6_are_for_peers_in_their_network() -> None:
    text = "198.18.0.100/24, 2001:DB8:1::9-2001:db8:1::A/64"
    config = annotated(text)
    config.data["config"] = "peers: [{my-asn: 1, peer-asn: 2, peer-address: '2001:db8:1::1'}]"
    (peer,) = config_of(config).peers
    assert peer.next_hops is not None
    assert [str(one) for one in peer.next_hops.addresses] == ["2001:db8:1::9", "2001:db8:1::a"]


@pytest.mark.parametrize(
    "text",
    [
        "eth0",
        "198.18.0.9",
        "198.18.0.9-198.18.0.1/24",
        "198.18.0.0-198.18.1.0/24",
        "198.18.0.9/33",
        "198.18.0.0-198.18.0.64/16",
        "2001:2::1/129",
        "2001:2::1-198.18.0.9/24",
        "2001:2::1-2001:2::ffff/64",
    ],
)
def test_next_hops_that_are_none_are_ignored(text: str) -> None:
    config = config_of(annotated(text))
    assert [peer.next_hops for peer in config.peers] == [None]
    (line,) = config.ignored
    assert line.startswith("ConfigMap config: metadata.annotations.vipring.io/next-hops: ")
    assert line in config.remarks


@pytest.mark.parametrize(
    ("given", "priority"), [("", 0), ("0", 0), ("20", 20), ("-3", -3), ("2147483647", 2**31 - 1)]
)
def test_priority_of_a_pool(given: str, priority: int) -> None:
    config = parse_config(
        f"address-pools: [{{name: a, protocol: layer2, addresses: [198.18.1.0/24], priority: {given}}}]"
    )
    assert config.pools[0].priority == priority


@pytest.mark.parametrize("text", ["", "\n", "# nothing\n", "---\n", "{}", "address-pools:\npeers:\n", "~"])
def test_empty_is_valid(text: str) -> None:
    assert parse_config(text) == Config()


def test_a_config_map_without_keys_is_the_empty_configuration_and_one_with_other_keys_is_refused() -> None:
    assert config_of(ConfigMap()) == Config()
    assert config_of(ConfigMap(data={})) == config_of(ConfigMap(data={"config": ""})) == Config()
    assert config_of(ConfigMap(data={"config": FULL})) == parse_config(FULL)
    with pytest.raises(ConfigError, match=r'has to be under the key config, not "config\.yaml"'):
        config_of(ConfigMap(data={"config.yaml": FULL, "other": ""}))


def test_scalars_keep_their_spelling() -> None:
    config = parse_config("address-pools: [{name: 010, protocol: layer2, addresses: [198.18.1.0/24]}]")
    assert config.pools[0].name == "010"
    assert parse_config("bgp-communities: {yes: 64512:10, 1: '1:1'}").communities == {
        "yes": 64512 << 16 | 10,
        "1": 1 << 16 | 1,
    }


def test_aliases_and_merge_keys() -> None:
    config = parse_config(
        """
address-pools:
- &base
  name: a
  protocol: layer2
  auto-assign: false
  addresses: &list [198.18.1.0/24]
- <<: *base
  name: b
  addresses: [198.18.2.0/24]
- <<: [{name: x, protocol: bgp}, *base]
  addresses: [198.18.3.0/24]
"""
    )
    assert [(pool.name, pool.protocol, pool.auto_assign) for pool in config.pools] == [
        ("a", "layer2", False),
        ("b", "layer2", False),
        ("x", "bgp", False),
    ]


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("0", 0),
        ("0s", 0),
        ("900ms", 0),
        ("3s", 3),
        ("3.999s", 3),
        ("1m30s", 90),
        (".5h", 1800),
        ("65535s", 65535),
        ("4000000us", 4),
    ],
)
def test_hold_time(text: str, seconds: int) -> None:
    config = parse_config(f"peers: [{{my-asn: 1, peer-asn: 2, peer-address: 198.18.0.1, hold-time: {text}}}]")
    assert config.peers[0].hold_time_s == seconds


@pytest.mark.parametrize(("port", "expected"), [("0", 179), ("", 179), ("1", 1), ("65535", 65535)])
def test_port_zero_means_the_default(port: str, expected: int) -> None:
    config = parse_config(f"peers: [{{my-asn: 1, peer-asn: 2, peer-address: 198.18.0.1, peer-port: {port}}}]")
    assert config.peers[0].peer_port == expected


@pytest.mark.parametrize(
    ("labels", "selected"),
    [
        ({"rack": "7"}, True),
        ({"rack": "7", "kubernetes.io/hostname": "n3"}, True),
        ({"rack": "7", "kubernetes.io/hostname": "n1"}, False),
        ({"rack": "8"}, False),
        ({"rack": "8", "gpu": ""}, True),
        ({}, False),
    ],
)
def test_node_selectors(labels: dict[str, str], selected: bool) -> None:
    peers = parse_config(FULL).peers
    assert peers[0].selects(labels) is selected
    assert peers[1].selects(labels) is True


def test_requirements() -> None:
    assert LabelRequirement("a", "In", frozenset({"x"})).matches({"a": "x"})
    assert not LabelRequirement("a", "In", frozenset({"x"})).matches({})
    assert LabelRequirement("a", "DoesNotExist").matches({"b": "x"})
    assert not LabelRequirement("a", "DoesNotExist").matches({"a": "x"})


NETWORKS = (ip_network("198.18.1.0/24"),)


@pytest.mark.parametrize(
    ("advertisements", "protocol", "by_bgp"),
    [
        ((), "", ()),
        ((Layer2Advertisement(),), "layer2", ()),
        ((BgpAdvertisement(24), BgpAdvertisement()), "bgp", (BgpAdvertisement(24), BgpAdvertisement())),
        ((BgpAdvertisement(24), Layer2Advertisement()), "layer2", (BgpAdvertisement(24),)),
    ],
)
def test_a_pool_has_any_number_of_advertisements_by_either_protocol(
    advertisements: tuple[Advertisement, ...], protocol: str, by_bgp: tuple[BgpAdvertisement, ...]
) -> None:
    pool = Pool(name="lan", networks=NETWORKS, advertisements=advertisements)
    assert pool.advertisements == advertisements
    assert (pool.protocol, pool.bgp_advertisements) == (protocol, by_bgp)
    assert pool.protocols == {each.protocol for each in advertisements}
    assert replace(pool, priority=1).advertisements == advertisements


@pytest.mark.parametrize(
    ("pool", "advertisements"),
    [
        (Pool("lan", "layer2", NETWORKS), (Layer2Advertisement(),)),
        (Pool("lan", "bgp", NETWORKS), (BgpAdvertisement(),)),
        (
            Pool("lan", "bgp", NETWORKS, bgp_advertisements=(BgpAdvertisement(24),)),
            (BgpAdvertisement(24),),
        ),
    ],
)
def test_a_pool_made_with_one_protocol_has_the_advertisements_of_that(
    pool: Pool, advertisements: tuple[Advertisement, ...]
) -> None:
    assert pool == Pool(name="lan", networks=NETWORKS, advertisements=advertisements)


def test_pool_lookup_and_buggy_addresses() -> None:
    config = parse_config(FULL)
    routed = config.pool("routed")
    assert routed is not None
    assert config.pool_of(ip_address("198.18.3.0")) is routed
    assert config.pool_of(ip_address("198.18.4.0")) is None
    assert config.pool("absent") is None
    assert config.allows(ip_address("198.18.3.1"))
    assert not config.allows(ip_address("198.18.3.0")), "avoid-buggy-ips bars it"
    assert not config.allows(ip_address("198.18.4.1"))
    assert routed.contains(ip_address("198.18.3.255"))
    assert not routed.allows(ip_address("198.18.3.255"))
    assert not routed.allows(ip_address("198.18.3.0"))
    assert routed.allows(ip_address("198.18.3.1"))
    assert config.pools[0].allows(ip_address("198.18.2.0"))
    assert not is_buggy(ip_address("2001:2::ff"))
    assert not config.pools[0].contains(ip_address("2001:2::1"))


def test_the_pool_of_every_address_is_the_one_whose_networks_hold_it() -> None:
    config = parse_config(
        """
address-pools:
- {name: a, protocol: layer2, addresses: [198.18.0.64/28, 198.18.0.9-198.18.0.21, "2001:2::20/124"]}
- {name: b, protocol: bgp, addresses: [198.18.0.22/31, 198.18.0.8/32, "2001:2::-2001:2::7"]}
- {name: c, protocol: layer2, addresses: [198.18.0.80/32]}
"""
    )
    for base in (ip_address("198.18.0.0"), ip_address("2001:2::")):
        for address in (base + number for number in range(128)):
            holders = [pool for pool in config.pools if any(address in network for network in pool.networks)]
            assert [config.pool_of(address)] == (holders or [None])


def test_passwords_stay_out_of_texts() -> None:
    assert "0123" not in repr(parse_config(FULL))


def test_a_range_fits_an_aggregation_length_if_its_largest_block_does() -> None:
    text = """
address-pools:
- name: routed
  protocol: bgp
  addresses: [198.18.2.1-198.18.2.254, 2001:2::1-2001:2::ff]
  bgp-advertisements: [{aggregation-length: 26, aggregation-length-v6: 121}]
"""
    (pool,) = parse_config(text).pools
    assert pool.advertisements == (BgpAdvertisement(aggregation_length=26, aggregation_length_v6=121),)
    with pytest.raises(ConfigError, match=r"prefix 198\.18\.2\.64/26 in this pool is more specific"):
        parse_config(text.replace("length: 26", "length: 25"))


def test_a_separator_at_the_end_begins_no_document() -> None:
    text = "---\naddress-pools: [{name: a, protocol: layer2, addresses: [198.18.1.0/24]}]\n---\n"
    assert [pool.name for pool in parse_config(text).pools] == ["a"]


def test_a_configuration_in_another_encoding_is_no_empty_one():
    with pytest.raises(ConfigError, match="binaryData: the configuration is no UTF-8 text"):
        config_of(ConfigMap(binary_data={"config": "/v8="}))
