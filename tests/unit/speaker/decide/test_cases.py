"""The decisions and the answers of a Decider after each event of short histories, compared with recorded/cases.txt."""

from functools import cache
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network

import pytest

from cluster.annotations import FROM_POOL, MAINTENANCE_LABEL, RESERVED, SPREAD
from cluster.config.model import (
    BgpAdvertisement,
    Config,
    Layer2Advertisement,
    NextHops,
    Peer,
    Pool,
    Preference,
    Selector,
)
from cluster.objects import EndpointConditions, NodeAddress, NodeCondition, ServicePort
from election.order import Order
from speaker.decide import diagnosis
from speaker.decide.changes import Decisions
from speaker.decide.decider import Decider
from speaker.decide.grace import ConfigGrace
from speaker.decide.lastaddresses import overwritten
from speaker.decide.relayreports import RelayReport, name_hash
from speaker.decide.spreading import planned_shares
from speaker.decide.unannounced import Unannounced
from speaker.decide.views import EXCLUDE_LABEL, SHUTTING_DOWN
from tests.edits import GONE, edited, plus
from tests.recorded import record, record_change
from tests.unit.speaker.builders import node, piece, service

NODES = ("n1", "n2", "n3")
LAN, SIX, WAN, WAN6, BOTH, EDGE, OUTSIDE = (
    "198.18.1.1",
    "2001:2:0:1::1",
    "198.18.2.1",
    "2001:2:0:2::1",
    "198.18.3.1",
    "198.18.4.1",
    "198.19.9.9",
)
HOPS = (ip_address("198.18.0.100"), ip_address("198.18.0.101"))
RACK_A, RACK_B = ((Selector((("rack", each),)),) for each in "ab")
PEER = Peer(
    64512,
    64500,
    ip_address("198.18.0.1"),
    name="router",
    next_hops=NextHops(ip_network("198.18.0.0/24"), HOPS),
)
PEER6 = Peer(64512, 64500, ip_address("2001:2::1"), name="six")
NOTHING = Decisions((), None, (), {})
RELAYS = RelayReport(frozenset({4, 6}))


def pool(name, networks, *advertisements):
    return Pool(name, networks=tuple(map(ip_network, networks.split())), advertisements=advertisements)


CONFIG = Config(
    pools=(
        pool("lan", "198.18.1.0/24 2001:2:0:1::/64", Layer2Advertisement()),
        pool("wan", "198.18.2.0/24 2001:2:0:2::/64", BgpAdvertisement()),
        pool("both", "198.18.3.0/24", Layer2Advertisement(), BgpAdvertisement()),
        pool(
            "edge",
            "198.18.4.0/24",
            Layer2Advertisement(RACK_A, interfaces=frozenset({"eth1"})),
            BgpAdvertisement(node_selectors=RACK_A),
        ),
    ),
    peers=(PEER, PEER6),
    source="resources",
)
SERVICES = {"lan": (LAN, SIX), "wan": (WAN, WAN6), "both": (BOTH,), "edge": (EDGE,)}


def call(method, *arguments, **keywords):
    return lambda made: getattr(made, method)(*arguments, **keywords)


def machine(name, *changes, **labels):
    own = [NodeAddress("InternalIP", f"{net}1{name[1]}") for net in ("198.18.0.", "2001:2::")]
    labels = {"rack": "a" if name == "n1" else "b"} | labels
    return call(
        "set_node", edited(node(name), {"metadata labels": labels, "status addresses": own}, *changes)
    )


def offer(name, *changes, ips=None):
    made = service(name, *SERVICES[name] if ips is None else ips)
    return call(
        "set_service", edited(made, {"metadata uid": name, "spec ports": [ServicePort(80)]}, *changes)
    )


def pods(name, *nodes, ending=()):
    found = piece(name, *nodes, *ending)
    changes = {f"endpoints {at} addresses": [f"198.19.64.{at}"] for at in range(len(found.endpoints))}
    changes |= {
        f"endpoints {len(nodes) + at} conditions": EndpointConditions(False, True, True)
        for at in range(len(ending))
    }
    return call("set_slice", edited(found, changes))


def configure(*changes):
    return call("set_config", edited(CONFIG, *changes))


def advertise(name, *advertisements, **more):
    def changed(old):
        return Pool(old.name, networks=old.networks, advertisements=advertisements, **more)

    return call("set_config", edited(CONFIG, {f"pools name={name}": changed}))


def together(*events):
    return lambda made: [event(made) for event in events]


def everyone(*changes):
    return together(*(offer(name, *changes) for name in SERVICES))


def all_pods(*nodes, ending=()):
    return together(*(pods(name, *nodes, ending=ending) for name in SERVICES))


def members(*names):
    return call("set_members", names, "ringChanged")


def reports(**others):
    return call(
        "set_relay_reports",
        {name: each for name, each in (dict.fromkeys(NODES, RELAYS) | others).items() if each is not GONE},
    )


def wait(_):
    """Each event takes a second."""


LOCAL = {"spec external_traffic_policy": "Local"}
SPREADING = {"metadata annotations": {SPREAD: "true"}}
SHARING = {"metadata annotations": {"metallb.io/allow-shared-ip": "a"}}
DUAL = {
    "spec ip_families": ["IPv4", "IPv6"],
    "spec cluster_ips": ["198.19.128.1", "2001:2:0:9::1"],
    "spec ip_family_policy": "PreferDualStack",
}
CORDON = {"spec unschedulable": True}
MAINTAINED = {MAINTENANCE_LABEL: "true"}
LABELLED = (Selector((("routed", "yes"),)),)
HEED = call("heed_cordon", True)
SPREAD_LOCAL = everyone(LOCAL, SPREADING)
HISTORIES = {
    "deaths": [members("n1", "n3"), members("n3"), members(), members(*NODES), call("set_members", None, "ringOff"), members("n1")],
    "one member": [call("set_member", "n1", None, "dead"), call("set_member", "n1", frozenset({ip_network("198.18.0.0/16")}), "back"), call("set_member", "n1", frozenset(), "link")],
    "deleted nodes": [call("remove_node", "n1"), call("remove_node", "n2"), machine("n1"), machine("n2", rack="a")],
    "labels": [machine("n1", rack="b"), machine("n2", rack="a"), machine("n2", rack="a", other="x"), machine("n1"), machine("n2")],
    "excluded": [machine("n1", **{EXCLUDE_LABEL: ""}), call("ignore_exclude_label", True), call("ignore_exclude_label", True), call("ignore_exclude_label", False)],
    "excluded later in the list": [machine("n2", **{EXCLUDE_LABEL: ""}), call("ignore_exclude_label", True)],
    "conditions": [
        machine("n1", {"status conditions": [NodeCondition(*each) for each in (("NetworkUnavailable", "False"), ("Ready", "True", SHUTTING_DOWN), ("Other", "False", SHUTTING_DOWN), ("Ready", "False"))]}),
        machine("n1", {"status conditions": [NodeCondition("NetworkUnavailable", "True")]}),
        machine("n1", {"status conditions": [NodeCondition("Other"), NodeCondition("Ready", "False", SHUTTING_DOWN)]}),
    ],
    "maintenance": [machine("n1", **MAINTAINED), machine("n2", **MAINTAINED), machine("n3", **MAINTAINED), call("set_dialect", Order.CURRENT, serving_alike=False, maintenance=False, cause="older")],
    "cordons": [together(call("remove_service", "default/edge"), machine("n2", CORDON)), HEED, HEED, machine("n1", CORDON), machine("n3", CORDON), machine("n1", CORDON, **MAINTAINED), call("heed_cordon", False)],
    "older ring": [together(everyone(LOCAL), all_pods("n2", ending=["n1"])), call("set_dialect", Order.CURRENT, serving_alike=True, cause="alike"), *(call("set_dialect", each, serving_alike=False, cause="order") for each in Order)],
    "older ring and a cordon": [machine("n2", **{EXCLUDE_LABEL: ""}), *(call("set_dialect", each, serving_alike=False, cause="order") for each in reversed(Order))],
    "yielding": [call("leave_to", frozenset({"n2"})), call("leave_to", frozenset({"n2"})), members("n1", "n3"), call("leave_to", frozenset())],
    "addresses of nodes": [
        everyone(SPREADING),
        machine("n2", {"status addresses": plus(*(NodeAddress("ExternalIP", each) for each in ("x", LAN, WAN, "198.18.1.7", "198.18.1.8")))}),
        machine("n3", {"status addresses": plus(NodeAddress("ExternalIP", "198.18.1.9"), NodeAddress("InternalIP", str(HOPS[0])))}),
        members("n1"),
        machine("n2"),
    ],
    "nodes outside the next hops' network": [machine("n1", {"status addresses * type": "ExternalIP"}), machine("n2", {"status addresses 0 address": "x"}), machine("n1")],
    "no free next hop": [together(machine("n3", {"status addresses": [NodeAddress("ExternalIP", str(each)) for each in HOPS]}))],
    "no endpoints": [all_pods(), all_pods(ending=["n2"]), together(*(call("remove_slice", piece(name)) for name in (*SERVICES, "other"))), all_pods("n1")],
    "a slice moves": [call("set_slice", piece("other", "n1"), piece("lan")), call("set_slice", piece("wan", "n2"), piece("wan")), call("set_slice", edited(piece("lan"), {"metadata labels": {}}))],
    "Local": [everyone(LOCAL), all_pods("n2"), all_pods("n1", "n2"), wait, wait, all_pods("n3", ending=["n1", "n2"]), everyone(), wait, wait],
    "kube-proxy lags": [everyone(LOCAL), all_pods("n2"), wait, all_pods("n1", ending=["n2"]), call("kube_proxy_answered", "default/lan", lags=True), wait, wait, call("kube_proxy_answered", "default/lan", lags=False)],
    "a death while kube-proxy lags": [everyone(LOCAL), all_pods("n2"), wait, all_pods("n1", "n2"), call("kube_proxy_answered", "default/lan", lags=True), call("set_member", "n3", None, "dead"), wait],
    "deletion while new endpoints wait": [everyone(LOCAL), all_pods("n2"), together(all_pods("n1", "n2"), everyone(LOCAL, SPREADING)), together(*(call("remove_service", f"default/{name}") for name in (*SERVICES, "other"))), everyone(LOCAL)],
    "spreading": [everyone(SPREADING), everyone(LOCAL, SPREADING), wait, wait, all_pods("n1", "n1", "n2"), wait, wait, machine("n1", **MAINTAINED), everyone(LOCAL, SPREADING, {"spec ports": [ServicePort(1, "SCTP")], "spec session_affinity": "ClientIP"})],
    "spreading by a pool": [advertise("lan", Layer2Advertisement(), spread=True, priority=3), offer("lan", {"metadata annotations": {SPREAD: "maybe"}}), offer("lan", {"metadata annotations": {SPREAD: "false"}})],
    "relays": [SPREAD_LOCAL, wait, wait, reports(n1=RelayReport()), reports(n2=RelayReport(), n3=RelayReport()), reports(n2=RelayReport(), n3=None), reports(n2=RelayReport(), n3=GONE), reports(**dict.fromkeys(("n2", "n3"), RelayReport(frozenset({4}), frozenset({name_hash("n1")})))), members()],
    "spreading beside others": [
        together(SPREAD_LOCAL, offer("a", LOCAL, ips=[WAN, LAN]), pods("a", "n1")), wait, wait, offer("a", LOCAL, {"past_limits": ("ports",)}, ips=[WAN, LAN]),
        together(offer("a", LOCAL, SPREADING, ips=[WAN, LAN]), all_pods("n2")), wait, wait,
    ],
    "shared addresses": [together(*(offer(name, ips=[LAN]) for name in "abcd")), together(*(pods(name, "n1") for name in "abc")), pods("d", ending=["n1"]), call("remove_service", "default/lan"), offer("a", ips=[WAN]), offer("a", LOCAL, ips=[BOTH])],
    "other Services": [everyone({"spec type": "ClusterIP", "past_limits": ("ports",)}), everyone({"spec load_balancer_class": "other"}), offer("lan", {"spec load_balancer_class": "other"}, ips=[OUTSIDE]), everyone(), everyone({"status load_balancer ingress": []})],
    "other addresses": [offer("lan", {"spec ip_families": ["IPv4", "IPv6"], "spec ip_family_policy": "PreferDualStack"}, ips=["198.18.1.2"]), offer("edge", ips=["", "198.18.4.2"]), offer("wan", ips=[WAN, "x", "2001:2:0:9::1"]), offer("both", ips=[EDGE, SIX]), members("n2")],
    "overwritten status": [offer("lan", ips=[OUTSIDE]), offer("a", ips=[LAN]), offer("edge", {"metadata uid": "new"}, ips=[OUTSIDE]), together(call("remove_service", "default/wan"), offer("wan", ips=[OUTSIDE]))],
    "overwritten shared status": [together(offer("lan", SHARING, ips=[OUTSIDE]), offer("a", SHARING, ips=[LAN])), offer("b", {"metadata annotations": {RESERVED: SIX}}, ips=[OUTSIDE]), offer("c", {"metadata annotations": {RESERVED: WAN}}, ips=[OUTSIDE]), call("remove_service", "default/lan"), configure({"pools 0": GONE})],
    "recalled": [together(*(offer(name, ips=[OUTSIDE]) for name in "ab")), call("recall", {"b": (ip_address("198.18.1.5"),)})],
    "limits": [advertise("lan", Layer2Advertisement(service_selectors=LABELLED), BgpAdvertisement()), offer("lan", {"metadata labels": {"routed": "yes"}}), offer("lan", {"metadata labels": {"routed": "yes"}, "past_limits": ("labels",)})],
    "advertisements": [advertise("both"), advertise("both", BgpAdvertisement(service_selectors=LABELLED), Layer2Advertisement(RACK_B)), advertise("both", BgpAdvertisement(node_selectors=RACK_B)), machine("n1", rack="b"), advertise("both", Layer2Advertisement(preferences=(Preference(9, RACK_A[0]),))), machine("n2", rack="a"), machine("n1"), machine("n2")],
    "other interfaces": [advertise("edge", Layer2Advertisement(RACK_A, interfaces=frozenset({"eth1"})), Layer2Advertisement(RACK_B, interfaces=frozenset({"eth2"}))), machine("n1", rack="b"), machine("n2", rack="a")],
    "contradicting advertisements": [advertise("wan", BgpAdvertisement(localpref=1), BgpAdvertisement(localpref=2, node_selectors=RACK_A)), machine("n1", rack="b"), machine("n2", rack="a"), advertise("wan", BgpAdvertisement(localpref=1), BgpAdvertisement(localpref=2))],
    "one Service on two pools": [offer("lan", ips=[LAN, EDGE]), offer("wan", ips=[WAN6, EDGE]), call("leave_to", frozenset({"n2"}))],
    "two Services on one route": [
        together(offer("wan", LOCAL), pods("wan", "n2"), offer("a", LOCAL, ips=[WAN]), pods("a", "n1", "n3")), wait, wait, call("leave_to", frozenset({"n3"})),
        together(HEED, machine("n1", CORDON)), pods("wan"), members("n2"), members(*NODES),
    ],
    "peers": [configure({"peers 0 node_selectors": RACK_B}), machine("n1", rack="b"), configure({"peers 1": GONE, "peers 0 node_selectors": RACK_A}), members("n2"), configure({"peers": ()})],
    "pools": [configure({"pools 0 name": "renamed"}), configure({"pools 3": GONE}), configure({"pools": ()})],
    "ConfigMap with an unknown protocol": [call("set_config", Config(pools=(Pool("lan", networks=(ip_network("198.18.0.0/21"),)),)))],
    "terminating Pods": [SPREAD_LOCAL, all_pods("n2", ending=["n1"]), wait, wait, together(everyone(LOCAL), *(call("set_slice", piece(name, "n2", "n3", ready=False)) for name in SERVICES)), all_pods("n1", ending=["n2"])],
    "the ring goes off": [members("n3"), together(members("n2"), call("set_members", None, "ringOff")), call("set_member", "n1", frozenset(), "joined")],
    "other labels": [
        together(advertise("lan", Layer2Advertisement(preferences=(Preference(9, Selector((("fast", "yes"),))),)), Layer2Advertisement((Selector((("zone", "a"),)),))), machine("n1", zone="a")),
        together(machine("n1", fast="yes"), machine("n3", fast="yes")), together(machine("n1"), machine("n3")), machine("n3", fast="yes"),
    ],
    "one family": [offer("lan", DUAL, ips=[LAN]), offer("lan", DUAL), offer("lan", DUAL, {"spec load_balancer_class": "other"}, ips=[LAN]), offer("lan", {"spec type": "ClusterIP", "spec load_balancer_class": "other"}), offer("lan", ips=["x"])],
    "Pods outside the advertisement": [together(offer("edge", LOCAL, ips=[LAN, EDGE, "198.18.4.2"]), pods("edge", "n2", ending=["n3"])), wait, wait, together(pods("edge", "n1", "n2"), members("n2", "n3")), wait, wait],
    "an older ring without a node": [machine("n2", **{EXCLUDE_LABEL: ""}), together(members("n1", "n3"), machine("n3", **MAINTAINED)), call("set_dialect", Order.V09, serving_alike=True, cause="order")],
    "two kept addresses": [together(offer("a", SHARING, ips=[LAN]), offer("lan", SHARING)), together(offer("a", SHARING, ips=[OUTSIDE]), offer("lan", SHARING, ips=[OUTSIDE])), offer("b", ips=[LAN, SIX]), offer("c", {"metadata annotations": {RESERVED: OUTSIDE}}, ips=["198.19.9.8"])],
    "next hops of both families": [
        together(configure({"peers 1 next_hops": NextHops(ip_network("2001:2::/64"), (ip_address("2001:2::100"),))}), SPREAD_LOCAL), wait, wait,
        reports(**dict.fromkeys(("n2", "n3"), RelayReport(frozenset({4})))), reports(n1=RelayReport(frozenset({4}))), configure({"peers * next_hops": None}),
    ],
    "spreading without routes": [together(offer("lan", LOCAL, SPREADING), offer("wan", SPREADING), offer("both", LOCAL)), reports(n2=RelayReport(), n3=RelayReport())],
    "ConfigMap": [call("set_config", Config(pools=(Pool("lan", "bgp", (ip_network("198.18.0.0/22"),)), Pool("edge", "layer2", (ip_network("198.18.4.0/24"),))))), members("n3")],
    "announced before": [offer("a", ips=["198.18.1.9"]), members("n1"), pods("a", "n1"), call("announced", ip_address("198.18.1.9")), pods("a"), pods("a", "n1"), call("remove_service", "default/a"), call("announced", ip_address("198.18.1.9")), offer("a", ips=["198.18.1.9"])],
}  # a table  # fmt: skip


def text(value):
    """Short, and independent of the order of sets and dictionaries."""
    if isinstance(value, bool | None):
        return {None: "-", True: "y", False: "n"}[value]
    if isinstance(value, str | int | float | IPv4Address | IPv6Address):
        return str(value).removeprefix("default/")
    if isinstance(value, list | tuple):
        return f"({' '.join(map(text, value))})"
    if isinstance(value, Decisions):
        return text(
            [
                value.table,
                value.tables,
                set(value.offered),
                value.withdrawn,
                set(value.owner_changes),
                value.peers_changed,
            ]
        )
    if fields := getattr(type(value), "__match_args__", ()):
        return text([getattr(value, name) for name in fields])
    if hasattr(value, "items"):
        return text({f"{text(key)}:{text(each)}" for key, each in value.items()})
    return f"{{{' '.join(sorted(map(text, value)))}}}"


def of_address(made, address):
    everywhere = made.everywhere(address)
    advertised = made.advertised(address, made.node)
    yield (
        "users",
        made.users(address),
        made.owner(address),
        made.since.get(address),
        made.is_anyones(address),
        made.interfaces(address),
        made.ending_nodes(address),
        len(made.cluster_views(address)),
    )
    yield (
        "routes",
        everywhere,
        made.backups(address, NODES),
        made.announcing(address, {}),
        made.has_route(address),
        [getattr(each, "localpref", None) for each in advertised.advertisements] if advertised else None,
    )
    yield (
        "offers",
        {(each.service, each.protocol, made.tells_of(each)) for each in made.offers(address)},
        made.is_local(address),
        set(map(made.why_local(address), NODES)),
    )
    yield "relay", made.group_rule(address), made.spread(address)


def answers(made, scan, now):
    in_use = sorted(made.in_use(), key=str)
    rows = [(address, *each) for address in in_use for each in of_address(made, address)]
    rows += [
        (
            made.diagnose(key),
            diagnosis.is_unserved(made, key),
            made.kept(key),
            made.asks_for_spreading(key),
            len(made.endpoints(key)),
        )
        for key in sorted({*made.services, "default/lan"})
    ]
    rows += [
        ("table", made.table, set(made.owned()), set(made.ownerless()), made.unowned, made.unadvertised()),
        (
            "elected",
            made.addresses(),
            made.elected,
            made.elected_of(6),
            made.has_address_in([ip_network("2001:2:0:1::/64"), ip_network("198.19.0.0/16")]),
        ),
        (
            "nodes",
            made.eligible_nodes(),
            made.absent_nodes(),
            made.maintenance_nodes(),
            made.cordoned_nodes(),
            len(made.node_addresses()),
            len(made.node_views()),
        ),
        (
            "this node",
            made.gives_way(),
            made.is_excluded(),
            made.others_may_own(),
            [made.speaks_for_all(each) for each in "abc"],
        ),
        (
            "maintenance",
            diagnosis.in_maintenance(made, made.table),
            diagnosis.in_maintenance(made, [ip_address(OUTSIDE)]),
        ),
        (
            "next hops",
            [made.next_hop(name, PEER) for name in NODES],
            made.held_next_hops(),
            [set(each.nodes.values()) for each in made.hop_segments()],
            made.why_no_next_hops(),
        ),
        (
            "shares",
            [
                (address, {name: round(each, 2) for name, each in shares.items()})
                for address, shares in planned_shares(made, made.spread_addresses())
            ],
        ),
        (
            "warm-up",
            set(made.warmup.pending_checks()),
            made.warmup.has_unchecked,
            set(made.warmup.newly_spread),
        ),
        (
            "unannounced",
            set(scan.tick(made, made.ownerless(), now)),
            set(scan.problems(now + 50)),
            set(made.pools_over_nodes().values()),
        ),
        (
            "overwritten",
            overwritten(made.services.values(), made.pool_of),
            made.unpooled(edited(CONFIG, {"pools 0": GONE}), [*HOPS, *in_use]),
        ),
    ]
    return [text(each)[1:-1] for each in rows]


def started(name):
    made = Decider(
        node=name, order=Order.CURRENT, settle_s=2.0, default_local_pref=100 if name == "n2" else 0
    )
    together(
        *map(machine, NODES),
        call("set_config", CONFIG),
        members(*NODES),
        reports(),
        everyone(),
        all_pods(*NODES),
    )(made)
    return made


def decisions(made, now):
    made.tick(now)
    while made.pending:
        yield made.take(now)


@pytest.mark.parametrize("name", NODES)
def test_each_speaker_at_its_start(name):
    made = started(name)
    for batch in decisions(made, 0.0):
        record(
            *map(text, (batch, batch.by("bgp"), batch.by("layer2"), batch.of(6), set(batch.of(6).touched)))
        )
    record(*answers(made, Unannounced(), 0.0))


@cache
def at_the_start(name):
    made = started(name)
    assert list(decisions(made, 0.0))
    return answers(made, Unannounced(), 0.0)


@pytest.mark.parametrize("history", HISTORIES)
def test_what_each_event_changes(history):
    for name in NODES[:2]:
        made = started(name)
        scan = Unannounced()
        assert list(decisions(made, 0.0))
        before = at_the_start(name)
        for now, event in enumerate(HISTORIES[history], 1):
            event(made)
            # Whether a batch without any effect occurs can depend on the order of a set.
            batches = [text(each) for each in decisions(made, float(now)) if text(each) != text(NOTHING)]
            after = answers(made, scan, now)
            record_change(f"{name} after event {now}:", before, [*after, *batches])
            before = after


WITHOUT_POOLS = edited(CONFIG, {"pools": lambda old: old[1:2]})
WITHOUT_ADVERTISEMENTS = edited(
    CONFIG,
    {
        "pools name=lan,both": lambda old: Pool(
            old.name, networks=old.networks, advertisements=old.advertisements[1:]
        )
    },
)


@pytest.mark.parametrize(
    "written",
    [WITHOUT_POOLS, WITHOUT_ADVERTISEMENTS, edited(WITHOUT_POOLS, {"source": "configmap"})],
    ids=["pools", "advertisements", "ConfigMap"],
)
@pytest.mark.parametrize("running", [True, False], ids=["running", "starting"])
def test_grace_periods_begin_and_end(written, running):
    made = Decider(node="n1", order=Order.CURRENT)
    assigned = {"metadata annotations": {FROM_POOL: "wan", RESERVED: f"{LAN},{SIX}"}}
    together(
        everyone(assigned),
        offer("other", assigned, {"spec load_balancer_class": "other"}, ips=["198.18.1.9"]),
    )(made)
    if running:
        made.set_config(edited(CONFIG, {"pools name=lan,wan ping": True}))
    grace = ConfigGrace(made)
    record(text(grace.handle_timer(0, listed=False)))
    configs = [grace.set_config(written, 0, listed=False)]
    configs += [grace.handle_timer(now, listed=now > 1) for now in (1, 2, 3, 9, 10, 31, 32)]
    for config in configs:
        pools = config and {
            each: config.pool_of(ip_address(each)) for each in (LAN, SIX, WAN, BOTH, "198.18.1.9")
        }
        record(
            text(
                config
                and [
                    {
                        address: each and (each.name, len(each.advertisements))
                        for address, each in pools.items()
                    },
                    set(map(str, config.pinged)),
                ]
            )
        )
