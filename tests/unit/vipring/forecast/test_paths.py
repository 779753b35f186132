"""Which risks a request meets on its way, and which remain after a step."""

import pytest

from tests.unit.vipring.forecast.sketch import (
    APP,
    WORKLOAD,
    backend,
    installation,
    owner,
    pod,
    told,
    topology,
)
from vipring.forecast.outages import Step
from vipring.forecast.paths import Paths
from vipring.forecast.steps import Steps
from vipring.health.snapshot import PodFacts, ServiceFacts, Snapshot, Speaker
from vipring.health.topology import Announcement, Router, Site

VIP = "198.19.1.0"
SECOND_VIP = "2001:2::1"
ROUTER = "198.18.0.1:179"
ANNOUNCED = {VIP: Announcement(candidates=("n1", "n2")), SECOND_VIP: Announcement(candidates=("n3", "n2"))}
ROW = ("service", APP)
SITE_ROW = ("site", "shop.test")
TWO = backend(pod("n1"), pod("n2"))
SPEAKERS = (Speaker(node="n1", pod=PodFacts()),)


def service(key=APP, addresses=(VIP,), **fields):
    return ServiceFacts(key=key, addresses=addresses, **fields)


def site(**fields):
    return (Site(name="shop.test", **fields),)


class Case:
    def __init__(self, *services, have=None, speakers=SPEAKERS, **fields):
        snapshot = Snapshot(speakers=speakers, services=services)
        have = have or installation()
        found = topology(**{"backends": {APP: TWO}, "announcements": ANNOUNCED} | fields)
        self.steps = Steps(snapshot, found, have, ())
        self.paths = Paths(snapshot, found, have, self.steps)

    def told(self, row=ROW):
        return told(self.paths.risks[row])

    def after(self, step):
        return {row: told(risks) for row, risks in self.paths.after(step).items()}


def test_only_the_services_of_the_speakers_class_count():
    speakers = (Speaker(node="n1", pod=PodFacts(lb_class="inner")), Speaker(node="n2"))
    paths = Case(service(lb_class="inner"), service("shop/plain"), speakers=speakers).paths
    assert (list(paths.risks), paths.left_out) == ([ROW], ["shop/plain"])


@pytest.mark.parametrize(
    ("entrances", "backends", "left_out"),
    [
        (("shop/idle", APP), (APP,), []),
        ((APP,), ("shop/idle", APP), []),
        (("shop/idle",), (APP,), ["shop.test"]),
        ((APP,), ("shop/idle",), ["shop.test"]),
    ],
)
def test_one_working_entrance_and_one_working_backend_make_a_site_count(entrances, backends, left_out):
    sites = site(entrances=entrances, backends=backends)
    assert (
        Case(service(), backends={APP: TWO, "shop/idle": backend()}, sites=sites).paths.left_out == left_out
    )


def test_each_address_of_a_service_counts():
    assert Case(service(addresses=(VIP, SECOND_VIP))).told() == ["2s takeover n1,n3", "2s relay n1,n2"]


@pytest.mark.parametrize(("avoiding", "expected"), [({"n1", "n2"}, "2s relay"), ({"n1", "n3"}, "10s marked")])
def test_dead_pods_are_avoided_only_if_every_node_that_may_announce_can_do_so(avoiding, expected):
    assert Case(service(), have=installation(avoiding=avoiding)).told()[-1] == f"{expected} n1,n2"


def test_without_relays_no_dead_pod_is_avoided_also_if_the_announcers_are_unknown():
    case = Case(service(), have=installation(avoiding=set()), announcements={})
    assert case.told() == ["unknown unknown n1,n2,n3", "10s marked n1,n2"]


def test_under_policy_local_one_spread_address_makes_all_pods_count():
    announced = ANNOUNCED | {VIP: Announcement(candidates=("n1", "n2"), spread=True)}
    pods = backend(pod("n1"), pod("n1"), pod("n1"), pod("n2", unnamed=True))
    case = Case(
        service(addresses=(VIP, SECOND_VIP), local=True), announcements=announced, backends={APP: pods}
    )
    assert case.told() == ["2s takeover n1,n3", "2s relay n1", "10s marked n2"]


def test_under_policy_cluster_an_address_does_not_follow_the_pods():
    case = Case(
        service(), announcements={VIP: Announcement(candidates=("n1",))}, backends={APP: backend(pod("n1"))}
    )
    of_address = ["untilRepair onlyAnnouncer n1", "2s takeover n1"]
    assert case.told() == [*of_address, "7m singleNode n1"]
    step = Step("replicas", "", workload=WORKLOAD, nodes=("n2", "n3"))
    assert case.after(step) == {ROW: [*of_address, "2s relay n2,n3"]}


def test_a_site_depends_on_all_its_entrances_and_its_login_service():
    case = Case(
        service(),
        service("shop/second", (SECOND_VIP,), local=True),
        backends={APP: TWO, "shop/second": TWO, "sso/login": TWO},
        sites=site(entrances=(APP, "shop/second"), logins=("sso/login",)),
    )
    assert [(each.through, each.cause) for each in case.paths.risks[SITE_ROW]] == [
        ("sso/login", "reset"),
        (APP, "takeover"),
        (APP, "relay"),
        ("shop/second", "takeover"),
    ]


def test_each_control_plane_of_a_proxy_counts_where_it_dies_with_a_backend():
    controls = {"envoy/apart": backend(pod("n3")), "envoy/beside": backend(pod("n2"))}
    backends = {APP: backend(*TWO.endpoints, configured_by=tuple(controls)), "shop/web": TWO, **controls}
    case = Case(service(), backends=backends, sites=site(entrances=(APP,), backends=("shop/web",)))
    risks = [each for each in case.paths.risks[SITE_ROW] if each.through in controls]
    assert (told(risks), risks[0].through) == (["7m singleNode n2"], "envoy/beside")


def test_a_step_changes_only_the_pods_of_its_own_workload():
    canary = "Deployment shop/canary"
    pods = backend(pod("n1", spared="volume"), pod("n2", spared="volume", owner=canary))
    case = Case(backends={APP: pods}, owners={WORKLOAD: owner(), canary: owner()}, dns=(APP,))
    assert case.after(Step("optIn", "", workload=canary)) == {("dns", APP): ["10s reset n2", "90s spared n1"]}


@pytest.mark.parametrize(
    ("avoiding", "resets", "expected"),
    [({"n1"}, False, "10s reset"), (set(), True, "10s reset"), (set(), False, "90s noResets")],
)
def test_the_reporter_brings_resets_only_where_relays_work(avoiding, resets, expected):
    have = installation(has_reporter=False, reported=set(), avoiding=avoiding, resets=resets)
    case = Case(have=have, dns=(APP,))
    assert case.told(("dns", APP)) == ["90s reporterOff n1,n2"]
    assert case.after(case.steps.reporter) == {("dns", APP): [f"{expected} n1,n2"]}


def test_the_reporter_changes_nothing_for_metallb():
    case = Case(have=installation(kind="metallb", has_reporter=False), dns=(APP,))
    assert case.after(case.steps.reporter) == {}


def test_a_routers_step_removes_its_risk_from_the_rows_that_have_it():
    router = Router(hold_time_s=90)
    routed = Announcement(routing_nodes=("n1", "n2"), routers=(ROUTER,))
    case = Case(service(), announcements={VIP: routed}, routers={ROUTER: router}, dns=(APP,))
    assert case.told() == ["90s holdTime n1,n2", "2s relay n1,n2"]
    assert case.after(case.steps.hold_time("198.18.0.1", router)) == {ROW: ["2s relay n1,n2"]}
