"""What the page is told of one address or node, and of deleted Services."""

import pytest
from msgspec.structs import replace

from speaker.relaystatus import RelayAddressStatus, RelayNeighbourStatus
from speaker.status import PeerRoute, RouteStatus, ServiceDiagnosis
from tests.clusters import ROUTER, Cluster, snapshot
from vipring.health.overview import overview
from vipring.history.model import AddressHistory, Gap, MemberEvent, Period, Timeline
from vipring.kube.client import Where
from vipring.ui.details import ADDRESS, NODE, of_address
from vipring.ui.documents import existing, history
from vipring.ui.inspector import Inspector
from vipring.ui.run import context_name


def sections(details):
    return {each.title: [*each.lines, *each.rows] for each in details.sections}


def test_an_address_has_ranking_excluded_nodes_claim_and_relay_group():
    cluster = Cluster()
    known = overview(cluster.snapshot())
    row = known.addresses[0]
    own = cluster.status(row.owner)
    (vip,) = (each for each in own.vips if each.address == row.address)
    first, second, third = vip.ranking
    answer = replace(
        own,
        vips=(replace(vip, ranking=(first, second), excluded={third: "noLocalEndpoints"}),),
        relay=replace(own.relay, addresses=(RelayAddressStatus(row.address, {"eth0": (first, second)}),)),
        service=ServiceDiagnosis(row.services[0], ready_endpoints=2, endpoints=3, notes=("a note",)),
    )
    details = of_address(row, cluster.snapshot(), known, {first: answer})
    assert details.facts["Endpoints"] == "2 of 3 ready"
    assert sections(details) == {
        "Notes": ["a note"],
        f"Layer 2: owner {first}": [
            "announcing on eth0, since 2026-11-22 09:00:00.000 UTC",
            ("1", first, "owner: ranks first"),
            ("2", second, "another node ranks before it"),
            ("-", third, "noLocalEndpoints: externalTrafficPolicy Local, and no endpoint there"),
        ],
        "Relay": [f"{row.address}  relay group on {first}'s eth0: {first}, {second}"],
    }


def test_a_routed_address_has_each_nodes_routes():
    cluster = Cluster(routed=1)
    known = overview(cluster.snapshot())
    row = known.addresses[0]
    prefix = f"{row.address}/32"

    def answer(node, told):
        route = RouteStatus(row.address, row.services, ("n1", "n2", "n3"), True, routes=(told,))
        return replace(cluster.status(node), routes=(route,))

    asked = {
        "n1": answer("n1", PeerRoute(ROUTER, prefix, "198.18.0.11")),
        "n2": answer("n2", PeerRoute(ROUTER, prefix, why="no session")),
    }
    assert sections(of_address(row, cluster.snapshot(), known, asked)) == {
        "BGP routes": [("n1", ROUTER, prefix, "198.18.0.11"), ("n2", ROUTER, prefix, "not sent: no session")],
        "No route from": [
            ("n2", f"{ROUTER}: no session"),
            ("n3", "unknown: its speaker was not asked, or did not answer"),
        ],
    }


async def test_a_bundle_gives_what_it_has_and_says_what_it_lacks():
    saved = snapshot(nodes=5)
    row = overview(saved).addresses[0]
    details = await Inspector(saved, overview(saved)).details(ADDRESS, row.address)
    layer2, limits = details.sections
    assert [node for _, node, _ in layer2.rows][:2] == [row.owner, row.successor]
    assert ("excluded nodes" in limits.lines[0], details.command) == (True, "")


async def test_a_node_has_its_own_addresses_neighbours_sessions_and_findings():
    saved = snapshot(addresses=9, routed=3, dead=["n2"])
    first, *others = saved.speakers
    relay = replace(
        first.status.relay, neighbours=(RelayNeighbourStatus("n3", "198.18.0.13", "proven", "eth0"),)
    )
    saved = replace(saved, speakers=(replace(first, status=replace(first.status, relay=relay)), *others))
    inspector = Inspector(saved, overview(saved))
    alive, dead, unknown = [await inspector.details(NODE, name) for name in ("n1", "n2", "n9")]
    assert sections(alive) == {
        "Layer 2 addresses": [(each.address, *each.services, "announced") for each in first.status.vips],
        "Relay neighbours": [("n3", "198.18.0.13", "eth0", "proven")],
        "BGP sessions": [(ROUTER, "established", "", "3")],
    }
    assert [[each.id for each in one.findings] for one in (alive, dead)] == [[], ["NodeDown"]]
    assert (alive.state, dead.state, unknown.state) == ("ready", "down", "")


@pytest.mark.parametrize(
    ("changes", "deleted"),
    [({}, ("default/gone",)), ({"services": ()}, ("default/gone",)), ({"unread": {"services": "403"}}, ())],
    ids=["listed", "newer than the list", "not listed"],
)
def test_a_service_counts_as_deleted_only_if_that_is_known(changes, deleted):
    lane = AddressHistory("198.19.1.0", ("default/gone", "team-0/web-0"), ())
    timeline = Timeline(since=0, until=1, addresses=(lane,))
    assert history(timeline, existing(replace(snapshot(), **changes))).deleted == deleted


def test_the_context_is_that_of_the_flag_or_of_the_first_file_that_names_one(tmp_path, monkeypatch):
    (tmp_path / "first").write_text("clusters: []")
    (tmp_path / "second").write_text("current-context: staging")
    monkeypatch.setenv("KUBECONFIG", ":".join(str(tmp_path / name) for name in ("absent", "first", "second")))
    assert [context_name(Where(context=name)) for name in (None, "prod")] == ["staging", "prod"]


@pytest.mark.parametrize(
    ("events", "incident"),
    [
        ([(100, "n1", "left"), (110, "n1", "joined")], None),
        ([(100, "n1", "dead"), (900, "n1", "started")], (100, 900)),
        ([(100, "n1", "dead"), (200, "n1", "joined"), (300, "n2", "dead")], (100, 300)),
        ([(100, "n1", "dead"), (200, "n1", "joined"), (900, "n2", "dead")], (900, 900)),
        ([(100, "n1", "dead"), (900, "n2", "dead"), (950, "n2", "joined")], (900, 950)),
    ],
    ids=["a restart", "a long death", "a series", "an old death", "a node that is gone for good"],
)
def test_the_last_incident_reaches_from_a_death_to_the_return(events, incident):
    members = tuple(MemberEvent(at=at, node=node, event=event) for at, node, event in events)
    before_the_record = Gap(start=0, end=50, node=None, reason="notRunning")
    timeline = Timeline(since=0, until=1000, members=members, unwitnessed=(before_the_record,))
    assert history(timeline).incident == incident


def test_an_outage_and_a_gap_in_the_record_are_an_incident():
    lane = AddressHistory("198.18.1.0", (), (Period(0, 100, ("n1",)), Period(100, 400, ())))
    gap = Gap(start=400, end=800, node=None, reason="notRunning")
    assert history(Timeline(since=0, until=1000, addresses=(lane,), unwitnessed=(gap,))).incident == (
        100,
        800,
    )
