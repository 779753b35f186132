"""A whole run's facts from synthetic records of probe, observer and logs."""

import dataclasses
import json
from typing import Any

import msgspec
import pytest

from chaos import run_figures
from chaos.instruments import log_figures, neighbour_figures, probe_figures, recorder_figures
from chaos.instruments.recorder_figures import FrameRecord
from chaos.results import Run
from tests.unit.chaos.records import FAULT, MAC, MACS, VIP, WALL, observer, probe, tapped, ts

pytestmark = pytest.mark.slow(seconds=2)


def log(node: str, *lines: tuple[float, dict[str, str]]) -> list[log_figures.Entry]:
    return [
        entry
        for after, fields in lines
        for entry in log_figures.read_log(node, json.dumps({"ts": ts(WALL + FAULT + after), **fields}))
    ]


def power_off(**changes: Any) -> Run:
    fields: dict[str, Any] = {
        "vip": VIP,
        "victim": "n2",
        "fault": FAULT,
        "end": 115.0,
        "probe": probe(silent_from=FAULT, silent_until=107.0),
        "observer": observer(
            (0, ("n2",)), (105.0, ()), (107.0, ("n1",)), announced=((104.0, "n1"), (106.99, "n1"))
        ),
        "log": [
            *log("n1", (1.9, {"event": "memberDead", "member": "n2"})),
            *log("n1", (1.95, {"event": "ownerChanged", "ip": VIP, "owner": "n1", "previous": "n2"})),
            *log(
                "n3",
                (0.7, {"event": "memberSuspect", "member": "n2"}),
                (1.8, {"event": "memberDead", "member": "n2"}),
            ),
        ],
        "nodes_by_mac": MACS,
        "detected_by": {"memberDead"},
        **changes,
    }
    return run_figures.assess(run_figures.Evidence(**fields))


def test_power_off() -> None:
    run = power_off()
    assert run.failure is None
    assert (run.owner_before, run.owner_after) == ("n2", "n1")
    assert run.outage_s == pytest.approx(2.01)
    assert (run.sent, run.lost) == (1100, 200)
    assert run.no_owner_s == pytest.approx(2.0)
    assert run.two_owners_s == 0
    assert run.suspected_s == pytest.approx(0.7, abs=1e-5)
    assert run.phases.detected_s == pytest.approx(1.9, abs=1e-5), (
        "the new owner's line, not the first one of all"
    )
    assert run.phases.elected_s == pytest.approx(1.95, abs=1e-5)
    assert run.phases.announced_s == pytest.approx(1.99), "frames before the fault do not count"
    assert run.phases.answered_s == pytest.approx(2.001)


def test_without_an_outage_nothing_is_answered_again() -> None:
    run = power_off(probe=probe(silent_from=0, silent_until=0))
    assert run.outage_s == pytest.approx(0.01)
    assert run.phases.answered_s is None
    assert run.lost == 0


def test_an_address_that_does_not_come_back_is_a_failed_run() -> None:
    run = power_off(
        probe=probe(silent_from=FAULT, silent_until=200), observer=observer((0, ("n2",)), (105.0, ())), log=[]
    )
    assert run.failure == "no answer came after the fault: the address did not come back"
    assert run.outage_s is None
    assert run.owner_after == "n2"
    assert run.phases.detected_s is None


def test_a_packet_record_with_gaps_is_a_failed_run() -> None:
    assert power_off(frames=FrameRecord(lost=0)).failure is None
    assert power_off(frames=FrameRecord(lost=7)).failure == (
        "the machine was too busy: 7 frames passed the tap unread"
    )


@pytest.mark.parametrize(
    ("at", "seconds", "failed"),
    [(FAULT + 3, 0.4, False), (FAULT + 3, 0.6, True), (FAULT + 0.1, 0.6, True), (FAULT, 2.0, False)],
)
def test_a_client_that_stood_still_after_the_fault_is_a_failed_run(
    at: float, seconds: float, failed: bool
) -> None:
    awake = probe(silent_from=0, silent_until=0)
    short = tuple(probe_figures.Late(FAULT + 1 + number, 0.04) for number in range(9))
    run = power_off(probe=dataclasses.replace(awake, late=(*short, probe_figures.Late(at, seconds))))
    assert run.failure == ("the machine was too busy: the client stalled for 0.60 s" if failed else None)


def test_many_short_times_in_which_the_client_did_not_run_hide_nothing_but_are_counted() -> None:
    late = tuple(probe_figures.Late(FAULT + i, 0.2) for i in range(20))
    run = power_off(probe=dataclasses.replace(probe(silent_from=0, silent_until=0), late=late))
    assert run.failure is None
    assert run.starved_s == pytest.approx(2.0), "those of the first ten seconds after the fault"


@pytest.mark.parametrize(
    ("since", "ended", "failed"), [(3.0, {}, True), (-3.0, {}, False), (-3.0, {"n3": FAULT - 4.0}, True)]
)
def test_an_observer_that_stood_still_when_addresses_may_have_moved_is_a_failed_run(
    since: float, ended: dict[str, float], failed: bool
) -> None:
    whole = observer((0, ("n1",)))
    still = (FAULT + since, FAULT + since + 0.58)
    asked = tuple(question for question in whole.questions if not still[0] < question.at < still[1])
    run = power_off(
        probe=probe(silent_from=0, silent_until=0),
        observer=dataclasses.replace(whole, questions=asked),
        ended=ended,
    )
    assert run.failure == ("the machine was too busy: the observer stalled for 0.60 s" if failed else None)


def test_two_owners_while_a_node_returns() -> None:
    run = power_off(
        observer=observer((0, ("n1",)), (108.0, ("n1", "n2")), (108.5, ("n2",)), announced=((108.0, "n2"),)),
        probe=probe(silent_from=0, silent_until=0),
        log=log("n1", (2.5, {"event": "memberJoined", "member": "n2"}))
        + log("n3", (2.0, {"event": "memberJoined", "member": "n2"})),
        detected_by={"memberJoined"},
        comes_back=True,
    )
    assert (run.owner_before, run.owner_after) == ("n1", "n2")
    assert run.two_owners_s == pytest.approx(0.5)
    assert run.no_owner_s == 0
    assert run.phases.detected_s == pytest.approx(2.5, abs=1e-5), "who hands over has to know, not anybody"
    assert run.phases.announced_s == pytest.approx(3.0)


def test_the_reason_of_a_run_that_did_not_settle_is_kept() -> None:
    assert (
        run_figures.assess(
            run_figures.Evidence(
                vip=VIP,
                victim="n2",
                fault=FAULT,
                end=115.0,
                probe=probe(silent_from=FAULT, silent_until=200),
                observer=observer((0, ("n2",))),
                log=[],
                nodes_by_mac=MACS,
                detected_by=(),
            ),
            failure="not at rest within 90 s",
        ).failure
        == "not at rest within 90 s"
    )


def test_settled_misled_and_strays_are_taken_from_the_records() -> None:
    lines = [
        ["f", "announcement", MAC["n1"], "ff:ff:ff:ff:ff:ff", VIP, VIP, FAULT + 1.99],
        ["f", "reply", MAC["n2"], "02:00:00:00:01:02", VIP, "198.18.0.2", FAULT + 2.5],
    ]
    entries = [["n", MAC["n2"], 100.0], ["n", MAC["n1"], FAULT + 2.3]]
    run = power_off(
        victims=("n2",),
        owned={VIP: "n2", "198.18.1.1": "n3"},
        right={VIP: "n1"},
        frames=recorder_figures.parse([json.dumps(line) + "\n" for line in lines]),
        neighbour=neighbour_figures.parse([json.dumps(entry) + "\n" for entry in entries]),
    )
    assert run.back_s == pytest.approx(1.99)
    assert (run.strays, run.moves) == (1, 1)
    assert run.settled_s == pytest.approx(2.0)
    assert run.neighbour_s == pytest.approx(0.31)
    assert run.silent_s == pytest.approx(2.0)
    assert run.waited_s == pytest.approx(0.001, abs=1e-5)
    assert run.whole_s == pytest.approx(1.99)


@pytest.mark.parametrize(("learnt_s", "astray_s"), [(0.4, 0.0), (2.0, 1.5)])
def test_a_client_is_astray_while_its_entry_names_who_does_not_answer_and_another_does(
    learnt_s: float, astray_s: float
) -> None:
    entries = [["n", MAC["n2"], 100.0], ["n", MAC["n1"], FAULT + learnt_s]]
    run = power_off(
        observer=observer((0, ("n1", "n2")), (105.5, ("n1",))),
        right={VIP: "n1"},
        neighbour=neighbour_figures.parse([json.dumps(entry) + "\n" for entry in entries]),
    )
    assert run.astray_s == pytest.approx(astray_s)


@pytest.mark.parametrize(("every_s", "failed"), [(0.12, False), (1.0, True)])
def test_a_cold_client_that_does_not_forget_is_a_failed_run(every_s: float, failed: bool) -> None:
    lines = [["d", at, at] for at in (FAULT + number * every_s for number in range(100))]
    seen = neighbour_figures.parse([json.dumps(line) + "\n" for line in lines])
    said = "the client forgot its neighbour entry 1.1 times a second only, not 4"
    assert power_off(neighbour=seen, cold=True).failure == (said if failed else None)
    assert power_off(neighbour=seen).failure is None


def test_what_the_cold_client_s_own_kernel_threw_away_is_not_lost() -> None:
    answering = probe(silent_from=FAULT + 1.0, silent_until=FAULT + 1.03)
    deletions = [FAULT + 0.0005 + number * 0.1 for number in range(50)]
    lines = [["d", at, at + 0.05] for at in deletions]
    seen = neighbour_figures.parse([json.dumps(line) + "\n" for line in lines])
    lost = power_off(probe=answering, neighbour=seen)
    cold = power_off(probe=answering, neighbour=seen, cold=True)
    assert (lost.lost, cold.lost) == (3, 1)
    assert cold.sent == lost.sent - 2


def test_a_return_moves_addresses_on_purpose() -> None:
    run = power_off(
        victims=("n2",), owned={VIP: "n2"}, frames=recorder_figures.FrameRecord(), comes_back=True
    )
    assert (run.back_s, run.strays, run.moves) == (None, None, None)
    assert run.misplaced is None, "nobody said whose it has to be"


def test_addresses_of_any_node_count_as_moved() -> None:
    owned = {VIP: "n2", "198.18.1.1": "n3", "198.18.1.2": "n1"}
    seen = tapped((2.0, "announcement", "n1", "198.18.1.1"), (3.0, "announcement", "n3", "198.18.1.1"))
    run = power_off(victims=("n2",), owned=owned, frames=seen)
    assert run.moves == 1, "not one of the victim's"
    assert power_off(victims=("n2",), owned=owned, frames=tapped()).moves == 0


@pytest.mark.parametrize("comes_back", [False, True])
def test_who_announced_last_is_compared_with_the_election(comes_back: bool) -> None:
    owned = {VIP: "n2", "198.18.1.1": "n3"}
    right = {VIP: "n1", "198.18.1.1": "n3"}
    moved = (1.99, "announcement", "n1", VIP)
    fields = {"victims": ("n2",), "owned": owned, "right": right, "comes_back": comes_back}
    assert power_off(frames=tapped(moved), **fields).misplaced == 0
    assert power_off(frames=tapped(), **fields).misplaced == 1
    wrong = (3.0, "announcement", "n1", "198.18.1.1")
    assert power_off(frames=tapped(moved, wrong), **fields).misplaced == 1, "the observer did not ask for it"
    late = (20.0, "announcement", "n2", VIP)
    assert power_off(frames=tapped(moved, late), **fields).misplaced == 0, "after the end"


def test_only_addresses_that_were_asked_for_can_be_seen_to_settle() -> None:
    run = power_off(victims=("n2",), owned={VIP: "n2"}, right={VIP: "n1", "198.18.1.1": "n3"})
    assert run.settled_s == pytest.approx(2.0)
    assert power_off(victims=("n2",), owned={VIP: "n2"}, right={VIP: "n3"}).settled_s is None


def test_a_stray_frame_after_a_later_stall_counts() -> None:
    seen = tapped(
        (0.5, "announcement", "n1", VIP),
        (0.8, "probe", "n2", VIP),
        (2.5, "announcement", "n1", VIP),
        (2.8, "reply", "n2", VIP),
    )
    fields = {"victims": ("n2",), "owned": {VIP: "n2"}, "frames": seen}
    assert power_off(stalls=(FAULT,), **fields).strays == 0
    assert power_off(stalls=(FAULT, FAULT + 2.0), **fields).strays == 1


def test_behind_a_router_the_outage_is_that_of_the_last_flow() -> None:
    """Of two flows one loses what is sent within two seconds; the other is answered all the time."""
    every = probe(silent_from=0, silent_until=0)
    answered = tuple(one for one in every.answered if one.number % 2 or not FAULT <= one.at < FAULT + 2)
    start = msgspec.structs.replace(every.start, sources=(5001, 5002))
    seen = dataclasses.replace(every, start=start, answered=answered)
    run = power_off(probe=seen, ways={5001: "n2", 5002: "n1"})
    assert run.outage_s == run.phases.answered_s == pytest.approx(2.001)
    assert run.flows == {"5001 by n2": run.outage_s}
    for_ever = dataclasses.replace(seen, answered=tuple(one for one in answered if one.number % 2))
    assert power_off(probe=for_ever, ways={5001: "n2", 5002: "n1"}).outage_s is None


def test_where_no_address_has_an_owner_none_is_misplaced() -> None:
    assert power_off(frames=FrameRecord(lost=0)).misplaced == 0


def test_of_two_addresses_of_a_service_the_worse_one_counts() -> None:
    four = power_off()
    late = power_off(probe=probe(silent_from=FAULT, silent_until=108.0))
    six = msgspec.structs.replace(late, vip="2001:2:0:1::1:0", neighbour_s=0.4, waited_s=0.001)
    run = run_figures.together([msgspec.structs.replace(four, neighbour_s=0.7, waited_s=0.002), six])
    assert run.vip == six.vip
    assert run.outage_s == six.outage_s > four.outage_s
    assert (run.sent, run.lost) == (four.sent + six.sent, four.lost + six.lost)
    assert (run.neighbour_s, run.waited_s) == (0.7, 0.002)
    assert run.facts == {"outage_ipv4_s": four.outage_s, "outage_ipv6_s": six.outage_s}
    assert run.failure is None
    assert run_figures.together([four]) == four


def test_what_is_not_reached_or_fails_through_one_address_does_so_for_both() -> None:
    good = msgspec.structs.replace(power_off(), neighbour_s=0.1)
    astray = msgspec.structs.replace(good, neighbour_s=None)
    assert run_figures.together([good, astray]).neighbour_s is None
    failed = msgspec.structs.replace(good, outage_s=None, failure="the address did not come back")
    run = run_figures.together([good, failed])
    assert (run.outage_s, run.failure) == (None, "the address did not come back")
