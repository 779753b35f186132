"""How often a suspect is probed, and which evidence makes it dead or alive."""

from itertools import pairwise

import pytest

from reporter.core import Ended, Reported
from reporter.detector import FAST_S, FRESH_S, HEARD_S, PATIENT_S, PROMPT_S, SETTLE_S, SLOW_S, Reconnect
from reporter.probes import NO_PORT, RETRY_S, Answer, Probe
from reporter.speakers import FOLLOWED, Ask
from tests.unit.reporter.core_bench import MARKED, ROUND_TRIP_S, Bench


def near(seconds):
    return pytest.approx(seconds, abs=5 * ROUND_TRIP_S)


def probed(bench, node):
    return bench.times(Probe, node=node, pod="")


def pauses(bench, node):
    return [second - first for first, second in pairwise(probed(bench, node))]


def wait_for(bench, kind, seconds=10):
    """How long it takes until such an output, or None."""
    began = bench.now
    found = bench.run(seconds, lambda: bench.seen(kind))
    return bench.now - began if found else None


def step_detector(bench):
    return bench.core.detector.step(["n3"], bench.now)


def hear(bench, *nodes):
    for node in nodes:
        bench.core.receive_answer(Probe(node, node, 7472), bench.now)


def test_a_silent_node_is_dead_after_three_quick_probes_and_is_later_probed_slowly():
    bench = Bench().start().cut("n3")
    bench.run(2 * HEARD_S)
    times = probed(bench, "n3")
    assert (bench.times(Reconnect), bench.times(Reported)) == (times[:1], [near(times[2])])
    for at, pause_s in zip(times, pauses(bench, "n3"), strict=False):
        assert pause_s == near(FAST_S if at - times[0] < PROMPT_S else SLOW_S)
    assert probed(bench, "n2")[0] == times[1]
    assert HEARD_S - 2 * SLOW_S <= min(pauses(bench, "n2")) <= max(pauses(bench, "n2")) < HEARD_S


@pytest.mark.parametrize(
    ("probe", "after_s", "stays_dead"),
    [
        (Probe("n3", "n3", 7472), 3, True),
        (Probe("n3", "n3", 7472), 6 + SETTLE_S, False),
        (Probe("n3", "p3", 80, "p3", "d"), 3, False),
    ],
)
def test_another_machine_may_answer_at_a_dead_nodes_address_until_its_grace_period_is_over(
    probe, after_s, stays_dead
):
    bench = Bench().start().cut("n3")
    bench.run(after_s)
    assert step_detector(bench).dead == {"n3"}
    bench.core.receive_answer(probe, bench.now, Answer.RESET)
    assert ("n3" in step_detector(bench).dead) == stays_dead


def test_a_majority_that_answers_at_once_saves_none_of_the_three_probes():
    bench = Bench().start()
    hear(bench, "n3")
    wait_for(bench.cut("n3"), Probe)
    hear(bench, "n1", "n2")
    assert wait_for(bench, Reported) == near(2 * FAST_S)
    bench.run(SLOW_S)
    assert bench.times(Ask, node="n3") == []


def test_the_speakers_must_agree_again_after_the_last_probe():
    bench = Bench().start().cut("n3")
    bench.run(1.5 * FAST_S)
    bench.mute.add("n2")
    assert wait_for(bench, Reported, SLOW_S) is None


def test_a_suspect_that_answers_is_probed_ever_more_rarely_and_costs_one_reconnect():
    bench = Bench().start()
    bench.dead = {"n3"}
    bench.delay_s["n3"] = FAST_S / 4
    bench.run(8 * PATIENT_S)
    found = [round(each, 6) for each in pauses(bench, "n3")]
    assert (found[0], found[-1], found) == (SLOW_S, PATIENT_S, sorted(found))
    assert (len(bench.seen(Reconnect)), probed(bench, "n2"), bench.times(Ask, node="n3", after=None)) == (
        1,
        [],
        [],
    )
    wait_for(bench.cut("n3"), Reported)
    assert bench.times(Reconnect) == probed(bench, "n3")[1:2]


def test_a_mark_makes_the_probes_of_a_suspect_frequent_again():
    bench = Bench().start()
    bench.dead = {"n3"}
    bench.run(3)
    bench.change("p3", **MARKED)
    bench.run(PATIENT_S + SLOW_S)
    assert pauses(bench, "n3")[0] == near(SLOW_S)


@pytest.mark.parametrize("delay_s", [0.22, 0.42])
@pytest.mark.parametrize("from_the_start", [False, True])
def test_a_slow_node_gets_twice_its_delay_to_answer(delay_s, from_the_start):
    bench = Bench()
    bench.delay_s["n3"] = delay_s if from_the_start else ROUND_TRIP_S
    bench.start().cut("n3")
    if not from_the_start:
        bench.mute = {"n2", "n3"}
        bench.run(delay_s)
        hear(bench, "n3")
        bench.cut("n3")
    waited_s = wait_for(bench, Reported)
    assert 2 * delay_s < waited_s < 2 * delay_s + 2 * FAST_S
    assert probed(bench, "n2")[0] > probed(bench, "n3")[0] + 2 * delay_s


@pytest.mark.parametrize("missing", ["silent", "mute"])
@pytest.mark.parametrize(("late_s", "settle_s"), [(PROMPT_S - 1.5 * SLOW_S, 0), (PROMPT_S, SETTLE_S)])
def test_late_evidence_must_settle(missing, late_s, settle_s):
    bench = Bench()
    bench.delay_s["n3"] = ROUND_TRIP_S if settle_s else PROMPT_S / 5
    getattr(bench.start().cut("n3"), missing).add("n2")
    assert wait_for(bench, Reported, late_s) is None
    waited_s = wait_for(bench.cut("n3"), Reported)
    assert settle_s < waited_s < settle_s + 3 * SLOW_S
    evidence_at = bench.times(Probe if missing == "silent" else Ask, node="n2")[0]
    assert evidence_at < probed(bench, "n3")[-1] < bench.now, "a last probe follows the evidence"


@pytest.mark.parametrize(("missing", "valid_s"), [("silent", HEARD_S), ("mute", FRESH_S)])
def test_a_death_lapses_with_its_evidence_and_must_then_settle(missing, valid_s):
    bench = Bench().start().cut("n3")
    wait_for(bench, Reported)
    getattr(bench, missing).add("n2")
    for seconds, dead in (valid_s - 2 * FAST_S, {"n3"}), (3 * FAST_S, set()):
        bench.run(seconds)
        assert step_detector(bench).dead == dead
    for seconds, dead in (SETTLE_S, set()), (3 * SLOW_S, {"n3"}):
        bench.cut("n3").run(seconds)
        assert step_detector(bench).dead == dead


def test_half_of_the_nodes_are_no_majority_and_only_the_unheard_are_called_again():
    bench = Bench(4).start().cut("n3")
    bench.silent.add("n4")
    assert wait_for(bench, Reported, PROMPT_S) is None
    assert len(probed(bench, "n2")) == 1
    assert SLOW_S <= min(pauses(bench, "n4")) < 2 * SLOW_S


def test_a_second_death_is_found_as_fast_as_the_first_and_a_majority_ends_the_calls():
    bench = Bench(7).start()
    bench.silent = {"n3", "n4", "n5"}
    for node in "n3", "n4":
        bench.dead.add(node)
        assert wait_for(bench, Reported) < 3 * FAST_S
    bench.run(2 * SLOW_S)
    assert probed(bench, "n5") == []


def test_the_test_for_a_proxy_is_no_sign_of_life():
    bench = Bench().start().cut("n3")
    wait_for(bench, Reported)
    bench.core.receive_answer(Probe("n3", "n3", NO_PORT), bench.now, Answer.RESET)
    assert step_detector(bench).dead == {"n3"}


@pytest.mark.parametrize(
    ("missing", "nodes", "valid_s"),
    [
        ("silent", ["n3"], FRESH_S),
        ("mute", ["n3"], FRESH_S),
        ("dead", ["n3"], 0),
        ("silent", ["n1", "n2"], HEARD_S),
    ],
)
def test_a_return_needs_recent_answers_of_the_node_its_speaker_the_ring_and_a_majority(
    missing, nodes, valid_s
):
    bench = Bench().start().cut("n3")
    wait_for(bench, Reported)
    bench.change("p3", **MARKED)
    getattr(bench.cut(), missing).update(nodes)
    assert wait_for(bench, Ended, 1) is None
    assert wait_for(bench.cut(), Ended, PATIENT_S)
    getattr(bench, missing).update(nodes)
    bench.run(valid_s + PATIENT_S)
    assert not bench.run(PATIENT_S, lambda: step_detector(bench).returned)


def test_the_answer_of_its_speaker_does_not_replace_that_of_the_node():
    bench = Bench().start().cut("n3")
    wait_for(bench, Reported)
    bench.cut().silent.add("n3")
    bench.run(SLOW_S)
    bench.core.receive_member_list(Ask("n3", "n3", bench.now), bench.member_list("n3"), bench.now)
    for nodes, returned in (["n1", "n2"], {}), (["n3"], {"n3": "boot"}):
        hear(bench, *nodes)
        assert step_detector(bench).returned == returned


def test_a_routine_probe_also_asks_the_speaker_of_a_node_without_pods():
    bench = Bench()
    bench.delete("p3")
    bench.start()
    assert bench.times(Ask, node="n3", after=None) == probed(bench, "n3") != []


def test_a_new_slice_brings_the_probes_of_all_its_nodes_forward():
    bench = Bench().start()
    bench.add_slice("t", bench.add_pod("a", "n2"), bench.add_pod("b", "n3"))
    wait_for(bench, Probe)
    assert {each.node for each in bench.seen(Probe)} == {"n2", "n3"}


def test_nodes_that_rejoin_the_ring_are_probed_soon():
    bench = Bench(5).start().cut("n3", "n4")
    bench.run(PROMPT_S + SLOW_S)
    wait_for(bench, Probe)
    began = bench.now
    bench.cut().run(2 * RETRY_S)
    for node in "n3", "n4":
        assert probed(bench, node)[0] == near(began + FAST_S)
        assert probed(bench, node)[-1] > bench.times(Ended)[-1], "a routine probe follows"


def test_the_list_of_a_speaker_that_is_not_polled_causes_no_probe():
    bench = Bench(FOLLOWED + 1).start()
    (spare,) = {*bench.nodes} - {*bench.core.detector.speakers.followed}
    for dead in {*bench.nodes}, set():
        bench.dead = dead
        bench.core.receive_member_list(Ask(spare, spare, bench.now), bench.member_list(spare), bench.now)
    assert wait_for(bench, Probe, 2 * RETRY_S) is None


def test_a_node_that_is_not_ready_is_neither_probed_nor_an_obstacle():
    bench = Bench()
    bench.silent = {"n3"}
    bench.start().run(5 * RETRY_S)
    detector = bench.core.detector
    assert (detector.unreachable(), detector.reportable()) == ((["n3"], []), ["n2", "n3"])
    assert wait_for(bench.cut("n3"), Reported, 1) is None, "it has never answered"
    bench.change("n3", ready_since=None)
    assert wait_for(bench, Probe) is None
    assert (detector.unreachable(), detector.reportable()) == (([], []), ["n2"])
