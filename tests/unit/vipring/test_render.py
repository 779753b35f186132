"""Tables of large clusters: nothing that they have to say is lost, however narrow the terminal is."""

import io
from datetime import UTC, datetime
from pathlib import Path

import msgspec
import pytest
from rich.console import Console

from speaker.ringstatus import MemberStatus, OutsiderStatus, RingStatus
from speaker.status import ServiceDiagnosis, SpeakerStatus
from tests.clusters import Cluster
from tests.unit.vipring.query import logs
from tests.unit.vipring.query.answers import line
from vipring import tables
from vipring.plan import render as renderplan
from vipring.plan.planner import Allocation, OwnerPlan, PlanResult
from vipring.query import renderexplain, rendermembers

NODES = [
    f"worker-{number:03}.rack-{number // 20:02}.hall-1.cluster.example.internal" for number in range(200)
]
VICTIM = NODES[7]
LATE = NODES[11]
CUT_OFF = NODES[150]

WIDTHS = pytest.mark.parametrize("width", [80, 200])


def printed(width: int) -> tuple[Console, io.StringIO]:
    out = io.StringIO()
    return Console(file=out, width=width), out


@pytest.fixture(scope="module")
def lines() -> list[str]:
    """200 members see each other come, and all but two see one of them die within the second."""
    by_node = [
        (name, [line("01", name, "memberJoined", other) for other in NODES if other != name])
        for name in NODES
    ]
    for number, (name, log) in enumerate(by_node):
        if name not in (VICTIM, LATE, CUT_OFF):
            log.append(line(f"10.{number:03}", name, "memberDead", VICTIM))
        elif name == LATE:
            log.append(line("25.5", name, "memberDead", VICTIM))
    return [text for _, log in by_node for text in log]


def test_the_history_of_200_observers(lines: list[str]) -> None:
    assert logs.story(lines)[-1] == (
        f"{VICTIM}: declared dead; seen by {', '.join(NODES[:3])} and 195 more; {LATE}, {CUT_OFF} disagreed"
    )


def test_what_200_observers_held_at_a_moment(lines: list[str]) -> None:
    header, *rows = [
        row.rstrip() for row in logs.printed(lines, "--at", "2026-11-22T12:00:20+02:00").splitlines()
    ]
    assert header.split() == ["MEMBER", "STATE", "SEEN", "BY"]
    assert {row.split()[0] for row in rows if ".internal" in row} == set(NODES)
    alive, dead = (row for row in rows if row.startswith(VICTIM))
    assert alive.split(maxsplit=2)[1:] == ["alive", f"! 2: {LATE} 10:00:01.000, {CUT_OFF} 10:00:01.000"]
    assert dead.split(maxsplit=2)[1:] == [
        "dead",
        f"197: first {NODES[0]} 10:00:10.000, last {NODES[199]} 10:00:10.199",
    ]
    assert rows[-2:] == ["! observers disagree", "at 2026-11-22 10:00:20.000 UTC"]


def test_as_many_on_one_side_as_on_the_other() -> None:
    lines = [line("01", "n1", "memberJoined", "n3"), line("02", "n2", "memberDead", "n3")]
    assert logs.printed(lines, "--at", "2026-11-22T10:00:05Z").count("! 1: ") == 2


def test_a_dead_member_has_no_round_trip_time() -> None:
    members = tuple(
        MemberStatus(state, "198.18.0.11", 7946, state, 1, "0.1.0", "2026-11-22T10:00:00Z", rtt_ms=0.6)
        for state in ("alive", "suspect", "dead", "left")
    )
    status = msgspec.json.decode(Path(__file__).with_name("status.json").read_bytes(), type=SpeakerStatus)
    console, out = printed(200)
    rendermembers.members(
        console, msgspec.structs.replace(status, ring=RingStatus(True, members)), Cluster().now
    )
    assert [row.split()[0] for row in out.getvalue().splitlines() if "0.6ms" in row] == ["alive", "suspect"]


@WIDTHS
def test_the_ring_of_200_members(width: int) -> None:
    console, out = printed(width)
    watched = [
        MemberStatus(
            name, "198.18.0.11", 7946, "alive", 1, "0.1.0", "2026-11-22T10:00:00Z", watchers=(*NODES[:3],)
        )
        for name in NODES
    ]
    recorded = Path(__file__).with_name("status.json").read_bytes()
    status = msgspec.json.decode(recorded, type=SpeakerStatus)
    status = msgspec.structs.replace(status, ring=RingStatus(True, tuple(watched)))
    rendermembers.members(console, status, datetime(2026, 11, 22, 10, 0, 9, tzinfo=UTC))
    header, *rows = [row.rstrip() for row in out.getvalue().splitlines()]
    assert " ".join(header.split()).endswith("VERSION RTT WATCHERS SINCE LAST EVENT")
    assert [row.split() for row in rows[:200]] == [
        [name, "alive", "1", "198.18.0.11:7946", "0.1.0", "-", *NODES[:3], "9s", "-"] for name in NODES
    ]


def test_a_segment_that_many_have_lost_is_one_line() -> None:
    console, out = printed(80)
    lost = [
        MemberStatus(
            f"n{number}", "198.18.0.11", 7946, "alive", 1, "0.1.0", "2026-11-22T10:00:00Z", lost=prefixes
        )
        for number in range(12)
        for prefixes in (("198.18.0.0/16", "0.0.0.0/0") if number == 3 else ("198.18.0.0/16",),)
    ]
    recorded = Path(__file__).with_name("status.json").read_bytes()
    status = msgspec.json.decode(recorded, type=SpeakerStatus)
    status = msgspec.structs.replace(status, ring=RingStatus(True, tuple(lost)))
    rendermembers.members(console, status, datetime(2026, 11, 22, 10, 0, 9, tzinfo=UTC))
    assert [line for line in out.getvalue().splitlines() if "no working link" in line] == [
        "no working link to any IPv4 segment: n3",
        "no working link to 198.18.0.0/16: n0, n1, n2, n3, n4, n5, n6, n7, n8, n9 and 2 more",
    ]


@WIDTHS
def test_sentences_are_not_folded_and_keep_their_brackets(width: int) -> None:
    console, out = printed(width)
    tables.say(console, "API server at https://[fd00::1]:6443 " + "x" * 300)
    assert out.getvalue() == "API server at https://[fd00::1]:6443 " + "x" * 300 + "\n"


def test_age_of_a_moment_in_the_future() -> None:
    assert tables.age("2026-11-22T10:00:01Z", datetime(2026, 11, 22, 10, 0, 0, tzinfo=UTC)) == "0s"


FORGED = "web\nerror: forged\x1b[31m\u202e" + "x" * 100_000


def test_a_plan_keeps_users_text_on_its_line_and_short():
    allocation = Allocation([], None, FORGED)
    result = PlanResult({f"default/{FORGED}": allocation, "default/b": allocation}, {}, [FORGED], [FORGED])
    console, out = printed(80)
    renderplan.plan(console, result)
    lines = out.getvalue().splitlines()
    assert len(lines) == 7
    assert not any(line.startswith("error: forged") for line in lines)
    assert "\x1b" not in out.getvalue()
    assert len(out.getvalue()) < 30_000


def test_a_status_keeps_users_text_on_its_line_and_short():
    recorded = Path(__file__).with_name("status.json").read_bytes()
    status = msgspec.json.decode(recorded, type=SpeakerStatus)
    member = MemberStatus(FORGED, FORGED, 7946, "alive", 1, FORGED, FORGED)
    diagnosis = ServiceDiagnosis(FORGED, "ipNotAllowed", addresses=(FORGED,), notes=(FORGED,))
    status = msgspec.structs.replace(status, ring=RingStatus(True, (member,)), service=diagnosis)
    console, out = printed(80)
    rendermembers.members(console, status, datetime(2026, 11, 22, 10, 0, 9, tzinfo=UTC))
    renderexplain.explain(console, FORGED, status, [], {})
    assert not any(line.startswith("error: forged") for line in out.getvalue().splitlines())
    assert "\x1b" not in out.getvalue()
    assert len(out.getvalue()) < 60_000


def test_of_many_excluded_nodes_a_few_are_named_for_each_reason():
    excluded = {f"n{number:03}": "noLocalEndpoints" for number in range(198)} | {"n198": "speakerNotAlive"}
    result = PlanResult(
        {"a/b": Allocation(["198.18.1.1"], "lan", None)},
        {"198.18.1.1": OwnerPlan("n199", ["n199"], excluded)},
        [],
    )
    console, out = printed(80)
    renderplan.plan(console, result)
    row = next(line for line in out.getvalue().splitlines() if line.startswith("198.18.1.1"))
    assert row.split(maxsplit=3)[3] == "n000,n001,n002 and 195 more noLocalEndpoints  n198 speakerNotAlive"


def test_speakers_that_cannot_be_reached_are_named_but_not_all_of_a_large_one():
    recorded = Path(__file__).with_name("status.json").read_bytes()
    status = msgspec.json.decode(recorded, type=SpeakerStatus)
    outsiders = tuple(
        OutsiderStatus(name, "198.18.0.11", "port 7946 is closed", "2026-11-22T10:00:00Z") for name in NODES
    )
    ring = msgspec.structs.replace(status.ring, outsiders=outsiders)
    console, out = printed(80)
    rendermembers.members(
        console, msgspec.structs.replace(status, ring=ring), datetime(2026, 11, 22, 10, 0, 9, tzinfo=UTC)
    )
    lines = [line for line in out.getvalue().splitlines() if line.startswith("cannot talk to")]
    assert lines[0] == f"cannot talk to the speaker on {NODES[0]} (198.18.0.11): port 7946 is closed, for 9s"
    assert lines[-1] == "cannot talk to 190 other speakers either"
    assert len(lines) == 11


def test_an_ipv6_member_has_its_address_in_brackets() -> None:
    member = MemberStatus("n1", "2001:2:0:1::b", 7946, "alive", 1, "", Cluster().ago())
    status = msgspec.structs.replace(Cluster().status("n1"), ring=RingStatus(True, (member,)))
    console, out = printed(200)
    rendermembers.members(console, status, Cluster().now)
    assert "[2001:2:0:1::b]:7946" in out.getvalue().split()
