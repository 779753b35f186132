"""A pause, a cut or a restart of the switch is one entry with its length, and says only what the journals show.

The files in `recorded` are the journals of two labs with 12 addresses. The seven nodes ran on an overloaded machine.
"""

import json
from functools import cache
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from tests.unit.vipring.timeline.cluster import Cluster
from vipring.cli import app
from vipring.history.incidents import incidents
from vipring.history.journals import Copy, Journals
from vipring.history.merge import merge
from vipring.history.select import select, until
from vipring.kube import bundlefile
from vipring.ui.documents import history

RECORDED = Path(__file__).with_name("recorded")
THREE = ("n1", "n2", "n3")
SEVEN = tuple(f"n{number}" for number in range(1, 8))
FAULTS = {
    "three-nodes": [
        (1798731912.35, 2.05, "paused", ("n1",)),
        (1798731924.87, 3.03, "cutOff", ("n2",)),
        (1798731943.15, 10.05, "noCarrier", THREE),
        (1798731963.76, 10.04, "cutOff", THREE),
        (1798731988.63, 8.03, "paused", ("n3",)),
        (1798732007.18, 8.04, "cutOff", ("n1",)),
    ],
    "seven-nodes": [
        (1798732332.63, 10.24, "cutOff", SEVEN),
        (1798732359.04, 6.19, "noCarrier", SEVEN),
        (1798732386.66, 2.42, "cutOff", SEVEN),
        (1798732421.85, 7.11, "cutOff", ("n7",)),
    ],
}
"""What the lab did: when, for how long, and to which nodes."""


class Bundle(msgspec.Struct):
    journals: Journals


@cache
def journals(name="three-nodes"):
    return bundlefile.read(RECORDED / f"{name}.json.gz", Bundle).journals


def around(number, name="three-nodes", source=None):
    """The timeline from one fault until the next."""
    starts = [at - 1 for at, *_ in FAULTS[name]] + [journals(name).wall]
    return until(merge(source or journals(name), starts[number]), starts[number + 1])


def texts(timeline):
    return [each.text for each in incidents(timeline)]


def without(node, *logs):
    """The journals of three nodes, in which one has recorded nothing in these logs."""
    runs = (
        replace(run, **{log: replace(getattr(run, log), entries=()) for log in logs})
        if run.node == node
        else run
        for run in journals().runs
    )
    return replace(journals(), runs=tuple(runs))


@pytest.mark.parametrize("name", FAULTS)
def test_each_fault_is_one_interruption_with_its_length(name):
    found = merge(journals(name), 0).interruptions
    assert [(each.kind, each.nodes) for each in found] == [each[2:] for each in FAULTS[name]]
    for each, (at, seconds, kind, nodes) in zip(found, FAULTS[name], strict=True):
        assert each.at == pytest.approx(at, abs=0.3)
        assert each.all_nodes == (len(nodes) > 1)
        # No journal has the carrier's return, and the overloaded ring needed seconds for its first contact.
        late_s = 5.5 if (kind, nodes) == ("noCarrier", SEVEN) else 0.5
        assert seconds <= each.seconds <= seconds + late_s


def test_a_restart_of_the_switch_is_one_line():
    assert [(each.text, each.detail) for number in (2, 3) for each in incidents(around(number))] == [
        (
            "all 3 nodes lost their links for 10.2 s: the carrier dropped",
            "12 addresses announced again after 10.2 s; no speaker restarted",
        ),
        (
            "all 3 nodes lost their links for 10.4 s: their speakers ran, but no other host answered",
            "12 addresses announced again after 10.5 s, last move after 15.7 s; no speaker restarted",
        ),
    ]


def test_the_slow_recovery_of_a_larger_ring_adds_only_its_second_owners():
    assert texts(around(1, "seven-nodes")) == [
        "all 7 nodes lost their links for 8.4 s to 11.2 s: the carrier dropped",
        "5 addresses had two owners for 0.94 s, among n1, n2, n4 and 1 more",
    ]


def test_a_pause_keeps_the_lines_of_its_moves():
    assert texts(around(0)) == [
        "n1: paused for 2.1 s: its speaker did not run, and the others got no answer",
        "4 addresses moved from n1 to n2, n3: n1 stopped answering; 0.57 s to 0.59 s without an owner",
        "4 addresses moved from n2, n3 to n1: the speaker on n1 had stalled; no gap",
    ]


def test_the_verdicts_of_a_node_that_is_cut_off_are_called_its_own():
    first, *moves = incidents(around(5))
    assert first.text == "n1: cut off for 8.2 s: its speaker ran, but no other host answered"
    assert (
        first.detail == "declared dead after 2.1 s; its speaker took n2, n3 for dead; back without a restart"
    )
    assert [each.kind for each in moves] == ["outage", "move"]


@pytest.mark.parametrize(
    ("number", "text"),
    [
        (0, "2.2 s: the other speakers got no answer, so it was paused or cut off"),
        (5, "8.2 s: its speaker ran, but the ring's packets did not get through"),
    ],
)
def test_without_the_nodes_own_entries_only_its_view_of_the_ring_rules_out_a_pause(number, text):
    found = around(number, source=without("n1", "local", "claims"))
    assert [each.nodes for each in found.interruptions] == [("n1",)]
    assert texts(found)[0] == f"n1: unreachable for at least {text}"


def test_a_node_whose_journal_is_lost_may_have_rebooted():
    lost = replace(journals(), runs=journals().runs[1:])
    assert not around(0, source=lost).interruptions
    assert texts(around(0, source=lost))[0].startswith("n1: declared dead")


def test_a_node_that_recorded_nothing_is_not_among_all_that_lost_their_links():
    found = around(2, source=without("n3", "local", "claims", "members"))
    assert [(each.nodes, each.all_nodes) for each in found.interruptions] == [(("n1", "n2"), False)]


def test_a_node_that_is_no_witness_and_has_no_address_counts_too():
    runs = (replace(run, members=Copy()) if run.node == "n3" else run for run in journals("seven-nodes").runs)
    (found,) = around(1, "seven-nodes", replace(journals("seven-nodes"), runs=tuple(runs))).interruptions
    assert (found.nodes, found.all_nodes) == (SEVEN, True)


def test_a_period_may_end_within_an_interruption():
    at = FAULTS["three-nodes"][2][0]
    (line,) = incidents(until(around(2), at + 9.0))
    assert (line.text, line.detail) == (
        "all 3 nodes lost their links for 9.0 s so far: the carrier dropped",
        "12 addresses left without an owner",
    )
    assert texts(until(merge(journals(), at + 9.0), at + 15.0))[0].startswith("all 3 nodes lost their links")


def test_names_narrow_the_entries():
    found = merge(journals(), 0)
    assert [each.nodes for each in select(found, "n3").interruptions] == [THREE, THREE, ("n3",), ("n1",)]
    (line,) = incidents(select(around(2), "echo-11"))
    assert line.detail.startswith("198.18.1.10 (default/echo-11) announced again after 10.2 s")


def test_the_page_finds_the_line_by_any_node_or_service():
    (row,) = history(around(2)).lines
    assert row.names >= {*THREE, "default/echo-11"}
    assert len(set(row.moved)) == 12


def test_the_json_keeps_what_the_text_leaves_out():
    words = ["timeline", "--json", "--from", str(RECORDED / "three-nodes.json.gz")]
    document = json.loads(CliRunner().invoke(app, words).stdout)
    switch = document["interruptions"][2]
    members, moves = (
        [each for each in document[key] if 0 <= each["at"] - switch["at"] < 11]
        for key in ("members", "moves")
    )
    assert {each["node"] for each in members if each["event"] == "dead"} == set(THREE)
    assert [wait["reasons"] for each in moves for wait in each["waits"]] == [["cutOff"]] * 12


def test_a_reboot_is_no_interruption():
    cluster = Cluster()
    cluster.kill("n1")
    cluster.now += 2
    cluster.start("n1")
    assert not cluster.collect_timeline().interruptions


class Script:
    """Writes entries into real journals. Times count from the fault."""

    def __init__(self, nodes):
        self.cluster = Cluster(nodes, services=0)

    def write(self, node, method, *arguments, at, **more):
        process = self.cluster.up[node]
        times = (process.boot + 100.0 + each for each in (at if isinstance(at, tuple) else (at,)))
        getattr(process.journal, method)(*arguments, *times, **more)

    def record_deafness(self, node, start, end):
        self.write(node, "record_deafness", at=(start, end))
        self.write(node, "tick", at=end + 1)

    def record_verdict(self, witness, node, at, back=None):
        self.write(witness, "record_member", node, "memberDead", "", at=at)
        if back is not None:
            self.write(witness, "record_member", node, "memberJoined", "", at=back)

    def finish_and_read(self):
        self.cluster.now = 128.0
        return texts(replace(self.cluster.collect_timeline(), unwitnessed=()))


def test_a_speaker_that_stalls_on_a_running_node_is_no_pause():
    script = Script(3)
    script.write("n1", "record_stall", "a stall", at=0.0)
    script.record_deafness("n1", 0.0, 6.0)
    for witness in ("n2", "n3"):
        script.write(witness, "record_heard", "n1", at=0.0, delays=["kernelAnswers"])
        script.record_verdict(witness, "n1", 3.0, back=6.1)
    assert script.finish_and_read() == ["n1: stalled (a stall)", "n1: declared dead", "n1: joined the ring"]


def test_the_survivor_of_two_is_not_cut_off_although_it_hears_nobody():
    script = Script(2)
    script.record_deafness("n1", 0.0, 5.0)
    script.record_verdict("n1", "n2", 5.0)
    del script.cluster.up["n2"]
    assert script.finish_and_read() == ["n2: declared dead"]


@pytest.mark.parametrize(("back", "length"), [(10.0, "10.4 s"), (None, "30.4 s so far")])
def test_of_two_nodes_that_hear_nobody_either_may_have_its_link(back, length):
    script = Script(2)
    for node, other in (("n1", "n2"), ("n2", "n1")):
        script.record_deafness(node, 0.0, 5.0)
        script.record_verdict(node, other, 5.0, back)
    assert script.finish_and_read() == [
        f"n1, n2: cut off for {length}: their speakers ran, but no other host answered"
    ]


def test_a_death_during_the_recovery_keeps_its_lines():
    script = Script(3)
    cluster = script.cluster
    cluster.add(*range(6))
    for node in THREE:
        script.record_deafness(node, 2.0, 6.0)
    cluster.now = 109.0
    cluster.kill("n1")
    *_, switch, death, move = script.finish_and_read()
    assert (switch.partition(" for ")[0], death) == ("n2, n3: cut off", "n1: declared dead")
    assert "n1 stopped answering" in move


def test_a_few_lost_probes_are_no_loss_of_all_links():
    script = Script(3)
    for node in THREE:
        script.record_deafness(node, 0.0, 0.3)
    assert script.finish_and_read() == []
