"""The active configuration after each event of short histories, and values at their limits. See recorded/cases.txt."""

from ipaddress import ip_address, ip_network

import msgspec
import pytest

from cluster.annotations import FROM_POOL, NEXT_HOPS, PING
from cluster.config.configmap import config_of, parse_config
from cluster.config.document import MAX_KEY, MAX_TEXT_BYTES, load_document
from cluster.config.model import BgpAdvertisement, Config, Pool, Reservation, Selector
from cluster.config.nexthops import next_hops_of
from cluster.config.prefixes import Prefix, host_bits, largest_blocks, overlaps, parse_prefixes
from cluster.config.reading import ConfigGate, Refusal, applicable, without_room
from cluster.config.reservations import Reservations
from cluster.config.resources.checks import check_nulls
from cluster.config.resources.kinds import KINDS, Resource, Secret
from cluster.config.resources.remarks import warnings_for
from cluster.config.resources.specs import PoolSpec
from cluster.config.resources.statuses import state_of
from cluster.config.sources import Sources
from cluster.errors import ConfigError
from cluster.objects import ConfigMap
from tests.edits import edited
from tests.recorded import record, record_change
from tests.resources import aliases, bfd, bgp, config_map, l2, peer, pool, secret, sources, stored, with_uid
from tests.unit.speaker.builders import node, service

OLD = "198.18.2.1"
NEW = "198.18.1.1"
FOREIGN = "198.18.9.1"
RACK_A, RACK_B = (f"nodeSelectors: [{{matchLabels: {{rack: {each}}}}}]" for each in "ab")
BROKEN = pool(name="z", addresses="none")
OTHER_ROUTER = "myASN: 64512, peerASN: 64500, peerAddress: 198.18.0.2"


def put(*trees):
    return lambda made: [
        made.set_resource(
            KINDS[each["kind"]], each["metadata"]["name"], msgspec.convert(with_uid(each), Resource)
        )
        for each in trees
    ]


def delete(kind, name="a"):
    return lambda made: made.set_resource(KINDS[kind], name, None)


def written(addresses):
    return lambda made: made.set_config_map(addresses and msgspec.convert(config_map(addresses), ConfigMap))


def saved(*trees):
    return lambda made: made.set_stored(
        msgspec.convert(stored(*map(with_uid, trees)), ConfigMap) if trees else None
    )


def using(key, *addresses, of="", asks="", ip=""):
    annotations = {
        name: value for name, value in ((FROM_POOL, of), ("metallb.io/address-pool", asks)) if value
    }
    shown = edited(
        service(key, *addresses), {"metadata annotations": annotations, "spec load_balancer_ip": ip}
    )
    return lambda made: made.set_service(key, shown if addresses else None)


def racked(name, rack):
    return lambda made: made.set_node(name, rack and edited(node(name), {"metadata labels": {"rack": rack}}))


def password(**data):
    return lambda made: made.set_secret("s", msgspec.convert(secret(**data), Secret) if data else None)


def flag(name):
    return lambda made: setattr(made, name, True)


def at_once(*events):
    return lambda made: [event(made) for event in events]


BOTH = at_once(put(pool(), l2()), written("198.18.2.0/24"))
HISTORIES = {
    "nothing": [flag("has_crds"), written("198.18.2.0/24"), written(None)],
    "two sources": [BOTH, using("a", FOREIGN), using("a", OLD), using("b", NEW), using("a"), using("a", FOREIGN), using("a", NEW, OLD), written(None), using("a")],
    "two sources and a broken pool": [at_once(BOTH, put(BROKEN), using("a", NEW), using("b", FOREIGN))],
    "one address in both": [
        at_once(put(pool(), pool(name="old", addresses="198.18.3.0/24"), l2()), written("198.18.1.0/24, 198.18.2.0/24")),
        using("a", NEW, of="a", asks="a"), using("a", NEW, of="a", asks="a", ip=NEW), using("a", NEW, of="old", asks="old"), using("a", OLD, of="a", asks="a"),
    ],
    "pools cannot be listed": [at_once(flag("barred"), written("198.18.2.0/24"), using("a", OLD, of="old")), using("a"), using("b", NEW, of="a"), using("b")],
    "a saved copy": [
        at_once(put(pool(), BROKEN, l2(), bgp(f"localPref: 1, {RACK_A}")), using("a", NEW), using("b", FOREIGN)), saved(),
        at_once(put(l2("interfaces: 1"), bgp(f"localPref: 2, {RACK_B}", "b"), pool(addresses="none")), saved(pool(), l2())),
    ],
    "a saved copy of an advertised address": [at_once(put(pool(), BROKEN, l2()), using("a", NEW), saved(pool(), l2()))],
    "secrets": [put(pool(), peer(), peer("passwordSecret: {name: s}", "b", OTHER_ROUTER)), password(password="YQ=="), password(password="/w=="), password(password="YWFh" * 30), password()],
    "nodes": [put(pool(), bgp(f"localPref: 1, {RACK_A}"), bgp("localPref: 2, nodeSelectors: [{matchExpressions: [{key: rack, operator: Exists}]}]", "b")), racked("n1", "a"), racked("n1", "a"), racked("n1", None)],
    "last good advertisements": [
        put(pool(addresses="198.18.1.0/24, '2001:2::/64'"), bgp("aggregationLength: 24"), bgp("aggregationLengthV6: 64", "b"), bgp("localPref: 7, aggregationLength: 30, aggregationLengthV6: 120", "c")),
        put(*(bgp("localPref: x", each) for each in "abc")), delete("L2Advertisement"), put(l2(), pool(addresses="198.18.1.0/24, '2001:2::/64', '2001:2:0:1::/120'")), delete("L2Advertisement"),
        at_once(delete("IPAddressPool"), put(pool(name="b", addresses="198.18.1.0/23"))),
    ],
    "last good peers": [
        put(pool(), peer(), peer(name="b", base=OTHER_ROUTER), peer("peerPort: 1", "c")),
        put(peer("holdTime: x"), peer("holdTime: x", "b", OTHER_ROUTER), peer("peerPort: 2", "d"), peer("holdTime: 9s", "e", OTHER_ROUTER)), put(peer(name="c")),
    ],
    "last good aliases": [
        put(pool(), aliases("{name: x, value: '1:1'}, {name: y, value: '1:2'}"), bgp("communities: [x, y]")),
        put(aliases("{name: x, value: '1:3'}, {name: y, value: '1:4'}, {name: z, value: none}")), put(edited(aliases(""), {"spec communities": 1})),
    ],
    "renamed and widened pools": [
        put(pool(addresses="198.18.1.0/25, 198.18.3.0/24"), bgp("localPref: 7")), put(bgp("localPref: x")),
        *(at_once(delete("IPAddressPool", old), put(pool(name=new, addresses=addresses))) for old, new, addresses in (("a", "b", "198.18.1.0/26, 198.18.3.7/32"), ("b", "c", "198.18.1.0/25"))),
    ],
    "a pool that grows at its start": [put(pool(addresses="198.18.1.128/25"), bgp("aggregationLength: 25")), put(bgp("localPref: x")), put(pool(addresses="198.18.1.127-198.18.1.128, 198.18.2.0/23")), put(pool(addresses="198.18.0.0/22"))],
    "a new advertisement in conflict": [put(pool(), bgp("localPref: 1"), bgp("localPref: 2", "b"), bgp("localPref: 1", "c"))],
    "a second broken Community": [put(pool(), aliases("{name: x, value: '1:1'}"), aliases("{name: y, value: '1:2'}, {name: z, value: none}", "b"), bgp("communities: [x, y]"))],
    "a ConfigMap that comes and goes": [at_once(flag("has_crds"), written(None)), at_once(put(pool(), l2()), using("a", NEW), written("198.18.1.0/24")), written("198.18.2.0/24"), put(pool(addresses="198.18.3.0/24")), written(None), using("b", OLD), delete("IPAddressPool")],
    "a saved copy that is too old": [at_once(put(pool(addresses="198.18.0.0/22"), BROKEN, l2()), using("a", NEW), using("b", NEW, OLD, of="a"), saved(pool(), l2())), saved()],
    "an advertisement for all nodes in conflict": [put(pool(), bgp("localPref: 1"), bgp(f"localPref: 2, {RACK_A}", "b")), racked("n1", "a")],
    "a second selector in conflict": [put(pool(), peer("nodeSelectors: [{matchLabels: {rack: b}}, {matchLabels: {rack: a}}]"), peer(RACK_A, "b"), peer(name="c")), racked("n1", "a")],
    "pools that cannot be read": [put(pool(), edited(pool(name="b"), {"spec addresses": "x"}), l2("ipAddressPools: [a, b, c]"), bgp("ipAddressPools: [b]"))],
}  # a table  # fmt: skip


def told(made):
    needs = f"needs secrets {made.needs_secrets}, nodes {made.needs_nodes}, the copy {made.needs_stored}"
    reading = made.reading()
    verdict = made.verdict()
    found = reading.found
    refusal = (
        f"refused, stored {found.stored}, applied {bool(applicable(found))}: {found.error}"
        if isinstance(found, Refusal)
        else "valid"
    )
    lines = [
        needs,
        f"{reading.source} {reading.unused} {made.stored_error}",
        refusal,
        *(f"{each.kind.name} {each.name}: {each.text}" for each in verdict.errors),
    ]
    config = (found.rest if isinstance(found, Refusal) else found) or Config()
    for each in config.pools:
        routes = [
            f"{one.aggregation_length}/{one.aggregation_length_v6} {one.localpref} {sorted(one.communities)}"
            if one.protocol == "bgp"
            else "layer2"
            for one in each.advertisements
        ]
        lines.append(f"pool {each.name} {each.ranges()} {routes}")
    return lines + [f"peer {each.name} {each.peer_address} {each.peer_port}" for each in config.peers]


@pytest.mark.parametrize("history", HISTORIES)
def test_what_each_event_changes(history):
    made = Sources()
    before = []
    for number, event in enumerate(HISTORIES[history], 1):
        record(f"event {number} returns {event(made)}")
        record_change(f"event {number}:", before, before := told(made))


def outcome(function, *arguments):
    try:
        return function(*arguments)
    except (ConfigError, ValueError) as error:
        return f"refused: {error}"


@pytest.mark.parametrize(
    "text",
    ["198.18.0.1-198.18.0.64/24", "198.18.0.1-198.18.0.65/24", "198.18.0.1-198.18.0.64/24, 198.19.0.1/24", "198.18.0.1-198.18.0.65/24, x", "198.18.0.1/32", "198.18.0.1/33", "1.2-198.18.0.1/24", "198.18.0.1-1.2/24", "198.18.0.255-198.18.1.0/24"],
)  # fmt: skip
def test_next_hops_at_their_limits(text):
    record(outcome(lambda: [(str(each.network), len(each.addresses)) for each in next_hops_of(text)]))


@pytest.mark.parametrize(
    "text", ["x-198.18.0.1", "2001:2::2-2001:2::1", "2001:2::1-198.18.0.1", "2001:2::1-2001:2::1"]
)
def test_ranges_in_the_wrong_order_or_family(text):
    record(outcome(parse_prefixes, text))


@pytest.mark.parametrize(
    "text",
    [
        "a: !!str null",
        "a: ! b",
        "a: !!int 1",
        f"? {'k' * MAX_KEY}\n: 1",
        "#" * MAX_TEXT_BYTES,
        f"? {'k' * MAX_KEY}k\n: 1",
        "&k a: *k",
        "a: 'null'",
    ],
    ids=range(8),
)
def test_tags_and_sizes_that_a_document_may_have(text):
    record(str(outcome(load_document, text))[-60:])


def test_every_entry_with_host_bits_is_named():
    assert [
        each.partition(":")[0] for each in host_bits(["198.18.0.0/24", "198.18.1.1/24", "198.18.2.1/24"], "a")
    ] == ["a[1]", "a[2]"]


def test_the_largest_block_of_a_range_limits_its_aggregation():
    assert largest_blocks([parse_prefixes("198.18.0.255-198.18.1.255")]) == [[ip_network("198.18.1.0/24")]]


def test_a_pool_is_left_out_after_its_first_overlap():
    rows = (
        ("a", "1.0/24"),
        ("b", "0.0/22"),
        ("c", "2.0/24"),
        ("b", "4.0/24"),
        ("c", "4.0/24"),
        ("d", "4.0/25"),
    )
    found = overlaps(Prefix(ip_network(f"198.18.{text}"), name, text) for name, text in rows)
    assert [(first.pool, second.pool) for first, second in found] == [("a", "b"), ("c", "d")]


WRONG = {
    "other alphabet in a community": [pool(), bgp("communities: ['1:\u0661']")],
    "other alphabet in an address": [pool(addresses="'198.18.1.\u0661/32'")],
    "shortest hold time": [pool(), peer("holdTime: 1s")],
    "longest keepalive": [pool(), peer("keepaliveTime: 21845s")],
    **{f"{field} {value}": [pool(), peer(f"{field}: {value}")] for field, values in (("holdTime", "1500ms 3s 65535s 65536s"), ("keepaliveTime", "21846s"), ("connectTime", "1s 65535s")) for value in values.split()},
    "other alphabet in a field": [pool(), l2("interfac\u0435s: []")],
    "unknown fields of a peer": [pool(), *(peer(f"{field}: 1", field.lower()) for field in ("holdTim", "passwordX", "hold1Time", "other", "port"))],
    "later labels": [pool(), l2("nodeSelectors: [{matchLabels: {a: b, c: '-'}}]"), l2("nodeSelectors: [{matchExpressions: [{key: a, operator: In, values: [b, '-']}]}]", "b"), l2("interfaces: [a, null]", "c")],
    "three overlaps": [pool(), pool(name="b"), pool(name="c", addresses="198.18.2.0/24"), pool(name="d", addresses="198.18.2.0/25")],
    "unknown pools and peers": [pool(), peer(), peer(name="b", base=OTHER_ROUTER), bgp("ipAddressPools: [x]"), bgp("ipAddressPools: [y]", "b"), bgp("peers: [x]", "c"), bgp("peers: [y]", "d")],
    "routes without a router": [
        pool(addresses="198.18.1.0/24, '2001:2::/64'"), pool(name="b", addresses="'2001:2:0:1::/64'"), pool(name="c", addresses="'2001:2:0:2::/64'"), peer(), peer(name="b", base="myASN: 64512, peerASN: 64500, peerAddress: '2001:2::1'"),
        bgp("ipAddressPools: [a, b, c], peers: [a]"), bgp("ipAddressPools: [b]", "b"), l2("ipAddressPools: [c]"),
    ],
    "next hops of no router": [pool(), *(peer(name=name, base=base, annotations={NEXT_HOPS: "198.18.0.1-198.18.0.3/24, 198.19.0.1/24"}) for name, base in (("a", "myASN: 1, peerASN: 2, peerAddress: 198.18.0.1"), ("b", "myASN: 1, peerASN: 2, interface: eth0")))],
    "unknown fields with null": [pool("serviceAllocation: {namespaceSelectors: [{}, {odd: null}]}"), l2("nodeSelectors: [{odd: 1}]"), peer("myASN2: 1"), peer("passwordSecret: {password: 1}", "b")],
    "a peer in the way of a prepended path": [pool(annotations={PING: "true"}), l2(), peer(base="myASN: 1, dynamicASN: external, peerAddress: 198.18.0.1"), peer(name="b", base="myASN: 1, peerASN: 1, peerAddress: 198.18.0.2"), bgp(), bgp("asPathPrepend: 1, peers: [a]", "b")],
    "next hops of a later peer": [pool(), peer(), *(peer(name=name, base=f"{OTHER_ROUTER}{name[1]}", annotations={NEXT_HOPS: "x"}) for name in ("b1", "b2"))],
    "names": [pool("serviceAllocation: {serviceSelectors: [{matchLabels: {" + f"{'a' * 253}/b: ''" + "}}]}"), l2("nodeSelectors: [{matchLabels: {" + f"{'a.' * 127}a/b: c" + "}}]")],
}  # a table  # fmt: skip


@pytest.mark.parametrize("case", WRONG)
def test_resources_at_their_limits(case):
    verdict = sources(*WRONG[case]).verdict()
    for title, found in (("errors:", verdict.errors), ("remarks:", verdict.remarks)):
        record(title, *(f"{each.kind.name} {each.name}: {each.text[:200]}" for each in found))


@pytest.mark.parametrize(("sizes", "refused"), [((4,), []), ((5,), ["a"]), ((2, 2), []), ((2, 3), ["b"])])
def test_all_pools_together_have_a_limit_of_prefixes(sizes, refused, monkeypatch):
    for module in ("pools", "whole"):
        monkeypatch.setattr(f"cluster.config.resources.{module}.MAX_PREFIXES", 4)
    pools = (
        pool(name=name, addresses=", ".join(f"198.18.{ord(name)}.{2 * each}/32" for each in range(size)))
        for name, size in zip("ab", sizes, strict=False)
    )
    errors = sources(*pools).verdict().errors
    assert [(each.name, each.text) for each in errors] == [
        (name, "spec.addresses: all pools together must make at most 4 CIDRs") for name in refused
    ]


@pytest.mark.parametrize(
    "tree",
    [
        peer("password: ' a'"),
        peer("passwordSecret: {name: s}"),
        bfd("echoMode: true"),
        bfd(),
        peer(base="myASN: 1, peerASN: 2, interface: eth0"),
        peer("ebgpMultiHop: true, sourceAddress: 198.18.0.2"),
    ],
    ids=range(6),
)
def test_a_warning_names_the_field(tree):
    secrets = {"s": msgspec.convert(secret(password="IGE="), Secret)}
    record("warnings:", *warnings_for(KINDS[tree["kind"]], msgspec.convert(tree, Resource), secrets))


@pytest.mark.parametrize("count", [0, 21])
def test_the_state_of_a_configuration_has_at_most_twenty_errors(count):
    record(state_of("configReconciled", [str(each) for each in range(count)]))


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
        "peers: [{my-asn: 1, peer-asn: 2, peer-address: 198.18.0.1}, {my-asn: 1, peer-asn: 2, peer-address: 198.19.0.1}]\n"
        "address-pools: [{name: a, protocol: layer2, addresses: [198.18.1.0/24]}, {name: b, protocol: bgp, addresses: [198.18.2.0/24]}]"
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
    assert [kept.set_labels("default", {"team": "x"}) for _ in range(2)] == [{"default"}, set()]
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
    text = f"address-pools: [{{name: a, protocol: bgp, addresses: [198.18.1.0/24], bgp-advertisements: [{{{field}}}]}}]"
    record(outcome(lambda: parse_config(text).pools[0].advertisements[0].localpref))


def test_a_null_in_a_later_entry_of_a_list_is_an_unknown_field():
    spec = {"other": 1, "serviceAllocation": {"namespaceSelectors": [{}, {"odd": None}]}}
    record(outcome(check_nulls, spec, PoolSpec))


@pytest.mark.parametrize(
    ("live", "automatic"),
    [
        ("198.18.0.0/22, 198.19.0.0/24", True),
        ("198.18.1.0/24", False),
        ("198.18.1.0/25, 198.18.2.0/24", False),
        ("198.18.1.128/25, 198.18.2.0/24", False),
    ],
)
def test_a_saved_pool_gives_out_addresses_only_while_the_live_one_has_them_all(live, automatic):
    made = Sources()
    at_once(
        put(pool(addresses=live), BROKEN, l2()), saved(pool(addresses="198.18.1.0/24, 198.18.2.0/24"), l2())
    )(made)
    assert [each.auto_assign for each in made.reading().found.rest.pools] == [automatic]


@pytest.mark.parametrize(
    "text",
    [
        "peers: [{passwordpeer: 1}]", "peers: [{peer-passwordx: 1}]", "peers: [{password-secret: 1}]", "peers: [{my-asn: {}}]", "peers: [{my-asn: []}]", "peers: [{my-asn: 1, peer-asn: 2}]", "peers: {}",
        "address-pools: [{name: a, protocol: layer2, priority: \u0661}]", "address-pools: [{name: a, protocol: layer2, priority: \u0661 and more}]", "zzz: 1",
        "peers: [{my-asn: 1, peer-asn: 2, peer-address: 'fe80::1%eth0', ebgp-multihop: true, router-id: 1.2.3.4}]",
    ],
)  # fmt: skip
def test_other_texts_of_a_config_map(text):
    record(outcome(lambda: [(each.multihop, each.router_id) for each in parse_config(text).peers]))


@pytest.mark.parametrize("name", ["", "other"])
def test_an_invalid_annotation_names_its_config_map_and_keeps_the_last_next_hops(name):
    text = "peers: [{my-asn: 1, peer-asn: 2, peer-address: 198.18.0.1}, {my-asn: 1, peer-asn: 2, peer-address: 198.19.0.1}]"
    before = edited(
        ConfigMap(data={"config": text}, binary_data={"other": ""}),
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
    assert (gate.take(config, lambda _: refusal, loaded=True), gate.waiting, named in refusal.error) == (
        None,
        config,
        True,
    )
    assert (gate.take(config, lambda _: None, loaded=True), gate.waiting) == (config, None)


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
    assert [kept.set_labels(name, labels) for name, labels in (("a", {}), ("b", {"team": "x"}))] == [
        {"a"},
        {"b"},
    ]
