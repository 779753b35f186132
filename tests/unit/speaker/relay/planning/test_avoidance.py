"""Which endpoints on unreachable nodes are avoided, for how long, and which of their flows are deleted."""

import pickle
from ipaddress import ip_address

import pytest

from announcer.relay.messages import Avoided, DeleteFlows, Dropped, Rejected
from cluster.objects import Endpoint, EndpointConditions
from speaker.relay.planning.avoidance import PROXY_LAG_S, Avoidance, User
from tests.unit.speaker.relay.common import ROUTED, VIP
from tests.unit.speaker.relay.planning.planner_bench import Rules, dead
from tests.unit.speaker.relay.simulated import endpoint, pod_ip

POD = pod_ip("n2")
LIVE = endpoint("n1")
LOST = endpoint("n2")
LOST_TOO = endpoint("n3")
SIX = endpoint("n1", "2001:2::9")
DEAD = dead("n2", "n3")
IN_GRACE = dead("n2", "n3", in_grace=["n2"])
SILENT = dead(avoided=["n2"], in_grace=["n2"])
UNHEARD = dead(avoided=["n2"])
EVERY_RULE = {Avoided, Dropped, Rejected}


class Table(Avoidance):
    def __init__(self):
        super().__init__()
        self.rules = Rules()

    def set(self, results, now=0.0, address=VIP, **endpoints):
        """Each further argument names a namespace, and lists its Service's endpoints."""
        users = [User(f"{name}/web", name, True, each) for name, each in endpoints.items()]
        commands = []
        self.update(address.packed, users, results, commands, now)
        self.rules.apply(commands)
        return self

    def rules_for(self, pod=POD):
        return {type(each) for each in self.rules.entries.values() if each.endpoint == pod.packed}


def only_in_b(results):
    return DEAD._replace(own={"b": results.default})


@pytest.mark.parametrize(
    ("others", "expected"),
    [
        ([SIX], {Avoided, Rejected}),
        ([LIVE, SIX], EVERY_RULE),
        ([SIX, Endpoint([], LIVE.conditions), LIVE], EVERY_RULE),
        ([endpoint("n1", ready=False)], {Avoided, Rejected}),
        ([endpoint("n1", POD, ready=False)], set()),
        ([Endpoint([str(POD)], EndpointConditions(ready=False, serving=False))], {Avoided, Rejected}),
    ],
)
def test_a_drop_needs_a_ready_pod_of_the_same_family_and_a_serving_pod_keeps_its_ip(others, expected):
    assert Table().set(DEAD, a=[LOST, *others]).rules_for() == expected


def test_every_ip_of_the_address_s_family_is_avoided_until_a_living_pod_has_it():
    ips = [str(POD), "2001:2::9", str(POD + 1)]
    lost, living = (Endpoint(ips, LIVE.conditions, node_name=node) for node in ("n2", "n1"))
    table = Table().set(DEAD, a=[lost])
    assert table.describe(VIP.packed) == [(ip_address(each), "n2", False) for each in ips[::2]]
    assert table.node_of(VIP.packed, POD.packed) == "n2"
    table.set(DEAD, a=[lost, living])
    assert not table.rules.entries
    assert VIP.packed not in table


@pytest.mark.parametrize("order", ["ab", "ba"])
def test_an_endpoint_of_two_services_gets_only_the_rules_that_are_right_for_both(order):
    assert Table().set(only_in_b(SILENT), **{name: [LIVE, LOST] for name in order}).rules_for() == {Avoided}


@pytest.mark.parametrize(
    ("before", "changes", "flags"),
    [
        (dead(), [SILENT], {}),
        (SILENT, [UNHEARD], None),
        (SILENT, [IN_GRACE], {"unreplied_udp": True}),
        (IN_GRACE, [IN_GRACE], None),
        (IN_GRACE, [DEAD], {"udp": True, "tcp": True}),
        (UNHEARD, [DEAD], {"udp": True, "tcp": True, "unreplied_udp": True}),
        (SILENT, [IN_GRACE, DEAD], {"udp": True, "tcp": True, "unreplied_udp": True}),
        (DEAD, [DEAD], None),
        (SILENT, [DEAD, dead()], None),
    ],
)
def test_flows_are_deleted_once_and_only_while_their_endpoint_is_avoided(before, changes, flags):
    table = Table().set(before, a=[LIVE, LOST])
    table.take_flows()
    for results in changes:
        table.set(results, a=[LIVE, LOST])
    assert table.take_flows() == ([] if flags is None else [DeleteFlows(VIP.packed, POD.packed, **flags)])


@pytest.mark.parametrize(
    ("results", "services", "expected"),
    [
        (DEAD, {"a": [LIVE, LOST_TOO]}, {Avoided, Rejected}),
        (only_in_b(IN_GRACE), {"a": [], "b": []}, {Avoided}),
        (only_in_b(dead()), {"a": [], "b": []}, set()),
        (DEAD, {"a": [LIVE, LOST]}, EVERY_RULE),
        (DEAD, {}, set()),
    ],
)
def test_a_removed_endpoint_stays_avoided_as_far_as_all_services_agree(results, services, expected):
    assert Table().set(DEAD, a=[LIVE, LOST_TOO, LOST]).set(results, **services).rules_for() == expected


def test_each_removed_endpoint_ends_at_its_own_deadline():
    table = Table().set(DEAD, a=[LOST, LOST_TOO]).set(DEAD, address=ROUTED, a=[LOST])
    table.set(DEAD, 1, a=[LOST]).set(DEAD, 2, ROUTED, a=[]).set(DEAD, 3, a=[])
    for removed, address in enumerate((VIP, ROUTED, VIP), 1):
        due = removed + PROXY_LAG_S
        assert (table.next_deadline(), table.expired(due)) == (due, [address.packed])
        table.set(DEAD, due, address, a=[])
        assert len(table.rules.of(Avoided)) == 3 - removed
    assert table.next_deadline() is None


@pytest.mark.parametrize("between", [DEAD, dead()])
def test_an_endpoint_that_is_removed_again_gets_a_new_deadline(between):
    table = Table().set(DEAD, a=[LOST]).set(DEAD, a=[]).set(between, 1, a=[LOST])
    assert table.next_deadline() is None
    assert table.set(DEAD, 2, a=[LOST]).set(DEAD, 3, a=[]).next_deadline() == 3 + PROXY_LAG_S


def test_the_limit_counts_what_the_first_service_s_namespace_avoids_now(monkeypatch):
    monkeypatch.setattr("speaker.relay.planning.avoidance.MAX_A_NAMESPACE", 3)
    table = Table()
    addresses = [VIP, VIP + 1, VIP + 2]
    for address in addresses * 2:
        table.set(DEAD, address=address, a_tenant=[LOST, LOST_TOO], **{f"b{address}": []})
    assert [len(table.describe(each.packed)) for each in addresses] == [2, 1, 0]
    for address in addresses:
        table.set(DEAD, address=address)
    assert not [each for each in (b"a_tenant", VIP.packed) if each in pickle.dumps(table)], (
        "something is left in memory"
    )
