"""All findings and states of clusters that differ in one respect, compared with recorded/cases.txt."""

from functools import cache

import pytest

from announcer.relay.messages import Reason, ResetLimit
from cluster.services.inventory import Entry, Use
from cluster.services.uses import Via
from controller.status import ApiServers, PoolStatus
from reporter.status import ObstacleStatus, Oversized, ReportStatus
from speaker.ring.unreachable import ANOTHER_SECRET
from speaker.status import (
    AddressStatus,
    BlockedStatus,
    ClaimStatus,
    ClientListStatus,
    OutsiderStatus,
    RelayNeighbourStatus,
    RelayPartStatus,
    ResponderStatus,
    SegmentStatus,
    ServiceDiagnosis,
    SpreadStatus,
    UnprotectedStatus,
    WaitStatus,
)
from tests.clusters import Cluster, snapshot
from tests.edits import GONE, edited, plus
from tests.recorded import record, record_change
from tests.unit.vipring.health.snapshots import ago, described
from vipring.health.checks.addresses import address_rows
from vipring.health.checks.apiaddress import api_address_row
from vipring.health.checks.controllers import controller_conditions
from vipring.health.checks.reporters import reporter_conditions
from vipring.health.checks.resets import resets_code
from vipring.health.checks.speakers import conditions, down_nodes, without_pod_avoidance
from vipring.health.checks.strictarp import needs_kube_proxy
from vipring.health.findings import findings
from vipring.health.inspection import (
    Balancer,
    Flapping,
    IngressController,
    Inspection,
    KubeProxy,
    PooledVip,
    Webhook,
)
from vipring.health.snapshot import (
    INVENTORY,
    RESOURCES,
    Comparison,
    Difference,
    EndpointFacts,
    NodeFacts,
    PortFacts,
    ResourceFacts,
    ServiceFacts,
)

KEYS = [f"team-{each}/web-{each}" for each in range(4)]
ADDRESSES = ("198.19.128.0", "198.19.1.1", "198.19.1.2", "198.19.1.3")
"""The first goes by BGP."""
DOCTOR = {"inspection": Inspection(kube_proxy=KubeProxy(source="ConfigMap kube-proxy"))}
BY_URL = {"by_url": True, "speakers": lambda all_: all_[:1], "speakers * pod": None} | dict.fromkeys(
    ("controllers", "nodes", "services", "daemon_sets"), ()
)
CLUSTERS = {
    "status": lambda: snapshot(routed=4),
    "doctor": lambda: edited(snapshot(routed=4, reporters=("n1", "n2")), DOCTOR),
    "n3 dead": lambda: edited(snapshot(routed=4, dead=["n3"]), DOCTOR),
    "n3 reported": lambda: snapshot(routed=4, dead=["n3"], reporters=("n1", "n2")),
    "two nodes": lambda: edited(snapshot(2, routed=4), DOCTOR),
    "one node": lambda: edited(snapshot(1, routed=4, reporters=("n1",)), DOCTOR),
    "url": lambda: edited(snapshot(routed=4, dead=["n3"]), BY_URL),
    "no table": lambda: edited(snapshot(routed=4), DOCTOR, {"table": None}),
}  # a table  # fmt: skip


def under(prefix, changes):
    return {f"{prefix} {path}": new for path, new in changes.items()}


def say(nodes="*", **fields):
    """Change the statuses of these speakers, and the table, which is that of n1. `__` separates the steps of a path."""
    changes = {name.replace("__", " ").replace("each", "*"): new for name, new in fields.items()}
    table = under("table", changes) if nodes == "*" or "n1" in nodes else {}
    return under(f"speakers {'*' if nodes == '*' else f'node={nodes}'} status", changes) | table


def pod(of="speakers node=n2", **fields):
    return under(f"{of} pod", fields)


def unanswered(of="speakers node=n2", silence="timeout", **fields):
    return {f"{of} status": None, f"{of} silence": silence} | pod(of, **fields)


def unready(nodes, code, age_s=7200):
    return say(nodes, ready=False, not_ready=f"because of {code}", not_ready_code=code, since=ago(age_s))


def leader(**fields):
    return under("controllers 0 status", {name.replace("__", " "): new for name, new in fields.items()})


def standby(**fields):
    """Add a second controller, on n2."""
    changes = {"pod name": "controller-n2", "pod node": "n2", "status at_work": False}
    more = {name.replace("__", " "): new for name, new in fields.items()}
    return {"controllers": lambda old: (*old, *(edited(each, changes, more) for each in old))}


def missed(node, state, age_s=60):
    member = edited(Cluster(dead=[node]).status("n1").ring.members[1], {"state": state, "since": ago(age_s)})
    return say(
        ring__members=lambda old: (*(each for each in old if each.name != node), member),
        ring__missing=(node,),
    )


def unserved(*problems, age_s=3600, **fields):
    found = [ServiceDiagnosis(f"a/{at}", each, "LoadBalancer", **fields) for at, each in enumerate(problems)]
    listed = (
        ServiceFacts(key=each.service, created=ago(age_s), selector={"a": "b"} if at else {})
        for at, each in enumerate(found)
    )
    return {"table unserved": tuple(found), "services": plus(*listed)}


def claimed(state, age_s=60, announcing=False, **more):
    return say(
        vips__each__claim=ClaimStatus(state, "why", since=ago(age_s), **more),
        vips__each__announcing=announcing,
    )


def twice(**changes):
    """n2 also has the entries of n1's addresses."""
    return lambda old: edited(
        old, {"node=n2 status vips": plus(*edited(old[0].status.vips, under("*", changes)))}
    )


def seen(**fields):
    return under("inspection", fields)


def uses(*found):
    return {
        "comparison": Comparison(
            controller="controller-n1", uses=tuple(Use(pool="default", **each) for each in found)
        )
    }


def dead_endpoints(others=1, suspect=(("n3", "a/pod"),)):
    return {
        "endpoints": tuple(
            EndpointFacts(service=key, suspect=suspect, others=others) for key in (*KEYS, "a/other")
        ),
        "endpoints_listed": ago(),
    }


def neighbours(*rows):
    return tuple(RelayNeighbourStatus(*each) for each in rows)


def obstacles(*rows, of="*"):
    return {
        f"reporters {of} status obstacles": tuple(
            ObstacleStatus(code, f"because of {code}", tuple(nodes)) for code, *nodes in rows
        )
    }


def shared(first, second, **second_fields):
    return {
        "services 1 sharing": first,
        "services 2 sharing": second,
        "services 2 addresses": ADDRESSES[1:2],
    } | under("services 2", second_fields)


def updating(**fields):
    return under("daemon_sets *", {"updated": 1} | fields)


def outsiders(**targets):
    changes = {}
    for node, rows in targets.items():
        changes |= say(
            node,
            ring__outsiders=tuple(OutsiderStatus(target, "", problem) for target, problem in rows.items()),
        )
    return changes


def lists(budget, size):
    return {
        "relay__client_list_budget": budget,
        "relay__client_lists": (
            ClientListStatus(("a",), 4, size, size, True),
            ClientListStatus(("b",), 4, 0, 1),
        ),
    }


OFF, ON = RelayPartStatus(False, "it cannot", "other"), RelayPartStatus(True)
AVOIDING = say(relay__parts={"secondChoice": ON})
NO_SESSIONS = say(peers__each__state="idle", peers__each__error="refused")
NO_POD = {"speakers node=n3": GONE, "daemon_sets * scheduled": 2}
NO_SPEAKERS = {"speakers": (), "table": None}
STANDING_BY = leader(at_work=False)
OTHER_PORT = (PortFacts(81),)
V6 = {
    "table addresses": plus(
        AddressStatus("2001:2::1", ("a/v6",), "v6", routed=True, nodes=("n1", "n2"), node_count=2)
    )
}
TAINTS = {
    "nodes": plus(
        *(
            NodeFacts(name=name, taint=taint)
            for name, taint in (
                ("n4", "a:NoSchedule"),
                ("n5", "a:NoSchedule"),
                ("n6", "node.kubernetes.io/x:NoExecute"),
            )
        ),
        NodeFacts(name="n7", unselected=True),
    )
}
WATCHED = neighbours(
    ("n4", "", "alive", "", True),
    ("n5", "", "probing", "", True),
    ("n6", "", "alive"),
    ("n7", "", "silent", "", False),
)
IPVS = seen(kube_proxy=KubeProxy(source="Pod kube-proxy", ipvs=True))
BALANCERS = tuple(
    Balancer(product=product, kind="DaemonSet", namespace=space, name="x")
    for product, space in (("MetalLB", "metallb-system"), ("MetalLB", "lb"), ("Cilium", ""))
)
WEBHOOKS = (
    Webhook(name="a", namespace="lb"),
    Webhook(name="b", namespace="gone"),
    Webhook(name="c", namespace="gone", conversion=True),
)
API_LOST = {"api__connected": False, "api__error": "no route"}
HANDING_OVER = {"speakers node=n1 status vips * claim": ClaimStatus("handingOver", "", "n2", ago(10))}
FAR = ResponderStatus(
    7, ("eth0",), "valid", ("198.19.200.0/24",), segments=(SegmentStatus("eth0", ("198.19.200.1/24",)),)
)
NEAR = (
    SegmentStatus("mgmt0"),
    SegmentStatus("eth0", ("x", "198.18.0.2/16", "198.19.0.2/17"), ("198.19.0.3",)),
)
ELSEWHERE = say(responder__segments=NEAR) | say("n1", responder=FAR)
LARGE = {"nodes": lambda old: (*TAINTS["nodes"](old), *(NodeFacts(name=f"m{each}") for each in range(60)))}
STUCK = {"terminating": True, "deleted": ago(30)}

CASES = {
    # Addresses
    "no owner": {"table addresses * owner": None} | say(vips=()),
    "owner without the entry": say(vips=()),
    "owner without the entry, after a move": say(vips=(), last_move=ago(3)),
    "owner without the entry, during a move": say(vips=()) | {"table last_move": ago(2)},
    "owner without the entry, and a late table": say(vips=(), last_move=ago(4)) | {"table_answered": ago(1), "speakers node=n2 answered": ago(2)},
    "older speakers": say(vips=(), view="", relay=None),
    "older owners": say(view="", vips__each__claim=None),
    "silent owners without a claim": say(vips__each__claim=None, vips__each__announcing=False),
    "silent owners with an old answer": claimed("asking", 2) | {"speakers * answered": ago(5)},
    **{f"claims {state} for {age_s} s": claimed(state, age_s) for state, age_s in (("asking", 2), ("asking", 3), ("held", 60), ("announcing", 60))},
    "other machines": claimed("announcing", announcing=True, mac="02:00:00:00:00:01") | say("n1", vips__each__claim__mac="02:00:00:00:00:02"),
    "two owners": {"speakers": twice(owner="n2")},
    "two owners, one of them new": {"speakers": twice(claim=ClaimStatus("announcing", "", since=ago(1)))},
    "a second view": {"speakers": twice(announcing=False, claim=None)} | say("n1", vips__each__claim__mac="02:00:00:00:00:02"),
    "a second elected owner": {"speakers": twice(announcing=False, owner="n2")} | say("n1", vips=()),
    "table names a former owner": {"table addresses * owner": "n2"},
    "both protocols": {"table addresses * routed": True, "table addresses * elected": True},
    "no protocol": {"table addresses * routed": False, "table addresses * elected": False},
    "no routing node": {"table addresses 0 nodes": (), "table addresses 0 node_set": None},
    "routed only by n3": {"table addresses 0 nodes": ("n3",), "table addresses 0 node_set": None} | V6,
    "routed only by n2 and n3, without sessions": {"table node_sets": (("n2", "n3"),)} | NO_SESSIONS,
    "no IPv6 routes": V6 | say(routed_versions=(4,)),
    "IPv6 routes on one node": V6 | say(routed_versions=()) | say("n2", routed_versions=(6,)),
    "leaving": unready("n1,n2", "leaving") | claimed("asking"),
    "leaving for ever": unready("n1", "leaving") | claimed("asking") | pod("speakers node=n1", **STUCK),
    "handover": HANDING_OVER,
    "young handover": HANDING_OVER | say("n1", vips__each__claim__since=ago(9)),
    "handover to nobody": HANDING_OVER | say("n1", vips__each__claim__holder=""),
    "handover that has stopped announcing": HANDING_OVER | say("n1", vips__each__announcing=False),
    "announcing with a holder": HANDING_OVER | say("n1", vips__each__claim__state="announcing"),
    "handover to a silent node": HANDING_OVER | unanswered(),
    "handover to a node without the API": HANDING_OVER | say("n2", **API_LOST),
    **{f"handover to a node that elects {node}": {"speakers": twice(announcing=False, owner=node)} | HANDING_OVER for node in ("n1", "n2")},
    "handover with two owners": {"speakers": twice(owner="n2")} | HANDING_OVER,
    "missing interfaces": claimed("asking") | say(responder__missing_interfaces={ADDRESSES[1]: ("eth1",), ADDRESSES[2]: ("eth2",), ADDRESSES[3]: ("eth1",)}),
    **{f"blocked as {reason}, {certain}": say("n1,n2", responder__blocked=(BlockedStatus("eth0", reason, certain, ADDRESSES[1:3]), BlockedStatus("eth1", "novel", certain, ADDRESSES[3:]))) for reason, certain in (("down", True), ("lost", False), ("rpFilter", False))},
    "one of two sessions": say(peers=lambda old: (*old, edited(old[0], {"peer": "b:179", "state": "idle"})), routed_versions=()) | say("n3", routed_versions=None, peers__each__state="idle"),
    "two owners, one with an old answer": {"speakers": twice(claim=ClaimStatus("announcing", "", since=ago(3))), "speakers node=n1 answered": ago(2)},
    "two owners and a third view": {"speakers": lambda old: edited(twice(owner="n2", claim=None)(old), {"node=n3 status vips": plus(*edited(old[0].status.vips, {"* announcing": False, "* claim state": "handingOver"}))})},
    "no ring, and a silent owner": say(ring__enabled=False) | unanswered("speakers node=n1"),
    "API address": leader(api_servers=ApiServers(service=KEYS[2], servers=())) | seen(certified=()),
    "API address by BGP": leader(api_servers=ApiServers(service=KEYS[0], servers=())),
    "API address without an owner": leader(api_servers=ApiServers(service=KEYS[2], servers=())) | claimed("asking"),
    "no API address yet": leader(api_servers=ApiServers(service="a/b", servers=())) | seen(certified=()),
    **{f"owner elsewhere, {name}": ELSEWHERE | changes for name, changes in {
        "announcing": {},
        "for 3 s": say(vips__each__claim__since=ago(3)),
        "for 2 s": say(vips__each__claim__since=ago(2)),
        "silent": say("n1", vips__each__announcing=False),
        "but not elected": say("n1", vips__each__owner="n2"),
        "of a next hop": say("n1", vips=lambda old: (*edited(old, {"* services": ()}), *edited(old, {"* address": "198.19.200.9"}), *old)),
        "without a ring": say("n1", ring__enabled=False),
        "without interfaces": say("n1", responder__segments=()),
        "as the only candidate": say(vips__each__ranking=("n1",)),
        "with another owner": say("n2", responder=FAR),
        "with an address there": {"table addresses 0 address": "198.19.200.7", "table addresses 0 elected": True},
        "with a route there": {"table addresses 0 address": "198.19.200.7"},
    }.items()},
    "two reasons to be silent": claimed("asking") | say("n1", vips__each__claim__state="conflicted") | {"table addresses 0 nodes": (), "table addresses 0 node_set": None},
    "routes from two sets of nodes": {"table addresses 1": AddressStatus("198.19.128.1", KEYS[1:2], routed=True, nodes=("n3",)), "table addresses 2": AddressStatus("198.19.128.2", KEYS[2:3], routed=True, nodes=("n1",))}
    | say("n3", peers__each__state="idle") | say("n1", unprotected=(UnprotectedStatus("noNeighbour", 4),), peers__each__peer="b:179", peers__each__state="idle"),
    "two handovers": HANDING_OVER | {"speakers node=n3 status vips * claim": ClaimStatus("handingOver", "", "n1", ago(10))} | say("n2", vips__each__claim=ClaimStatus("handingOver", "", "n3", ago(10))),
    "owners elsewhere in two pools": ELSEWHERE | say("n2", responder=FAR) | {"table addresses 1 pool": "", "table addresses 2 pool": "b"},
    "two silent owners, one of them stalled": claimed("announcing") | say("n1", responder__lease="expired", responder__missing_interfaces={"198.19.9.9": ("eth1",)}),
    "unknown pools after other resources": unserved("noMatchingAdvertisement", pools=("p",)) | {"resources": (ResourceFacts(kind="BGPPeer"), ResourceFacts(kind="L2Advertisement", name="a", is_read=False, unknown_pools=("x",)), ResourceFacts(kind="L2Advertisement", name="b", unknown_pools=("y",)))},
    "stale controller with a pending Service": {"comparison": Comparison(controller="controller-n1", differences=(Difference(service="a/a", known=Entry("1", ())), Difference(service="a/b", listed=Entry("1", ()))))},
    "two errors of the controller's watches": leader(api_errors={"services": "a", "leases": "b"}),
    **{f"started without the API among {each}": say(**API_LOST, ring__alive=each) | unready("*", "firstList") for each in (1, 2)},
    "update beside a start": updating() | unanswered(ready=False, created=ago(5), changed=ago(200)),
    "update with a tainted node": NO_POD | updating() | {"nodes": plus(NodeFacts(name="n4", taint="a:NoSchedule"))},
    "update of a Pod with another name": updating() | pod(ready=False, name="other-n2"),
    "kubelet lost, and missed in the ring": unanswered() | {"nodes name=n2 ready": "Unknown"} | {"speakers * status ring missing": ("n2",)},
    "one obstacle for two nodes": obstacles(("podsUnreachable", "n1", "n3"), of="1"),
    "unready reporter beside a blocked one": {"reporters 0 status ready": False} | obstacles(("policy",), of="1"),
    "spread with shares despite the relay's state": say("n1", spread=(SpreadStatus(ADDRESSES[:1], True, {"eth0": {"n1": 1.0}}),), relay__state="off") | say("n2,n3", relay=None),
    # Services and pools
    "unserved": unserved("noIPAllocated", "noReadyEndpoint", "noReadyEndpoint", "noCandidate", None, "noPeers"),
    "unserved with endpoints": unserved("noReadyEndpoint", None, "noMatchingAdvertisement", endpoints=1, addresses=(ADDRESSES[1], "198.19.9.9")),
    "unserved with a ready endpoint": unserved(None, "noPeers", endpoints=1, ready_endpoints=1),
    "unserved without a problem": unserved(None),
    **{f"unserved for {each} s": unserved("noIPAllocated", "noReadyEndpoint", "noPeers", age_s=each) for each in (10, 30)},
    "unserved without a leader": unserved("noIPAllocated", age_s=10) | {"controllers": ()},
    "unserved in the table": {"table unserved": (ServiceDiagnosis(KEYS[1], "noCandidate"), ServiceDiagnosis(KEYS[2], None, ready_endpoints=1))},
    "unserved while writes wait": unserved("noPeers", "noIPAllocated") | leader(waiting_writes=2),
    "unserved in its grace period": unserved("noIPAllocated", "noPeers") | leader(waiting={"a/0": "x", "a/1": "x"}),
    **{f"advertisement of unknown pools, for {pools}": unserved("noMatchingAdvertisement", "noPeers", pools=pools) | {"resources": (ResourceFacts(kind="L2Advertisement", name="a", is_read=False, unknown_pools=("x",)), ResourceFacts(kind="BGPPeer"), ResourceFacts(kind="BGPAdvertisement", name="b", unknown_pools=("y",)))} for pools in ((), ("p",))},
    "pending": unserved("noIPAllocated") | leader(pending={"a/0": "unknown pool", "a/1": "no available IPs", "a/2": "odd"}, lacking={"a/3": "x", "a/4": "y"}, pools=(PoolStatus("a", 10, 10, 10),)),
    "pending without pools": leader(pending={"a/1": "no available IPs"}, pools=()),
    "full pools": leader(pending={"a/2": "odd"}, pools=(PoolStatus("a", 9, 9, 9), PoolStatus("b", 10, 9, 9), PoolStatus("c", 10, 10, 1), PoolStatus("d", 100, 99, 1))),
    "remarks": leader(config__ignored=("a", "b"), config__host_bits=("c", "d")) | say(config__unused="e", past_limits={"a/b": ("ports", "labels")}) | {"services 0 ignored": ("f", "g"), "services 1 near_misses": ("h", "i"), "nodes 0 near_misses": ("j", "k"), "resources": tuple(ResourceFacts(kind="BGPPeer", name=each, near_misses=("l", "m")) for each in "ab")},
    "other namespaces": unserved("noPeers", "noPools") | leader(pending={"a/0": "odd", KEYS[0]: "unknown pool", KEYS[1]: "unknown pool"}) | {"services 0 pool": "a", "services 1 pool": "b", "config_namespace": "home", "resources": tuple(ResourceFacts(kind=kind, namespace=name, name=name, is_read=False) for kind, name in (("IPAddressPool", "a"), ("BGPPeer", "b"), ("Community", "c")))},
    **{f"classes beside {own!r}": {"controllers * pod lb_class": own, "services": plus(*(ServiceFacts(key=f"a/{at}", created=ago(10), lb_class=each, has_hostname=at == 3) for at, each in enumerate((None, "x", "y", "z"))))} for own in ("", "x")},
    "one address for two": shared("", ""),
    "one address with different keys": shared("a", "b", ports=OTHER_PORT),
    "one address with one port": shared("a", "a"),
    "one address, shared": shared("a", "a", ports=OTHER_PORT),
    "one address under Local": shared("a", "a", ports=OTHER_PORT, local=True, selector={"app": "b"}),
    "one address in another class": shared("", "", lb_class="x"),
    "two addresses for two": {"services * sharing": "", "services * addresses": (*ADDRESSES[1:3], "198.19.9.8", "198.19.9.9"), "table unserved": (ServiceDiagnosis("a/a", "noPeers", addresses=("198.19.9.8",)), ServiceDiagnosis("a/b", "noPeers", addresses=("198.19.9.9",), pools=("p",)))},
    "used addresses": uses(*({"service": f"a/{at}", "address": f"198.19.2.{at}", "via": via, "gateway": gateway, "holders": holders} for at, (via, gateway, holders) in enumerate((via, gateway, holders) for via in Via for gateway in ("", "a/gate") for holders in ((), ("a/b",))))),
    "external addresses": {"services * external_ips": ("198.19.2.1", "198.18.0.11", ADDRESSES[1]), "services 1 gateway": "a/gate"},
    "stale controller": {"comparison": Comparison(controller="controller-n1", differences=(Difference(service="a/a", known=Entry("1", ())), Difference(service="a/b", listed=Entry("1", ("x",)), known=Entry("2", ())), Difference(service="a/c", listed=Entry("1", ()), known=Entry("1", ("x",)))))},
    "ipMode": {"services * addresses": lambda old: ("2001:2::1", *old), "services 2 proxied": ADDRESSES, "services 3 proxied": ADDRESSES},
    "addresses of nodes": {"nodes 0 address": ADDRESSES[1], "nodes name=n2 address": ADDRESSES[2], "nodes name=n3 address": ADDRESSES[3], "table addresses 3 services": ()},
    "other subnets": V6 | {"table addresses 2 pool": "b", "table addresses 3 services": ()} | say(responder__networks=("198.19.128.0/24", "198.18.0.1/32", "x"), ndp=ResponderStatus(networks=("2001:2::/64",))),
    "outside the IPv6 subnet": {"table addresses 0 address": "2001:2:0:1::1", "table addresses 0 elected": True, "table addresses 0 routed": False} | say(ndp=ResponderStatus(networks=("2001:2::/64",))),
    "outside the subnet, but blocked": say(responder__networks=("198.18.0.0/24",), responder__blocked=(BlockedStatus("eth1", "down", True, ADDRESSES[1:2]),)),
    "ends of subnets": say(responder__networks=("198.19.1.0/30", "198.19.1.2/31", "198.19.128.0/30"), ndp=ResponderStatus(networks=("2001:2::/64",))),
    # Configuration and access
    **{f"refused {source}, {loaded}, {bgp_only}": say("n1,n2", config__error="bad", config__source=source, config__loaded=loaded, config__bgp_only=bgp_only) for source, loaded, bgp_only in (("configmap", True, False), ("resources", True, True), ("resources", True, False), ("configmap", False, False))},
    "refused on a new speaker": say(config__error="bad", config__source="configmap") | say("n2", config__loaded=False) | unready("n2", "noConfig") | unserved("noConfig") | say("n3", config__error="worse"),
    "refused with routes missing": say(config__error="bad") | say("n2", config__bgp_only=True) | unready("n2", "routesMissing", 1),
    "refused by the controller": leader(config__error="bad"),
    "refused by the controller, and missing": leader(config__error="bad") | say(config__error="gone", config__missing=True),
    "no pools": say(config__pools=()),
    "no pools without the API": say(config__pools=(), **API_LOST),
    "no pools for a Service": say(config__pools=(), config__source="configmap") | unserved("noPools") | {"config_namespace": "home"},
    "no configuration": say(config__pools=(), config__loaded=False) | unready("*", "noConfig"),
    "no configuration on one node": unready("n2", "noConfig"),
    "failure": {"failure": "no answer", "source": ""} | NO_SPEAKERS,
    "not installed": NO_SPEAKERS | {"daemon_sets": ()},
    "no DaemonSet": {"daemon_sets": ()},
    "MetalLB": unanswered("speakers *", metallb=True),
    "MetalLB on one node": unanswered(metallb=True, image="metallb") | seen(balancers=BALANCERS),
    "nobody answers": unanswered("speakers *") | {"speakers 0 refused": True, "services 0 lb_class": "x", "services": plus(ServiceFacts(key="a/b", lb_class="x", addresses=("198.19.9.9",)))},
    "nobody runs": unanswered("speakers *", waiting="ImagePullBackOff") | {"unread": {"table": "x"}, "services 0 lb_class": "x"},
    "refusing": unanswered() | {"speakers node=n2 refused": True, "nodes name=n2 address": "198.18.0.99"},
    **{f"unread, with a table of {each} s": {"unread": {"table": "a", INVENTORY: "b", RESOURCES: "c"}, "table_answered": ago(each)} for each in (30, 31)},
    "API lost": say("n1,n2", **API_LOST) | leader(api_errors={"services": "a", "leases": "b"}) | standby(status__api_errors={"pods": "c"}),
    **{f"API lost with a clock {each}": say("n1", **API_LOST) | say(now=each) for each in (ago(120), ago(-121), "")},
    "started without the API": say(**API_LOST) | unready("*", "firstList"),
    "one started without the API": say("n1", **API_LOST, ring__alive=1) | unready("n1", "firstList"),
    "undone": say("n1", undone={"a": ["x"]}) | say("n2", undone={"ServiceL2Status": ["y"]}) | leader(undone={"a": ["z"]}) | {"reporters 0 status undone": {"Pod": ["p"]}},
    # Controllers
    **{f"no controller for {each} s": {"controllers": (), "daemon_sets * created": ago(each)} for each in (29, 30)},
    **{f"unready controller for {each} s": leader(ready=False) | pod("controllers 0", changed=ago(each)) for each in (29, 30)},
    "ending controller": leader(ready=False) | pod("controllers 0", terminating=True, deleted=ago(-5)),
    "silent controller": standby() | unanswered("controllers 0"),
    "unready silent controller": unanswered("controllers 0", ready=False, restarts=1),
    "controller not asked": standby() | unanswered("controllers 0", ""),
    "controllers on n3 and nowhere": standby() | unanswered("controllers *", "", phase="Pending") | {"controllers 0 pod node": "n3", "controllers 1 pod node": ""},
    "two broken standbys": standby(status__ready=False) | {"controllers": lambda old: (*old, *(edited(each, {"pod name": name, "pod node": "", "pod waiting": "Error", "status": None}) for each in old for name in "ab"))},
    "controller on n3": unanswered("controllers 0", node="n3"),
    "no leader": STANDING_BY | standby() | leader(holder="controller-n2"),
    "no leader without the API": STANDING_BY | standby(pod__created=ago(1)) | leader(holder="controller-n2", api_errors={"leases": "403"}),
    **{f"no leader, a Pod of {each} s": STANDING_BY | standby(pod__changed=ago(each)) | leader(holder="", blocked="it waits") for each in (29, 30)},
    "no leader, an ending Pod": STANDING_BY | standby(pod__terminating=True, pod__deleted=ago()),
    "no leader, an unready holder": STANDING_BY | standby(status__ready=False, pod__created=ago(1)) | leader(holder="controller-n2"),
    # Speakers
    "silent": unanswered(),
    "not asked": unanswered(silence=""),
    **{f"new Pod with {each}": unanswered(**{"ready": False, "created": ago(119)} | each) for each in ({}, {"ready": True}, {"restarts": 1}, {"waiting": "Error"}, {"phase": "Failed"}, {"phase": ""}, {"created": ago(120), "phase": ""})},
    "two Pods that do not run": unanswered("speakers node=n2,n3", waiting="Error") | pod(waiting="ErrImagePull"),
    "new Pod on n3": unanswered("speakers node=n3", ready=False, created=ago(5)),
    "pending Pod on n3": unanswered("speakers node=n3", ready=False, created=ago(5), phase="Pending"),
    "ending Pod on n3": unanswered("speakers node=n3", terminating=True, changed=ago(29)),
    "stuck Pod": unanswered(**STUCK),
    **{f"{state} for {each} s": unanswered() | missed("n2", state, each) for state, each in (("left", 9), ("left", 10), ("suspect", 1))},
    "absent from the ring": unanswered() | say(ring__missing=("n2",)),
    "absent from a new ring": say(ring__missing=("n2", "n3"), since=ago(5)),
    "kubelets lost": unanswered() | {"nodes name=n2,n3 ready": "Unknown"},
    "kubelet lost, and suspect": unanswered() | {"nodes name=n2 ready": "Unknown", "table ring members name=n2 state": "suspect"},
    "frozen": say(relay__neighbours=neighbours(("n3", "", "alive"), ("n3", "", "probing"))) | pod("speakers node=n3", restarts=1) | dead_endpoints(),
    "frozen and lost": say(relay__neighbours=neighbours(("n3", "", "proven"))) | {"nodes name=n3 ready": "Unknown"} | dead_endpoints(),
    "half frozen": say("n1", relay__neighbours=neighbours(("n3", "", "alive"))) | say("n2", relay__neighbours=neighbours(("n3", "", "silent"), ("n3", "", "probing"))),
    "left, but answers pings": unanswered() | missed("n2", "left") | say(relay__neighbours=neighbours(("n2", "", "alive"))),
    **{f"unready as {code} for {each} s": unready("n1", code, each) | unready("n2", "responderEnded", each) for code, each in (("ring", 29), ("ring", 30), ("linkCut", 9), ("linkCut", 10))},
    "all start": unready("*", "ring", 1),
    "one starts beside maintenance": unready("n1", "ring", 1) | say("n2,n3", maintenance=True) | say("n2", cordoned=True),
    "unready after leaving the ring": say("n1", ready=False, ring__members__0__state="left") | say("n2", ready=False, ring__members__each__state="left", ring__members__each__is_self=False),
    "new addresses": unanswered("speakers node=n2,n3") | {"nodes name=n2 address": "198.18.0.98", "nodes name=n3 address": "198.18.0.99", "speakers node=n3 pod address": "198.18.0.99"},
    "new address of another family": unanswered() | {"nodes name=n2 address": "2001:2::1"},
    "no Node": unanswered("speakers node=n2,n3") | {"nodes name=n2": GONE, "nodes name=n3 address": "198.18.0.99"},
    **{f"restarts {each}": say(since=ago(599)) | pod("speakers *", restarts=5, created=ago(9000)) | pod(**each) for each in ({"started_before": ago(1799)}, {"started_before": ago(1800), "created": ago(60)}, {"restarts": 6})},
    "restarts everywhere": say(since=ago(5)) | pod("speakers *", restarts=5) | pod(restarts=9),
    **{f"no node selected for {each} s": NO_SPEAKERS | {"daemon_sets": lambda old: old * 2, "daemon_sets * desired": 0, "daemon_sets * created": ago(each)} for each in (9, 10)},
    "no Pod anywhere": NO_SPEAKERS | {"daemon_sets * scheduled": 0},
    "no node selected, but Pods": {"daemon_sets * desired": 0},
    "no Pod on n3": NO_POD | {"daemon_sets": lambda old: (*edited(old, {"* desired": 0}), *old)},
    **{f"no Pod on n3 beside one of {each} s": NO_POD | pod(created=ago(each)) for each in (29, 30)},
    **{f"no Pod on n3, which left {each} s ago": NO_POD | missed("n3", "left", each) for each in (29, 30)},
    "no Pod on n3 beside a start": NO_POD | pod(created=ago(1)) | unready("n2", "ring", 1),
    "old status of the DaemonSet": {"daemon_sets * scheduled": 2},
    "update without a Pod": NO_POD | updating(),
    "update without a Pod, and other nodes": NO_POD | updating() | TAINTS,
    "update with two reasons": updating(max_unavailable=2) | unready("n1", "ring") | pod("speakers *", ready=False) | pod("speakers node=n3", **STUCK),
    **{f"update with an unready Pod for {each} s": updating() | pod(ready=False, changed=ago(each)) for each in (119, 120)},
    "update with an ending Pod": updating() | pod(terminating=True, deleted=ago(), ready=False),
    "update with a stuck Pod": updating() | pod(**STUCK),
    "update of the last Pod": updating(updated=2, scheduled=2) | pod(ready=False),
    "update of two DaemonSets": updating() | pod(ready=False) | {"daemon_sets": lambda old: (*edited(old, {"* updated": 3}), *edited(old, {"* name": "b"}), *old)},
    "waits": say("n1", wait=WaitStatus("podNetwork", ("n2",))) | say("n2", wait=WaitStatus("kubeProxy", (), True)) | say("n3", wait=WaitStatus("kubeProxyLost")) | updating() | pod("speakers *", ready=False),
    "lost rules": say(wait=WaitStatus("kubeProxyLost")) | say("n2", wait__keeps_addresses=True),
    "reboots": say("n1", ring__reboots={"n2": 3, "n3": 2}) | say("n2", ring__reboots={"n1": 4, "n2": 2}),
    "lost links": say("n1", ring__members__each__lost=("::/0", "198.19.0.0/17")) | say("n2", ring__members__each__lost=("198.18.0.0/24",)),
    "lost links at a start": say("n2", ring__members__each__lost=("198.18.0.0/24",)) | unready("n2", "linkCut", 1),
    "lost link with a reason": say("n2", ring__members__each__lost=("198.19.0.0/17", "198.18.0.0/24"), responder__blocked=(BlockedStatus("eth0", "lost", True, ADDRESSES[1:2]),)),
    "no ring": say(ring__enabled=False),
    "no ring, and a Pod that does not run": say(ring__enabled=False) | unanswered("speakers node=n1", waiting="Error"),
    "no ring, and no Pod": say(ring__enabled=False) | {"speakers node=n3": GONE},
    "no ring with BGP": say(ring__enabled=False) | {"table addresses": lambda old: old[:1]},
    "versions": say("n1", version="0.2.0") | say("n2", version="0.3.0") | leader(version="0.4.0"),
    "other versions": leader(version="0.4.0") | {"reporters 0 status version": "0.5.0"},
    "images": pod(image="b"),
    # The network between the nodes
    **{f"loss with gateways {first!r} and {others!r}": say(ring__gateway=others) | say("n1", ring__loss_percent={"n2": 1, "n3": 7}, ring__gateway=first) for first, others in (("", ""), ("clean", "lossy"), ("clean", ""), ("", "lossy"))},
    "loss between two": say("n1", ring__loss_percent={"n2": 5}) | {"table ring members name=n2,n3 yields_for_loss": True},
    "loss between two, one of them clean": say("n1", ring__loss_percent={"n2": 5}, ring__gateway="clean"),
    **{f"loss to n3 with gateways {each!r}": say("n1,n2", ring__loss_percent={"n3": 5}, ring__gateway="lossy") | say("n2", ring__gateway=each) for each in ("lossy", "")},
    "round trips": say("n1", ring__round_trip_ms={"n2": 80, "n3": 79}, ring__without_echoes=("n2", "n3")),
    **{f"unreachable {each}".replace(ANOTHER_SECRET, "secret"): outsiders(**each) for each in (
        {"n1": {"n2": "TCP"}}, {"n1": {"n2": "UDP"}, "n2": {"n1": "TCP"}}, {"n1": {"n2": "TCP", "n3": "TCP"}}, {"n1": {"n2": "TCP"}, "n3": {"n2": "TCP"}},
        {"n1": {"n2": "TCP"}, "n2": {"n3": "TCP"}}, {"n1": {"n2": "UDP", "n3": "UDP"}}, {"n1": {"n2": "no answer"}}, {"n1": {"n2": ANOTHER_SECRET}, "n2": {"n1": "TCP", "n3": "TCP"}},
        {"n1": {"n2": ANOTHER_SECRET, "n3": ANOTHER_SECRET, "n9": "TCP"}},
    )},
    # BGP
    "no sessions": NO_SESSIONS,
    "no session on one node": say("n2", peers__each__state="idle", since=ago(29)),
    "no sessions at a start": NO_SESSIONS | say(since=ago(5)),
    **{f"no sessions for {each} s": say(peers__each__state="idle", peers__each__since=ago(each)) for each in (9, 10)},
    "young session that was refused": NO_SESSIONS | say(peers__each__since=ago(1)) | say("n1", peers__each__error="other"),
    "two routers": say("n2", peers=lambda old: tuple(edited(old[0], {"peer": peer, "state": "idle", "bfd": bfd, "error": "BFD session down"}) for peer, bfd in (("a:179", "up"), ("b:179", "down"), ("c:179", "down")))),
    "BFD down": say("n1", peers__each__bfd="down", peers__each__error="old") | say("n2", peers__each__bfd="init", peers__each__since=ago(1), peers__each__error="old"),
    "BFD not up": say("n1", peers__each__error="BFD: no port"),
    "untold routes": say(peers__each__untold=1, peers__each__routes=0, peers__each__restart_refused=True),
    "some untold routes": say("n1", peers__each__untold=1, peers__each__routes=0),
    **{f"hold times {first} and {others}": say(peers__each__hold_time_s=others) | say("n1", peers__each__hold_time_s=first) for first, others in ((30, 29), (30, 90), (0, 90), (1, 1))},
    **{f"long hold time with {field}": say(peers__each__hold_time_s=90, **{f"peers__each__{field}": value}) for field, value in (("bfd", "up"), ("floating_next_hops", True), ("peer", "[::1]:179"))},
    # The relay and the reporter
    "relay off": say("n1", relay__state="off") | dead_endpoints(),
    "relay unavailable": say("n1,n2", relay__state="unavailable", relay__reason="a") | say("n2", relay__mode="on", relay__reason="b", relay__reason_code=Reason.NO_KUBE_PROXY),
    "relay required on one node": say(relay__state="unavailable", relay__reason="a") | say("n2", relay__mode="on") | unready("n3", "kubeProxy"),
    "other proxies": say(relay__reason="a", relay__reason_code=Reason.CILIUM) | say("n2", relay__mode="on") | say("n3", relay__reason="b"),
    "no Pod avoidance": say("n1", relay__parts={"secondChoice": OFF}) | say("n2", relay__parts={"secondChoice": RelayPartStatus(False, "b", Reason.IPVS)}),
    "no resets": say(relay__resets=OFF) | say("n2", relay__resets__reason="b") | say("n3", relay__state="starting"),
    "resets": say(relay__resets=ON, version="0.5.0") | AVOIDING,
    "limited resets": say("n1", relay__reset_limits={ResetLimit.FLOWTABLE: "a", "novel": "b"}),
    "resets not asked for": AVOIDING | say(version="0.5.0") | say("n2", version="0.4.9") | say("n3", version="dev"),
    "resets that would not work": AVOIDING | say(version="99.0.0") | say("n1", relay__parts={"secondChoice": OFF}) | say("n2", ring__enabled=False) | say("n3", relay__parts={}),
    "full lists": say("n1", **lists("KubeProxyReadsLists", 5)) | say("n2", **lists("", 6)) | say("n3", **lists("", 7)),
    "unprotected": V6 | say("n1", unprotected=(UnprotectedStatus("noGroup", 4, "eth1", addresses=ADDRESSES[1:2]), UnprotectedStatus("proofsFail", 6, nodes=("n2", "n3")), UnprotectedStatus("pathFiltered", 4, "eth1", ("n3",), ADDRESSES[2:3], "eth0"))) | dead_endpoints(),
    "unprotected without a relay": say(unprotected=(UnprotectedStatus("noNeighbour", 4),)) | say("n1", since=ago(9)) | say("n2", ready=False) | say("n3", relay__state="starting"),
    "two segments": V6 | say("n1", relay__neighbours=neighbours(("n2", "198.18.0.12", "proven", "eth0"), ("n3", "198.18.1.13", "alive"), ("n2", "2001:2::2", "alive"), ("n3", "2001:2::3", "proven", "eth0"))),
    "spread": say("n1", spread=(SpreadStatus(ADDRESSES, True, {"eth0": {"n1": 1.0}, "eth1": {"n1": 0.5, "n2": 0.5}}, unreached=("n2", "n3")),)) | say("n2", relay__state="off"),
    "not spread": say(spread=(SpreadStatus(ADDRESSES[:2], True, not_spread="a"), SpreadStatus(("198.19.9.9",), True, not_spread="b"), SpreadStatus(ADDRESSES[2:], False, not_spread="c"))) | say("n2", relay__state="unavailable", relay__reason="d") | say("n3", relay=None),
    "taints": TAINTS | AVOIDING | say(relay__neighbours=WATCHED),
    "taints, and one relay less": TAINTS | AVOIDING | say(relay__neighbours=WATCHED) | say("n2", relay__parts={"secondChoice": OFF}),
    "taints, and one ring less": TAINTS | AVOIDING | say(relay__neighbours=WATCHED) | say("n2", ring__enabled=False),
    "taints in a large cluster": LARGE | AVOIDING | say(relay__neighbours=WATCHED[1:]),
    "taints in a large cluster, and one relay less": LARGE | AVOIDING | say("n2", relay__parts={}),
    "tainted ending speaker": {"nodes name=n2 taint": "a:NoSchedule", "nodes name=n3 unselected": True} | pod(terminating=True) | AVOIDING | say(relay__neighbours=neighbours(("n3", "", "silent", "", False))),
    "isolated": {"speakers": twice(owner="n2")} | say("n2", ring__alive=1) | say("n3", ring__alive=1) | say("n1", ring__alive=2),
    "isolated without a ring": {"speakers": twice(owner="n2")} | say("n2", ring__alive=1, ring__enabled=False),
    **{f"dead in one view for {each} s": say("n1", ring__members=plus(edited(Cluster(dead=["n2"]).status("n1").ring.members[1], {"since": ago(each)}))) | say("n2", since=ago(age)) for each, age in ((10, 60), (11, 9))},
    "two obstacles to a further death": obstacles(("noQuorum", "n2"), ("nodeUnreachable", "n2", "n3"), of="0") | obstacles(("nodeUnreachable", "n3"), of="1"),
    "starting reporters": unanswered("reporters *", "", ready=False, created=ago(1)) | pod("reporters 1", scheduled=False, node=""),
    "starting reporters without room": unanswered("reporters *", "", ready=False, created=ago(1)) | pod("reporters 1", scheduled=False, node="") | {"nodes * cordoned": True},
    "ending silent controller": unanswered("controllers 0", terminating=True, deleted=ago()),
    "tainted speakers": {"nodes 0 taint": "a:NoSchedule", "nodes name=n2 taint": "b:NoSchedule", "nodes name=n3 taint": "node.kubernetes.io/x:NoSchedule"},
    "dead endpoints": dead_endpoints() | {"services 0 sticky": True, "services 1 ports": (PortFacts(53, "UDP"),), "services 2 ports": plus(PortFacts(1, "SCTP")), "services 3 local": True, "services 3 sticky": True},
    "last endpoints": dead_endpoints(0),
    "last endpoints, but on two nodes": dead_endpoints(0, (("n2", ""), ("n3", ""))),
    "endpoints of an unready speaker": dead_endpoints(0) | pod("speakers node=n3", ready=False),
    "spared endpoints": dead_endpoints() | {"services * sticky": True, "reporters * status reports": (ReportStatus("n3", ago(5), spared={"optedOut": 1}, ending="returned"), ReportStatus("n2", ago(5), spared={"noReplicaSet": 1}), ReportStatus("n3", ago(5)), ReportStatus("n3", ago(5), spared={"volume": 1}))},
    **{f"endpoints marked {each} s ago": dead_endpoints(0, (("n3", f"{KEYS[0]}-n3"),)) | {"reporters * status reports * at": ago(each), "endpoints_listed": ago(1)} for each in (10.5, 11)},
    "obstacles": obstacles(("podsUnreachable", "n2"), ("novel",), ("cannotPublish",)),
    "obstacle of one replica": obstacles(("api",), of="0") | {"reporters 0 status marked": {"n2": ("a/b",)}},
    **{f"no quorum for {nodes}": obstacles(("noQuorum", *nodes)) for nodes in ((), ("n2",), ("n2", "n3"))},
    **{f"unready reporter for {each} s": {"reporters 0 status ready": False} | pod("reporters 0", changed=ago(each)) for each in (29, 30)},
    "new reporter with an obstacle": obstacles(("policy",)) | pod("reporters 0", created=ago(29)) | pod("reporters 1", terminating=True, deleted=ago()),
    "broken reporters": unanswered("reporters *", waiting="Error") | pod("reporters 1", waiting="ErrImagePull"),
    "silent reporter": unanswered("reporters 0"),
    "reporters on n3": unanswered("reporters *", node="n3"),
    "reporters on one node": pod("reporters *", node="n1"),
    "one reporter": {"reporters 1": GONE},
    "unscheduled reporter": unanswered("reporters 1", "", scheduled=False, node="", phase="Pending", ready=False) | {"nodes name=n2,n3 cordoned": True},
    "oversized": {"reporters * status oversized": (Oversized("Namespace", "a", "x"), Oversized("Pod", "a/b", "x"), Oversized("Pod", "a/c", "y"))},
    # What only doctor sees
    "before the installation": seen(before_install=True, obstacles=("a", "b"), balancers=BALANCERS, webhooks=WEBHOOKS) | IPVS,
    "other load balancers": seen(balancers=BALANCERS, pooled_vips=(PooledVip(address="a", pool="p"), PooledVip(address="b", pool="q")), cpu_limits={"n1": "1", "n2": "2"}) | leader(contested={KEYS[0]: []}),
    "unchecked": seen(webhooks=WEBHOOKS, kube_proxy=None, unchecked={"other load balancers": "a", "leftover webhooks": "b", "kube-proxy's strictARP": "c"}),
    **{f"IPVS, kernels {first} and {others}": IPVS | say(responder__kernel_answers=others, relay=None) | say("n1", responder__kernel_answers=first) for first, others in ((None, False), (False, False), (True, None))},
    "strictARP": IPVS | {"inspection kube_proxy strict_arp": True} | say(relay__state="starting"),
    "IPVS with BGP": IPVS | {"table addresses 1 address": "2001:2::1", "table addresses": lambda old: old[:2]},
    "single nodes": seen(endpoint_nodes={KEYS[1]: ("n1",), "a/b": ("n2",), "a/c": ("n1", "n2")}, ingress_backends=("a/b", "a/c")) | say(vips__each__ranking=lambda old: old[:1]) | {"table addresses 2 services": plus("a/d")},
    "single announcers without a ring": say(vips__each__ranking=lambda old: old[:1]) | say("n2", ring__enabled=False),
    "ingress": seen(ingress_classes=("IngressClass a",), ingress_controllers=tuple(IngressController(product="Traefik", key=f"a/{at}", replicas=count, services=keys) for at, (count, keys) in enumerate(((1, ()), (2, ()), (1, KEYS[:1]))))),
    "cordons": {"nodes * cordoned": True} | say("n1", maintenance=True),
    "flapping": seen(flapping=tuple(Flapping(address=ADDRESSES[count - 1], services=(KEYS[count - 1],), losses=(("n1", "dead"), *[("n2", f"cause {count}")] * (count - 1))) for count in (2, 3, 4))),
}  # a table  # fmt: skip


def told(known):
    states = (conditions(known), controller_conditions(known), reporter_conditions(known))
    lines = [f"{name} {each.state} {each.reason}" for part in states for name, each in part.items()]
    lines += [f"down {sorted(down_nodes(known))}", f"no Pod avoidance {without_pod_avoidance(known)}"]
    lines += [
        f"resets {[resets_code(each.status) for each in known.speakers]}",
        f"reads kube-proxy {needs_kube_proxy(known)}",
    ]
    for row in (rows := address_rows(known)):
        since = row.since[11:19]
        lines.append(
            f"{row.address} {row.protocol} {row.state} {row.owner}/{row.successor} {since} {row.shares or ''} {row.reason}"
        )
    if api := api_address_row(known, rows):
        lines.append(f"API address {api.address} {api.owners}")
    return [*lines, *described(findings(known))]


@cache
def unchanged(name):
    known = CLUSTERS[name]()
    return known, told(known)


@pytest.mark.parametrize("name", CLUSTERS)
def test_each_cluster(name):
    record(*told(CLUSTERS[name]()))


@pytest.mark.parametrize("case", CASES)
def test_what_a_difference_changes(case):
    for name in CLUSTERS:
        known, lines = unchanged(name)
        if (changed := edited(known, CASES[case])) != known:
            record_change(f"{name}:", lines, told(changed))
