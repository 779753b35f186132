"""What a migration expects of the speakers, for each pair of a plan and their reports.

See recorded/baseline_cases.txt.
"""

import pytest

from speaker.bgp.plan import RoutePlan
from speaker.status import PeerStatus
from tests.clusters import Cluster
from tests.edits import GONE, edited
from tests.recorded import record, record_change
from vipring.migrate import announcements, frrk8s
from vipring.migrate.announcements import SESSION, Announcement, Baseline, Item, SpeakerReport, StatusTerms
from vipring.plan.planner import Allocation, OwnerPlan, PlanResult

ONE, TWO, SIX, LAN, HOP = "198.19.0.7", "198.19.1.255", "2001:2::7", "198.19.2.1", "198.18.0.100"
A, B, C = "198.18.0.1", "198.18.0.2", "2001:2::1"
EVERYTHING = frozenset({"layer2", "bgp", SESSION})


def route(prefix, next_hop="198.18.0.11"):
    return RoutePlan(prefix, next_hop, 0, ())


PEERS = {
    A: (route(f"{ONE}/32"), route(f"{SIX}/128", None)),
    f"{B}:179@red": (route("198.19.1.0/24", None),),
    C: (route(f"{SIX}/128"),),
}
PLAN = PlanResult(
    {
        f"a/{name}": Allocation([address], "pool", None)
        for name, address in (("one", ONE), ("two", TWO), ("six", SIX), ("lan", LAN))
    },
    {LAN: OwnerPlan("n1", [], {}), HOP: OwnerPlan("n2", [], {})},
    [],
    routes={"n1": PEERS, "n2": PEERS},
)
ROUTED = frozenset(
    Announcement("bgp", f"a/{name}", (address,))
    for name, address in (("one", ONE), ("two", TWO), ("six", SIX))
)
ANSWERED = frozenset({Announcement("layer2", "a/lan", (LAN,))})
UP = dict.fromkeys((A, B, C), True)
STRANGERS = {
    Announcement("layer2", "a/gone", (LAN,)),
    Announcement("layer2", "a/one", ("198.19.9.9",)),
    Announcement("layer2", "a/six", (SIX,)),
}


def report(announced=ROUTED, complete=EVERYTHING, partial=None, **sessions):
    named = {{"a": A, "b": B, "c": C}.get(name, name): up for name, up in sessions.items()}
    return SpeakerReport(frozenset(announced), UP | named, frozenset(complete), partial or {})


WELL = {"n1": report(ROUTED | ANSWERED), "n2": report()}
REPORTS = {
    "well": WELL,
    "nothing announced": {"n1": report(()), "n2": report(())},
    "protocols swapped": {"n1": report({each._replace(protocol="layer2") for each in ROUTED} | {Announcement("bgp", "a/lan", (LAN,))}), "n2": report()},
    "addresses beside the aggregate": WELL | {"n2": report({Announcement("bgp", "a/x", (each,)) for each in ("198.19.2.0", "x")})},
    "one session down": WELL | {"n2": report(a=False), "n3": report(a=False, b=False)},
    "two routers down": {node: report(each.announced, a=False, b=False) for node, each in WELL.items()},
    "some sessions down": {node: report(each.announced, partial={A: 1, B if node == "n1" else C: 2}) for node, each in WELL.items()},
    "no owner": {"n2": report()},
    "another owner": {"n2": report(ROUTED | ANSWERED)},
    "an unknown owner": {"n2": report(), "n3": report(complete=())},
    "more than planned": {node: report(each.announced | STRANGERS, **{"eth1": True, "fe80::1": True, "198.18.0.8": False, "198.18.0.9": True}) for node, each in (WELL | {"n3": report()}).items()},
}  # a table  # fmt: skip
PLANS = {
    "refused": {"refused": True, "routes": {}},
    "no peers": {"routes": {}},
    "only IPv4": {f"routes * {C}": GONE, f"routes * {A} 1": GONE},
    "unnumbered": {"routes *": {"eth1": ()}},
    "one node": {"routes n2": GONE},
    "other owner": {f"owners {LAN} node": "n2"},
    "no owner": {f"owners {LAN} node": None, "allocations a/six pool": None},
    "no endpoints": {"owners": {}, "routes *": {A: ()}, "allocations * problem": "noReadyEndpoint"},
}
OPTIONS = [
    {"replaced": ["n1"]},
    {"replaced": ["n2"]},
    {"skipped_nodes": ["n2", "n3"]},
    {"skipped_peers": [A, "198.18.0.9"], "skipped_addresses": [f"{LAN}/32", "198.19.1.0/24"]},
]


def listed(items):
    return ", ".join(sorted(" ".join(each) for each in items))


def told(plan, reports, **options):
    baseline = announcements.baseline_of(plan, reports, **options)
    skipped = (options.get("skipped_peers", ()), options.get("skipped_addresses", ()))
    refusals, notes = announcements.routers_down(baseline, reports)
    return [
        *(
            f"{name}: {listed(getattr(baseline, name))}"
            for name in ("expected", "lacking", "excused", "partial", "layer2")
        ),
        *(f"refusal: {each}" for each in (*announcements.unplanned(plan, reports, *skipped), *refusals)),
        *(f"note: {each}" for each in (*notes, *announcements.excused_notes(baseline))),
        *(
            f"unmet if {name}: {listed(baseline.unmet(REPORTS[name], ['n2']))}"
            for name in ("nothing announced", "some sessions down")
        ),
    ]


@pytest.mark.parametrize("name", REPORTS)
def test_each_report(name):
    reports = REPORTS[name]
    baseline = announcements.baseline_of(PLAN, WELL)
    record(*(lines := told(PLAN, reports)), *map(baseline.explained, baseline.unmet(reports, ["n1", "n2"])))
    for options in OPTIONS:
        record_change(f"{options}:", lines, told(PLAN, reports, **options))


@pytest.mark.parametrize("name", PLANS)
def test_each_plan(name):
    plan = edited(PLAN, PLANS[name])
    record(listed(announcements.baseline_of(PLAN, WELL).following(plan).expected))
    record({node: sorted(routers) for node, routers in announcements.routed(plan).items()})
    record(*told(plan, REPORTS["more than planned"]))


@pytest.mark.parametrize("ours", [False, True])
@pytest.mark.parametrize("protocols", ["layer2", "layer2 bgp"])
def test_status_objects(protocols, ours):
    found = [{"serviceNamespace": "a", "serviceName": "one", "peers": ["a", "gone"]}, {"serviceName": "b"}]
    terms = StatusTerms(["bgp"], {"a": A}, {"n1": [A, B]})
    made = announcements.from_statuses(
        "n1", dict.fromkeys(protocols.split(), found), {"a/one": [ONE]}, terms, ours=ours
    )
    record(sorted(made.announced), made.sessions, sorted(made.complete))


@pytest.mark.parametrize(
    "page", ["<html>", 'metallb_bgp_session_up{a="b"} 1', 'metallb_speaker_announced{a="b"} x']
)
def test_another_page_is_no_report(page):
    assert announcements.from_metrics(page, ours=True) is None


def test_a_sample_of_zero_is_no_announcement():
    page = f'metallb_speaker_announced{{ip="{ONE}",protocol="bgp",service="a/one"}} 0'
    assert announcements.from_metrics(page, ours=True).announced == frozenset()


def test_sessions_that_are_down_are_named_with_their_errors():
    peers = (("eth1", "idle", ""), (f"{A}:179", "established", "old"), (f"[{C}]:179", "active", "refused"))
    status = edited(
        Cluster().status("n1"),
        {"peers": tuple(PeerStatus(peer, 1, 2, state, "", error) for peer, state, error in peers)},
    )
    assert announcements.sessions_down(status, "n1", Baseline()) == (
        f"n1 has no BGP session with eth1 (idle); [{C}]:179 (refused). If that router is known to be down, pass --skip-peer eth1"
    )


@pytest.mark.parametrize("partial", [False, True])
def test_frr_k8s_needs_all_sessions_with_a_router_unless_some_were_down(partial):
    item = Item(SESSION, "n1", "eth1")
    states = [{"status": {"peer": "eth1", "bgpStatus": each}} for each in ("Established", "Idle")]
    baseline = Baseline(frozenset({item}), partial={item: 1} if partial else {})
    assert frrk8s.lacking(baseline, "n1", states) == ([] if partial else [item])
