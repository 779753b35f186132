"""What the commands ask, compute and print in a cluster of more than SMALL_NODES nodes."""

import io
import time
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from unittest.mock import Mock

import anyio
import pytest
from msgspec.structs import replace
from rich.console import Console

from cluster.objects import ObjectMeta
from speaker.journal.entries import JournalPage
from speaker.relay.probing.selection import ALL_UP_TO
from speaker.relaystatus import RelayAddressStatus, RelayPart, RelayPartStatus, RelayStatus
from speaker.status import TABLE, RouteStatus
from tests.clusterapi import served
from tests.clusters import Cluster, snapshot
from tests.simulation.controller.clock import run_virtually
from tests.unit.vipring.health.snapshots import each_of, says
from vipring.health.checks.mistakes import check_taints
from vipring.health.collecting.collect import HEAD_START_S, Collector, collector
from vipring.health.overview import overview
from vipring.health.snapshot import NodeFacts, Snapshot
from vipring.history import collect as journals
from vipring.history import incidents
from vipring.history.model import (
    AddressHistory,
    JournalSource,
    MemberEvent,
    Move,
    Period,
    SessionEvent,
    Timeline,
)
from vipring.kube import fanout
from vipring.kube.client import Where
from vipring.kube.pods import RunningPod, RunningSpec, RunningStatus
from vipring.kube.scale import SMALL_NODES
from vipring.status import render
from vipring.ui.board import OVERVIEW, About, Board
from vipring.ui.details import ADDRESS, of_address
from vipring.ui.documents import history
from vipring.ui.inspector import Inspector

NODES = [f"n{number}" for number in range(1, 101)]


def printed(show, *arguments, **options):
    console = Console(file=io.StringIO())
    show(console, *arguments, **options)
    return console.file.getvalue().splitlines()


def answering(answer, delay_s=0.0):
    """A client whose Pods answer with `answer(node)`. `asked` lists the nodes, and `peak` is the most open requests."""
    client = SimpleNamespace(asked=[], open=0, peak=0)

    async def get(path, _model, **_params):
        node = path.partition("speaker-")[2].partition(":")[0]
        client.asked.append(node)
        client.open += 1
        client.peak = max(client.peak, client.open)
        async with server:
            await anyio.sleep(delay_s)
        client.open -= 1
        return answer(node)

    server = anyio.Lock()
    client.get = get
    return client


def test_a_healthy_status_fits_on_one_screen():
    known = overview(snapshot(100, 300, routed=10, reporters=["n1", "n2"]))
    lines = printed(render.show, known, str)
    assert len(lines) < 24
    assert "100 speakers (ready); --all shows them" in lines
    assert len(printed(render.show, known, str, everything=True)) > 400


def test_a_dead_node_is_listed_before_those_in_maintenance():
    known = says(snapshot(100, dead=["n99"]), *NODES[:20], maintenance=True)
    rows = [line.split()[0] for line in printed(render.show, overview(known), str) if line]
    assert rows[rows.index("SPEAKER") + 1] == "n99"


def test_the_checks_do_not_read_all_answers_again_for_each_node_that_has_left(monkeypatch):
    def count_passes(count):
        known = snapshot(100, dead=NODES[-count:])
        known = says(
            known, *NODES, ring=lambda ring: replace(ring, members=each_of(state="left")(ring.members))
        )
        calls.clear()
        overview(known)
        return len(calls)

    calls = []
    heard = Snapshot.heard

    def count_call(snapshot):
        calls.append(1)
        return heard(snapshot)

    monkeypatch.setattr(Snapshot, "heard", count_call)
    assert count_passes(25) == count_passes(1)


@pytest.mark.system
async def test_progress_is_reported_and_silent_speakers_cost_one_more_list_of_pods(tmp_path):
    steps = []
    with served(Cluster(70, dead=["n10", "n40", "n9"], now=datetime.now(UTC)), tmp_path) as api:
        async with collector(Where(kubeconfig=api.kubeconfig)) as opened:
            known = await opened.snapshot(steps.append)
    assert [(each.id, len(each.nodes)) for each in overview(known).findings] == [("NodeDown", 3)]
    assert "asking the Pods: 0 of 71" in steps
    # The DaemonSets are listed with the Pods.
    assert api.asked["daemonsets"] == 2


def test_requests_do_not_pile_up_at_a_busy_api_server():
    async def ask_all():
        client = answering(str, delay_s=0.01)
        paced = fanout.Fanout(client)
        await fanout.side_by_side(lambda _: paced.get("", str), range(300))
        assert client.peak <= 2 * fanout.AT_ONCE

    run_virtually(ask_all)


def test_most_journals_are_read_once_and_the_queue_does_not_blur_their_clocks(monkeypatch):
    for module in (fanout, journals):
        monkeypatch.setattr(module, "time", Mock(wraps=time, monotonic=anyio.current_time))
    pods = [
        RunningPod(ObjectMeta(f"speaker-{node}"), RunningSpec(node), RunningStatus("Running"))
        for node in NODES
    ]

    async def poll():
        client = answering(
            lambda node: JournalPage(node=node, instance=node, now=anyio.current_time(), wall=0), 0.001
        )
        reader = journals.Collector(Where())
        await reader.poll(client, pods)
        assert len(client.asked) == len(NODES) + 2 * journals.OBSERVERS
        assert max(run.uncertainty_s for run in reader.journals().runs) < 0.001 * fanout.AT_ONCE

    run_virtually(poll)


def rolling_update(nodes):
    """A speaker restarts every 10 s. Only the handover from n7 has a gap, and n9 dies."""
    members = [MemberEvent(at=10.0 * place, node=node, event="left") for place, node in enumerate(nodes)]
    joins = [replace(each, at=each.at + 5, event="joined") for each in members]
    handover = Move(at=0, address="198.19.1.1", services=(), previous="", owner="n0", cause="speakerLeft")
    moves = (
        replace(handover, at=each.at, previous=each.node, group=group, ownerless_s=0.5 * (each.node == "n7"))
        for group, each in enumerate(members)
    )
    return Timeline(
        since=0,
        until=2000,
        moves=tuple(moves),
        members=(
            *sorted(members + joins, key=lambda each: each.at),
            MemberEvent(at=1500, node="n9", event="dead"),
        ),
        speakers=tuple(JournalSource(node=node) for node in nodes),
    )


def test_the_timeline_leads_with_faults_and_combines_a_rolling_update():
    lines = printed(incidents.show, rolling_update(NODES), UTC)
    assert lines[0] == "In this period: n9 declared dead; 198.19.1.1 without an owner for up to 0.50 s."
    assert [line.partition("  ")[2] for line in lines[2:-2]] == [
        "n1, n10, n100 and 96 more: handed over addresses to shut down (99 times in 16 min)",
        "n1, n10, n100 and 96 more: left the ring for a while (99 times in 16 min)",
        "n1, n10, n100 and 96 more: joined the ring (99 times in 16 min)",
        "198.19.1.1 moved from n7 to n0: the speaker on n7 shut down; 0.50 s without an owner",
        "n9: left the ring",
        "n9: joined the ring",
        "n9: declared dead",
    ]
    assert len(printed(incidents.show, rolling_update(NODES), everything=True)) > 2 * len(NODES)
    assert len(incidents.incidents(rolling_update(NODES[:SMALL_NODES]))) == 3 * SMALL_NODES + 1


def test_the_page_dates_a_series_by_its_last_event():
    assert [each.at for each in history(rolling_update(NODES)).lines] == [60, 80, 85, 990, 990, 995, 1500]


def test_a_node_that_no_speaker_needs_to_probe_is_neither_watched_nor_unwatched():
    relay = RelayStatus("auto", "active", parts={RelayPart.SECOND_CHOICE: RelayPartStatus(True)})
    known = says(snapshot(100), *NODES, relay=relay)
    (found,) = check_taints(
        replace(known, nodes=(*known.nodes, NodeFacts(name="gpu", taint="gpu:NoSchedule")))
    )
    assert "avoided only if it has answered their pings" in found.cause


@pytest.mark.parametrize(("speakers", "listed"), [(100, NODES), (5, NODES), (100, [])])
def test_only_the_owner_can_tell_that_an_address_has_no_relay_group(speakers, listed):
    known = replace(snapshot(speakers, 1), nodes=tuple(NodeFacts(name=node) for node in listed))
    (row,) = (seen := overview(known)).addresses
    relay = RelayStatus("auto", "active", addresses=(RelayAddressStatus(row.address),))
    for node, status in known.heard().items():
        details = of_address(row, known, seen, {node: replace(status, relay=relay)})
        assert ("no relay group" in repr(details)) == (node == row.owner)


async def test_the_page_asks_a_sample_of_the_nodes_that_route_an_address():
    cluster = Cluster(100, 1, routed=1)
    (row,) = cluster.rows
    known = cluster.snapshot()
    route = RouteStatus(row.address, row.services, tuple(NODES), True)
    client = answering(lambda node: replace(cluster.status(node, TABLE), routes=(route,)))
    details = await Inspector(known, overview(known), client=client).details(ADDRESS, row.address)
    assert len(client.asked) == fanout.AT_ONCE
    assert "a sample of the 100 announcing nodes" in repr(details)
    assert "was not asked" not in repr(details)


async def test_a_tab_gets_the_progress_until_there_is_a_document(monkeypatch):
    monkeypatch.setattr("vipring.ui.board.HOLD_S", 0)
    board = Board(About(source="lab", namespace="metallb-system"))
    board.set_progress(OVERVIEW, "a step")
    assert (await board.wait_for_news({})).progress == {OVERVIEW: "a step"}
    board.post(OVERVIEW, {}, good_for_s=1)
    assert (await board.wait_for_news({})).progress == {}


def test_the_commands_and_the_relay_agree_on_which_clusters_are_large():
    assert SMALL_NODES == ALL_UP_TO


def test_one_late_speaker_does_not_outvote_the_others():
    known = says(snapshot(100, dead=["n50"]), "n1", ring=lambda ring: replace(ring, missing=tuple(NODES[1:])))
    isolated, *others = known.speakers
    later = (datetime.fromisoformat(isolated.answered) + timedelta(seconds=1)).isoformat()
    known = replace(known, taken=later, speakers=(replace(isolated, answered=later), *others))
    assert known.missed() == {"n50": "dead"}


def timeline_of(**events):
    return replace(rolling_update(NODES), **{"moves": (), "members": (), **events})


def test_a_flapping_session_keeps_its_lines_and_ends_down():
    changes = [("up", ""), ("down", "hold timer expired")] * 5
    flaps = [
        SessionEvent(at=10.0 * place, node="n1", peer="router", event=event, detail=detail)
        for place, (event, detail) in enumerate(changes)
    ]
    starts = [replace(flaps[0], at=100.0 + 2 * place, node=node) for place, node in enumerate(NODES[1:])]
    timeline = timeline_of(sessions=(*flaps, *starts))
    *own, combined = (each.text for each in incidents.incidents(timeline))
    assert (
        own == ["n1: BGP session with router up", "n1: BGP session with router down: hold timer expired"] * 5
    )
    assert "up (99 times" in combined
    assert printed(incidents.show, timeline)[0].endswith("failed on n1, with no recovery on record for n1.")
    assert printed(incidents.show, timeline_of(sessions=tuple(flaps[:-1])))[0].endswith("failed on n1.")


@pytest.mark.parametrize("step_s", [0.01, 10])
@pytest.mark.parametrize(("loss", "recovery"), [("limited", "restored"), ("left", "joined")])
def test_the_timeline_names_the_node_that_never_recovered(loss, recovery, step_s):
    losses = [MemberEvent(at=step_s * place, node=node, event=loss) for place, node in enumerate(NODES[:50])]
    recoveries = [replace(each, at=each.at + 500, event=recovery) for each in losses if each.node != "n37"]
    timeline = timeline_of(members=(*losses, *recoveries))
    _, lasting, _ = incidents.incidents(timeline)
    assert lasting.nodes == ("n37",)
    assert lasting.text.endswith("on record")
    assert printed(incidents.show, timeline)[0].startswith("In this period: n37 ")


def test_the_headline_names_an_address_with_two_owners():
    address = AddressHistory("198.19.1.1", (), (Period(0, 10, None), Period(10, 490, ("n1", "n2"))))
    lines = printed(incidents.show, timeline_of(addresses=(address,)))
    assert lines[0] == "In this period: 198.19.1.1 with two owners for up to 8 min."


def test_the_speakers_are_asked_while_a_list_hangs():
    async def collect():
        began = anyio.current_time()
        steps = {}
        cluster = Cluster(100)
        client = answering(cluster.status)
        client.shown = "lab"
        client.list = lambda *_, **__: anyio.sleep_forever()
        async with anyio.create_task_group() as tasks:
            reader = Collector(Where(), client, tasks)
            reader._list_pods = anyio.lowlevel.checkpoint
            reader._list_services = anyio.lowlevel.checkpoint
            reader._speakers = {each.pod.name: each for each in cluster.snapshot().speakers}
            known = await reader.snapshot(lambda step: steps.setdefault(step, anyio.current_time() - began))
        assert steps["asking the Pods: 0 of 100"] == pytest.approx(HEAD_START_S, abs=0.1)
        assert list(known.unread) == ["nodes"]

    run_virtually(collect)


def test_the_page_lists_sampled_speakers_that_did_not_respond_and_metallbs_nodes():
    cluster = Cluster(100, 1, routed=1)
    known = cluster.snapshot()
    (row,) = (seen := overview(known)).addresses
    known = replace(known, speakers=tuple(each for each in known.speakers if each.node != "n3"))
    status = cluster.status("n1", TABLE)
    members = tuple(replace(each, version="" if each.name == "n3" else "1") for each in status.ring.members)
    route = RouteStatus(row.address, row.services, tuple(NODES), True)
    status = replace(status, routes=(route,), ring=replace(status.ring, members=members))
    details = of_address(row, known, seen, {node: status for node in NODES[::5] if node != "n6"})
    (rows,) = (each.rows for each in details.sections if each.title == "No route from")
    assert {node: "MetalLB" in why for node, why in rows if "unknown" in why} == {"n3": True, "n6": False}
