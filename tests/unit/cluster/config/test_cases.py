"""Values of the configuration at their limits. The messages are in recorded/cases.txt."""

from ipaddress import ip_address, ip_network

import msgspec
import pytest

from cluster.annotations import NEXT_HOPS, PING
from cluster.config.configmap import config_of, parse_config
from cluster.config.document import MAX_KEY, MAX_TEXT_BYTES, load_document
from cluster.config.model import BgpAdvertisement, Config, Pool, Reservation
from cluster.config.nexthops import next_hops_of
from cluster.config.prefixes import Prefix, host_bits, largest_blocks, overlaps, parse_prefixes
from cluster.config.reading import ConfigGate, without_room
from cluster.config.reservations import Reservations
from cluster.config.resources.checks import check_nulls
from cluster.config.resources.kinds import KINDS, Resource, Secret
from cluster.config.resources.remarks import warnings_for
from cluster.config.resources.specs import PoolSpec
from cluster.config.resources.statuses import state_of
from cluster.config.scalar import Scalar
from cluster.config.selectors import Selector
from cluster.errors import ConfigError
from cluster.objects import ConfigMap
from tests.edits import edited
from tests.recorded import record
from tests.resources import bfd, bgp, l2, peer, pool, secret, sources
from tests.unit.speaker.builders import service

OLD = "198.18.2.1"
NEW = "198.18.1.1"
OTHER_ROUTER = "myASN: 64512, peerASN: 64500, peerAddress: 198.18.0.2"
TWO_PEERS = """peers:
- {my-asn: 1, peer-asn: 2, peer-address: 198.18.0.1}
- {my-asn: 1, peer-asn: 2, peer-address: 198.19.0.1}"""


def outcome(function, *arguments):
    try:
        return function(*arguments)
    except (ConfigError, ValueError) as error:
        return f"refused: {error}"


@pytest.mark.parametrize(
    "text",
    [
        "198.18.0.1-198.18.0.64/24",
        "198.18.0.1-198.18.0.65/24",
        "198.18.0.1-198.18.0.64/24, 198.19.0.1/24",
        "198.18.0.1-198.18.0.65/24, x",
        "198.18.0.1/32",
        "198.18.0.1/33",
        "1.2-198.18.0.1/24",
        "198.18.0.1-1.2/24",
        "198.18.0.255-198.18.1.0/24",
    ],
)
def test_next_hops_at_their_limits(text):
    record(outcome(lambda: [(str(each.network), len(each.addresses)) for each in next_hops_of(text)]))


@pytest.mark.parametrize(
    "text", ["x-198.18.0.1", "2001:2::2-2001:2::1", "2001:2::1-198.18.0.1", "2001:2::1-2001:2::1"]
)
def test_ranges_in_the_wrong_order_or_family(text):
    record(outcome(parse_prefixes, text))


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("a: !!str null", Scalar("null", plain=False)),
        ("a: 'null'", Scalar("null", plain=False)),
        ("a: ! b", Scalar("b", plain=False)),
        ("a: !!int 1", Scalar("1", plain=False)),
        ("&k a: *k", Scalar("a", plain=True)),
    ],
)
def test_a_value_with_a_tag_or_quotes_is_not_plain(text, value):
    assert load_document(text) == {"a": value}


def test_a_document_and_its_keys_may_have_exactly_the_largest_size():
    key = "k" * MAX_KEY
    assert load_document("#" * MAX_TEXT_BYTES) is None
    assert list(load_document(f"? {key}\n: 1")) == [key]
    assert (
        outcome(load_document, f"? {key}k\n: 1") == "refused: line 1: a key must have at most 1024 characters"
    )


def test_every_entry_with_host_bits_is_named():
    assert [
        each.partition(":")[0] for each in host_bits(["198.18.0.0/24", "198.18.1.1/24", "198.18.2.1/24"], "a")
    ] == ["a[1]", "a[2]"]


def test_the_largest_block_of_a_range_limits_its_aggregation():
    assert largest_blocks([parse_prefixes("198.18.0.255-198.18.1.255")]) == [[ip_network("198.18.1.0/24")]]


def test_every_overlapping_prefix_is_reported():
    rows = (
        ("a", "1.0/24"),
        ("b", "0.0/22"),
        ("c", "2.0/24"),
        ("b", "4.0/24"),
        ("c", "4.0/24"),
        ("d", "4.0/25"),
    )
    found = overlaps(Prefix(ip_network(f"198.18.{text}"), name, text) for name, text in rows)
    assert [(first.pool, second.pool) for first, second in found] == [
        ("a", "b"),
        ("b", "c"),
        ("b", "c"),
        ("b", "d"),
    ]


WRONG = {
    "other alphabet in a community": [pool(), bgp("communities: ['1:\u0661']")],
    "other alphabet in an address": [pool(addresses="'198.18.1.\u0661/32'")],
    "other alphabet in a field": [pool(), l2("interfac\u0435s: []")],
    "unknown fields of a peer": [
        pool(),
        *(
            peer(f"{field}: 1", field.lower())
            for field in ("holdTim", "passwordX", "hold1Time", "other", "port")
        ),
    ],
    "later labels": [
        pool(),
        l2("nodeSelectors: [{matchLabels: {a: b, c: '-'}}]"),
        l2("nodeSelectors: [{matchExpressions: [{key: a, operator: In, values: [b, '-']}]}]", "b"),
        l2("interfaces: [a, null]", "c"),
    ],
    "three overlaps": [
        pool(),
        pool(name="b"),
        pool(name="c", addresses="198.18.2.0/24"),
        pool(name="d", addresses="198.18.2.0/25"),
    ],
    "unknown pools and peers": [
        pool(),
        peer(),
        peer(name="b", base=OTHER_ROUTER),
        bgp("ipAddressPools: [x]"),
        bgp("ipAddressPools: [y]", "b"),
        bgp("peers: [x]", "c"),
        bgp("peers: [y]", "d"),
    ],
    "routes without a router": [
        pool(addresses="198.18.1.0/24, '2001:2::/64'"),
        pool(name="b", addresses="'2001:2:0:1::/64'"),
        pool(name="c", addresses="'2001:2:0:2::/64'"),
        peer(),
        peer(name="b", base="myASN: 64512, peerASN: 64500, peerAddress: '2001:2::1'"),
        bgp("ipAddressPools: [a, b, c], peers: [a]"),
        bgp("ipAddressPools: [b]", "b"),
        l2("ipAddressPools: [c]"),
    ],
    "next hops of no router": [
        pool(),
        *(
            peer(name=name, base=base, annotations={NEXT_HOPS: "198.18.0.1-198.18.0.3/24, 198.19.0.1/24"})
            for name, base in (
                ("a", "myASN: 1, peerASN: 2, peerAddress: 198.18.0.1"),
                ("b", "myASN: 1, peerASN: 2, interface: eth0"),
            )
        ),
    ],
    "unknown fields with null": [
        pool("serviceAllocation: {namespaceSelectors: [{}, {odd: null}]}"),
        l2("nodeSelectors: [{odd: 1}]"),
        peer("myASN2: 1"),
        peer("passwordSecret: {password: 1}", "b"),
    ],
    "a peer in the way of a prepended path": [
        pool(annotations={PING: "true"}),
        l2(),
        peer(base="myASN: 1, dynamicASN: external, peerAddress: 198.18.0.1"),
        peer(name="b", base="myASN: 1, peerASN: 1, peerAddress: 198.18.0.2"),
        bgp(),
        bgp("asPathPrepend: 1, peers: [a]", "b"),
    ],
    "next hops of a later peer": [
        pool(),
        peer(),
        *(
            peer(name=name, base=f"{OTHER_ROUTER}{name[1]}", annotations={NEXT_HOPS: "x"})
            for name in ("b1", "b2")
        ),
    ],
}


@pytest.mark.parametrize("case", WRONG)
def test_resources_at_their_limits(case):
    verdict = sources(*WRONG[case]).validate_resources()
    for title, found in (("error:", verdict.errors), ("remark:", verdict.remarks)):
        record(*(f"{title} {finding.kind.name} {finding.name}: {finding.text}" for finding in found))


@pytest.mark.parametrize(
    ("field", "value", "valid"),
    [
        ("holdTime", "1s", False),
        ("holdTime", "1500ms", False),
        ("holdTime", "3s", True),
        ("holdTime", "65535s", True),
        ("holdTime", "65536s", False),
        ("keepaliveTime", "21845s", True),
        ("keepaliveTime", "21846s", False),
        ("connectTime", "1s", True),
        ("connectTime", "65535s", True),
    ],
)
def test_the_timers_of_a_peer_at_their_limits(field, value, valid):
    errors = sources(peer(f"{field}: {value}")).validate_resources().errors
    assert [error.text.partition(":")[0] for error in errors] == ([] if valid else [f"spec.{field}"])


@pytest.mark.parametrize(
    ("prefix", "valid"), [("a" * 253, True), ("a." * 127 + "a", False)], ids=["253", "255"]
)
def test_the_prefix_of_a_label_has_at_most_253_characters(prefix, valid):
    errors = sources(l2(f"nodeSelectors: [{{matchLabels: {{{prefix}/b: ''}}}}]")).validate_resources().errors
    assert ["must be a label name" in error.text for error in errors] == ([] if valid else [True])


@pytest.mark.parametrize(("sizes", "refused"), [((4,), []), ((5,), ["a"]), ((2, 2), []), ((2, 3), ["b"])])
def test_all_pools_together_have_a_limit_of_prefixes(sizes, refused, monkeypatch):
    for module in ("pools", "poolchoice"):
        monkeypatch.setattr(f"cluster.config.resources.{module}.MAX_PREFIXES", 4)
    pools = (
        pool(name=name, addresses=", ".join(f"198.18.{ord(name)}.{2 * each}/32" for each in range(size)))
        for name, size in zip("ab", sizes, strict=False)
    )
    errors = sources(*pools).validate_resources().errors
    assert [(each.name, each.text) for each in errors] == [
        (name, "spec.addresses: all pools together must make at most 10000 CIDRs") for name in refused
    ]


@pytest.mark.parametrize(
    ("tree", "warning"),
    [
        (peer("password: ' a'"), "spec.password: the space at its start or end is part of the key"),
        (peer("passwordSecret: {name: s}"), "spec.passwordSecret: the space at its start or end"),
        (bfd("echoMode: true"), "spec.echoMode: has no effect"),
        (bfd(), None),
        (peer(base="myASN: 1, peerASN: 2, interface: eth0"), None),
        (peer("ebgpMultiHop: true, sourceAddress: 198.18.0.2"), None),
    ],
)
def test_a_warning_names_the_field(tree, warning):
    secrets = {"s": msgspec.convert(secret(password="IGE="), Secret)}
    found = warnings_for(KINDS[tree["kind"]], msgspec.convert(tree, Resource), secrets)
    assert [text[: len(warning or "")] for text in found] == ([warning] if warning else [])


@pytest.mark.parametrize(
    ("count", "result", "status", "reason"),
    [(0, "Valid", "True", "Reconciled"), (21, "Invalid", "False", "ConfigurationError")],
)
def test_the_state_of_a_configuration_has_at_most_twenty_errors(count, result, status, reason):
    errors = [f"error {number}" for number in range(count)]
    state = state_of("configReconciled", errors)
    (condition,) = state.conditions
    assert (state.result, state.error_summary) == (result, "\n".join(errors[:20]))
    assert (condition.type, condition.status, condition.reason) == ("configReconciled", status, reason)
    assert condition.message == state.error_summary


@pytest.mark.parametrize(
    "field",
    ["auto-assign: 'yes'", "priority: '1'", "priority: !!str 1", f"priority: {'0' * 63}1", "name: [a]"],
)
def test_values_of_a_config_map(field):
    record(
        outcome(
            lambda: (
                parse_config(
                    f"address-pools: [{{name: a, protocol: layer2, addresses: [198.18.1.0/24], {field}}}]"
                )
                .pools[0]
                .priority
            )
        )
    )


def test_the_annotations_of_a_config_map_reach_only_what_they_concern():
    text = (
        f"{TWO_PEERS}\n"
        "address-pools:\n"
        "- {name: a, protocol: layer2, addresses: [198.18.1.0/24]}\n"
        "- {name: b, protocol: bgp, addresses: [198.18.2.0/24]}"
    )
    config = config_of(
        edited(
            ConfigMap(data={"config": text}),
            {"metadata annotations": {PING: "true", NEXT_HOPS: "198.18.0.9/24"}},
        )
    )
    assert [each.next_hops and each.next_hops.addresses for each in config.peers] == [
        (ip_address("198.18.0.9"),),
        None,
    ]


def test_reservations_follow_the_labels_of_namespaces():
    team = (Selector((("team", "x"),)),)
    kept = Reservations()
    reserved = {
        "a": Reservation(namespace_selectors=team),
        "b": Reservation(namespace_selectors=team),
        "c": Reservation(service_selectors=team),
    }
    kept.set_pools([Pool(name, auto_assign=name != "b", reservation=each) for name, each in reserved.items()])
    web = edited(service("web"), {"metadata labels": {"team": "x"}})
    assert kept.set_labels("default", {"team": "x"}) == {"default"}
    assert kept.set_labels("default", {"team": "x"}) == set()
    assert (kept.rounds(web), kept.bar("b", web), kept.lacks_labels("default")) == (
        [["a", "c"], []],
        "",
        False,
    )
    kept.forget("default")
    assert kept.bar("b", web).endswith("the labels of Namespace default are not known")
    large = edited(web, {"past_limits": ("labels",)})
    assert ("more than 256 labels" in kept.bar("c", large), kept.bar("c", large, holds=True)) == (True, "")


@pytest.mark.parametrize(
    ("field", "value"),
    [
        (field, value)
        for field, values in (
            ("my-asn", [2**32 - 1, 2**32]),
            ("peer-asn", [0, 2**32 - 1, 2**32]),
            ("hold-time", ["65535s", "65536s"]),
            ("peer-address", ["x", "''"]),
            ("ebgp-multihop", ["true"]),
        )
        for value in values
    ],
)
def test_a_peer_of_a_config_map_at_its_limits(field, value):
    fields = {"my-asn": 1, "peer-asn": 2, "peer-address": "198.18.0.1", field: value}
    text = f"peers: [{{{', '.join(f'{name}: {each}' for name, each in fields.items())}}}]"
    record(
        outcome(
            lambda: [
                (each.my_asn, each.peer_asn, each.hold_time_s, each.multihop)
                for each in parse_config(text).peers
            ]
        )
    )


@pytest.mark.parametrize(
    "field", ["aggregation-length: 0", f"localpref: {2**32 - 1}", f"localpref: {2**32}", "localpref: 0"]
)
def test_an_advertisement_of_a_config_map_at_its_limits(field):
    text = (
        "address-pools: [{name: a, protocol: bgp, addresses: [198.18.1.0/24], "
        f"bgp-advertisements: [{{{field}}}]}}]"
    )
    record(outcome(lambda: parse_config(text).pools[0].advertisements[0].localpref))


def test_a_null_in_a_later_entry_of_a_list_is_an_unknown_field():
    spec = {"other": 1, "serviceAllocation": {"namespaceSelectors": [{}, {"odd": None}]}}
    record(outcome(check_nulls, spec, PoolSpec))


@pytest.mark.parametrize(
    "text",
    [
        "peers: [{passwordpeer: 1}]",
        "peers: [{peer-passwordx: 1}]",
        "peers: [{password-secret: 1}]",
        "peers: [{my-asn: {}}]",
        "peers: [{my-asn: []}]",
        "peers: [{my-asn: 1, peer-asn: 2}]",
        "peers: {}",
        "address-pools: [{name: a, protocol: layer2, priority: \u0661}]",
        "address-pools: [{name: a, protocol: layer2, priority: \u0661 and more}]",
        "zzz: 1",
        "peers: [{my-asn: 1, peer-asn: 2, peer-address: 'fe80::1%eth0', ebgp-multihop: true, router-id: 1.2.3.4}]",
    ],
)
def test_other_texts_of_a_config_map(text):
    record(outcome(lambda: [(each.multihop, each.router_id) for each in parse_config(text).peers]))


@pytest.mark.parametrize("name", ["", "other"])
def test_an_invalid_annotation_names_its_config_map_and_keeps_the_last_next_hops(name):
    before = edited(
        ConfigMap(data={"config": TWO_PEERS}, binary_data={"other": ""}),
        {"metadata name": name, "metadata annotations": {NEXT_HOPS: "198.18.0.9/24"}},
    )
    config = config_of(edited(before, {"metadata annotations": {NEXT_HOPS: "x"}}), config_of(before))
    assert (config.peers, config.ignored[0].partition(":")[0]) == (
        config_of(before).peers,
        f"ConfigMap {name or 'config'}",
    )


def test_the_older_fields_of_a_pool_replace_its_advertisements():
    layer2 = Pool("a", "layer2", (ip_network("198.18.1.0/24"),))
    routes = (BgpAdvertisement(24),)
    routed = edited(layer2, {"protocol": "bgp"})
    assert (routed.protocol, routed.advertisements) == ("bgp", (BgpAdvertisement(),))
    assert edited(routed, {"bgp_advertisements": routes}).advertisements == routes
    assert [layer2.allows(ip_address(each)) for each in (NEW, OLD)] == [True, False]
    pools = (
        layer2,
        edited(routed, {"ping": True}),
        Pool("b", "layer2", (ip_network("198.18.2.0/24"),), ping=True),
    )
    assert list(Config(pools).pinged) == [ip_network("198.18.2.0/24")]


@pytest.mark.parametrize(
    ("services", "named"), [(["a/b", "a/a"], 'service "a/a"'), ([], "a deleted service")]
)
def test_a_configuration_without_room_for_an_address_waits(services, named):
    gate = ConfigGate()
    config = Config()
    refusal = without_room(ip_address(NEW), services)
    assert named in refusal.error
    assert gate.take(config, lambda _: refusal, loaded=True) is None
    assert gate.waiting == config
    assert gate.take(config, lambda _: None, loaded=True) == config
    assert gate.waiting is None


def test_a_kind_is_listed_in_one_namespace_or_in_all():
    assert [KINDS["BFDProfile"].path(each) for each in ("lb", "")] == [
        "/apis/metallb.io/v1beta1/namespaces/lb/bfdprofiles",
        "/apis/metallb.io/v1beta1/bfdprofiles",
    ]


def test_pools_that_are_set_later_see_the_known_labels():
    kept = Reservations()
    team = Reservation(namespace_selectors=(Selector((("team", "x"),)),))
    assert kept.set_labels("default", {"team": "x"}) == set()
    kept.set_pools([Pool(name, reservation=team) for name in "ab"])
    assert [kept.bar(name, service("web")) for name in "ab"] == ["", ""]
    assert kept.set_labels("a", {}) == {"a"}
    assert kept.set_labels("b", {"team": "x"}) == {"b"}
