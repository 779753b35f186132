"""`status` finds a controller whose Services are out of date.

It also finds addresses that two Services use, or that nobody announces.
"""

import itertools
from ipaddress import ip_network

import anyio
import msgspec
import pytest
from msgspec.structs import replace

from cluster.config.model import Config, Pool, Reservation
from cluster.services.inventory import MOST, Inventory, inventory_in_batches
from cluster.services.slim import slim_service
from tests.clusters import Cluster, snapshot
from tests.recorded import recorded
from tests.unit.vipring.fakeapi import FakePod, fake_api
from tests.unit.vipring.health.snapshots import findings
from vipring.health.collecting import comparison
from vipring.health.collecting.collect import collect
from vipring.health.collecting.objects import service_facts
from vipring.health.overview import overview
from vipring.health.snapshot import INVENTORY, Snapshot
from vipring.health.subjects import about_services
from vipring.kube.apitypes import DetailedService
from vipring.kube.client import Where

ANNOUNCED = "198.19.1.0"
OTHER = "198.19.1.1"
FREE = "198.19.1.99"
POOL = Pool("default", "layer2", (ip_network("198.19.1.0/24"),))
GATEWAY = {"gateway.networking.k8s.io/gateway-name": "edge"}
LOCAL = {"share": "x", "externalTrafficPolicy": "Local", "selector": {"app": "web"}}


@pytest.fixture(autouse=True)
def _no_pauses(monkeypatch):
    monkeypatch.setattr(comparison, "PAUSES_S", (0.0, 0.0))


def service(name, *addresses, uid="", version="1", port=80, labels=None, share=None, **spec):
    metadata = {"namespace": "a", "name": name, "uid": uid or name, "resourceVersion": version}
    metadata |= {
        "labels": labels or {},
        "annotations": {"metallb.io/allow-shared-ip": share} if share else {},
    }
    tree = {
        "metadata": metadata,
        "spec": {"type": "LoadBalancer", "ports": [{"port": port}], **spec},
        "status": {"loadBalancer": {"ingress": [{"ip": each} for each in addresses]}},
    }
    return msgspec.convert(tree, DetailedService)


def inventory(services, pool=POOL):
    *_, last = inventory_in_batches([*map(slim_service, services)], Config((pool,)), "")
    return last


def listed(services):
    return tuple(service_facts(each) for each in services if each.spec.type == "LoadBalancer")


def compared(read_api, read_controller):
    async def list_services():
        return listed(read_api())

    async def ask():
        return read_controller()

    return anyio.run(comparison.compare, "controller-n1", listed(read_api()), list_services, ask)


def seen(*services, controller=None, pool=POOL):
    """The snapshot of a cluster with these Services, after a trip through JSON. The `controller` may have others."""
    known = inventory(services if controller is None else controller, pool)
    whole = replace(
        snapshot(), services=listed(services), comparison=compared(lambda: services, lambda: known)
    )
    return msgspec.json.decode(msgspec.json.encode(whole), type=Snapshot)


def told(known):
    return [(each.severity, each.id, *each.services) for each in findings(known)]


SHOP = service("shop", ANNOUNCED)


@recorded
@pytest.mark.parametrize(
    ("api", "controller", "expected", "words"),
    [
        ([SHOP], [], ("warning", "ControllerStale", "a/shop"), "does not know a/shop"),
        ([service("new")], [], ("error", "ControllerStale", "a/new"), "does not know the pending a/new"),
        ([], [SHOP], ("warning", "ControllerStale"), "still has a/shop"),
        ([SHOP], [service("shop", OTHER)], ("warning", "ControllerStale", "a/shop"), "another address"),
        ([SHOP], [service("shop", ANNOUNCED, uid="x")], ("warning", "ControllerStale", "a/shop"), "not know"),
    ],
)
def test_a_lasting_difference_is_a_finding(api, controller, expected, words):
    known = seen(*api, controller=controller)
    assert told(known) == [expected]
    (found,) = findings(known)
    assert words in found.cause
    assert "`kubectl delete pod -n metallb-system controller-n1`" in found.remedy


@pytest.mark.parametrize("states", [*itertools.permutations(["absent", "pending", "assigned"], 2)])
def test_no_timing_of_two_changes_makes_a_difference(states):
    """The Service changes and changes back, before any two reads. The controller hears of each up to two reads late."""

    def services(state, version):
        addresses = [ANNOUNCED] * (state == "assigned")
        uid = version if "absent" in states else ""
        return [] if state == "absent" else [service("shop", *addresses, uid=uid, version=version)]

    def differences(moments, lag):
        reads = itertools.count()

        def as_of(now):
            changes = sum(moment <= now for moment in moments)
            return services(states[changes % 2], str(changes))

        return compared(lambda: as_of(next(reads)), lambda: inventory(as_of(next(reads) - lag))).differences

    for moments in itertools.combinations(range(-1, 8), 2):
        assert [differences(moments, lag) for lag in range(3)] == [()] * 3, moments


def test_without_a_difference_nothing_is_read_again():
    lists = iter([[SHOP]])
    answers = iter([inventory([SHOP])])
    assert compared(lambda: next(lists), lambda: next(answers)).differences == ()


def test_a_controller_that_stops_leading_meanwhile_has_no_difference():
    answers = iter([inventory([]), Inventory()])
    assert compared(lambda: [SHOP], lambda: next(answers)).differences == ()


@recorded
def test_the_finding_ends_with_its_controller_and_yields_to_an_outage():
    known = seen(SHOP, controller=[])
    (one,) = known.controllers
    assert told(replace(known, controllers=(replace(one, pod=replace(one.pod, name="next")),))) == []
    cut_off = replace(one, status=replace(one.status, api_errors={"services": "refused"}))
    assert told(replace(known, controllers=(cut_off,))) == [("warning", "ApiServerUnreachable")]


@recorded
def test_a_controller_that_does_not_answer_is_not_blamed_on_rights():
    (found,) = findings(replace(seen(SHOP), unread={INVENTORY: "nothing within 5 s"}))
    assert (found.id, "nothing within 5 s" in found.cause) == ("NotChecked", True)
    assert "controller's log" in found.remedy
    assert "rights" not in found.remedy


@pytest.mark.system
@pytest.mark.parametrize("listed", [False, True])
def test_the_collector_asks_the_leader(tmp_path, listed):
    status = msgspec.to_builtins(Cluster().controller())
    answer = inventory([]) if listed else Inventory()
    pod = FakePod("n1", msgspec.json.encode(status | msgspec.to_builtins(answer)), component="controller")
    objects = {"/api/v1/services": {"items": [msgspec.to_builtins(SHOP)]}}
    with fake_api(tmp_path, pod, objects=objects) as api:
        known = collect(Where(kubeconfig=api.kubeconfig, ask_s=60), wait_s=60)
    assert (known.comparison.controller, known.unread) == ("controller-n1", {})
    assert [each.service for each in known.comparison.differences] == ["a/shop"] * listed


@recorded
@pytest.mark.parametrize(
    ("first", "second", "duplicate"),
    [
        ({}, {"port": 81}, True),
        ({"share": "x"}, {"share": "y", "port": 81}, True),
        ({"share": "x"}, {"share": "x"}, True),
        ({"share": "x"}, {"share": "x", "port": 81}, False),
        (LOCAL, {**LOCAL, "port": 81}, False),
        (LOCAL, {**LOCAL, "port": 81, "selector": {"app": "other"}}, True),
        (LOCAL, {**LOCAL, "port": 81, "externalTrafficPolicy": "Cluster"}, True),
    ],
)
def test_unrelated_services_with_one_address(first, second, duplicate):
    known = seen(service("blog", ANNOUNCED, **first), service("shop", ANNOUNCED, **second))
    assert told(known) == [("error", "DuplicateAddress", "a/blog", "a/shop")] * duplicate


def test_the_nodes_addresses_in_every_status_are_no_duplicates():
    assert told(seen(service("blog", "198.18.0.11"), service("shop", "198.18.0.11"))) == []


def test_no_duplicate_is_reported_if_the_sharing_keys_are_unknown():
    tree = msgspec.to_builtins(seen(service("blog", ANNOUNCED), SHOP))
    del tree["comparison"]
    for each in tree["services"]:
        del each["sharing"], each["uid"], each["version"]
    assert told(msgspec.convert(tree, Snapshot)) == []


@recorded
@pytest.mark.parametrize(
    ("user", "severity"),
    [
        (service("edge", OTHER, externalIPs=[ANNOUNCED]), "error"),
        (service("edge", type="ClusterIP", externalIPs=["198.019.001.000"]), "error"),
        (service("edge", ANNOUNCED, port=81, loadBalancerClass="x"), "error"),
        (service("edge", type="ClusterIP", port=81, externalIPs=[ANNOUNCED]), "note"),
    ],
)
def test_a_use_of_an_assigned_address_is_a_clash_even_in_a_reserved_pool(user, severity):
    reserved = Pool("default", "layer2", POOL.networks, reservation=Reservation(namespaces=frozenset({"b"})))
    for pool in (POOL, reserved):
        assert told(seen(SHOP, user, pool=pool)) == [(severity, "DuplicateAddress", "a/edge", "a/shop")]


def test_a_service_may_repeat_its_own_address_or_wait_for_it():
    assert told(seen(service("edge", ANNOUNCED, externalIPs=[ANNOUNCED]))) == []
    assert told(seen(service("edge", externalIPs=[FREE]))) == []


@recorded
@pytest.mark.parametrize("labels", [{}, GATEWAY])
@pytest.mark.parametrize(
    ("kind", "addresses", "spec"),
    [
        ("ExternalIpNotAnnounced", [], {"type": "NodePort", "externalIPs": [FREE]}),
        ("ExternalIpNotAnnounced", [OTHER], {"externalIPs": [FREE]}),
        ("OtherClassInPool", [FREE], {"loadBalancerClass": "x"}),
    ],
)
def test_a_used_pool_address_that_nobody_announces(kind, addresses, spec, labels):
    known = seen(service("edge", *addresses, labels=labels, **spec))
    assert told(known) == [("note", kind, "a/edge")]
    assert overview(known).summary.startswith("There is no error or warning, but")
    (found,) = about_services(findings(known), {"a/edge"}, by_bgp=False)
    assert FREE in found.cause
    assert ("the Gateway edge" in found.remedy) == bool(labels)


def test_addresses_outside_the_pools_are_another_load_balancers_own():
    assert told(seen(service("edge", "192.0.2.1", loadBalancerClass="x", externalIPs=["192.0.2.2"]))) == []


def test_a_tenant_fills_neither_the_answer_nor_a_turn_and_hides_no_clash():
    wide = [f"198.19.1.{number}" for number in reversed(range(256))]
    services = [SHOP, *(service(f"t{number}", type="ClusterIP", externalIPs=wide) for number in range(10))]
    *turns, known = inventory_in_batches(services, Config((POOL,)), "")
    assert len(turns) >= 5
    assert len(known.uses) == 10 * MOST
    assert sum(each.holders == ("a/shop",) for each in known.uses) == 10
