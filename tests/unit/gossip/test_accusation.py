"""When a monitor accuses a silent member. Each row lists how its evidence differs from that of a power cut."""

import pytest
from msgspec.structs import replace

from gossip.fastconfig import FastLaneConfig
from gossip.fastlane.accusation import Decision, Evidence, decide, delay_reasons
from gossip.fastlane.watch import WireAnswer

CONFIG = FastLaneConfig()


def power_cut(intervals, **changes):
    evidence = Evidence(
        misses=intervals,
        misses_with_link=intervals,
        silent_intervals=intervals,
        unseen_misses=0,
        echoes_work=True,
        echo_misses=intervals,
        port_closed=False,
        wire=WireAnswer.SILENT,
        machine_silence=0,
        process_silence=0,
        lateness_factor=1,
        link_works=True,
        retry_misses=4,
        retries_with_link=2,
        isolated=False,
    )
    return replace(evidence, **changes)


@pytest.mark.parametrize(
    ("changes", "accused_after", "reasons"),
    [
        ({}, 4, ""),
        ({"echoes_work": False}, 4, ""),
        ({"wire": WireAnswer.NO_WIRE}, 10, "noWire"),
        ({"wire": WireAnswer.ANSWERED}, 10, ""),
        # The kernel answers: the process hangs, or was killed.
        ({"echo_misses": 0}, 7, "kernelAnswers"),
        ({"echo_misses": 0, "silent_intervals": 7}, 4, ""),
        ({"echo_misses": 0, "port_closed": True}, 3, ""),
        ({"echo_misses": 0, "port_closed": True, "wire": WireAnswer.NO_WIRE}, 10, "noWire"),
        # The member has recovered from an earlier silence.
        ({"machine_silence": 2}, 4, ""),
        ({"machine_silence": 3}, 6, "recentSilence"),
        ({"machine_silence": 15}, 20, "recentSilence"),
        ({"process_silence": 6}, 4, ""),
        ({"process_silence": 6, "echo_misses": 0}, 12, "kernelAnswers recentSilence"),
        # The monitor's own timers are late.
        ({"lateness_factor": 3}, 4, ""),
        ({"lateness_factor": 3, "echoes_work": False}, 12, "lateWatcher"),
        (
            {"lateness_factor": 4, "echoes_work": False, "machine_silence": 10},
            80,
            "recentSilence lateWatcher",
        ),
        # Another monitor accuses, and this one had skipped heartbeats.
        ({"unseen_misses": 1}, 3, ""),
        ({"unseen_misses": 2}, 2, ""),
        ({"unseen_misses": 2, "port_closed": True}, 2, ""),
        ({"unseen_misses": 2, "machine_silence": 3}, 6, "recentSilence"),
    ],
    ids=str,
)
def test_the_missed_heartbeats_before_an_accusation(changes, accused_after, reasons):
    decisions = [decide(power_cut(each, **changes), CONFIG) for each in range(accused_after + 1)]
    assert decisions == [Decision.WAIT] * accused_after + [Decision.ACCUSE]
    assert " ".join(delay_reasons(power_cut(4, **changes), CONFIG, held_back=False)) == reasons


@pytest.mark.parametrize("changes", [{"link_works": False}, {"misses_with_link": 3}], ids=str)
def test_a_monitor_whose_link_may_be_down_holds_back(changes):
    assert decide(power_cut(3, **changes), CONFIG) is Decision.WAIT
    assert decide(power_cut(4, **changes), CONFIG) is Decision.HOLD_BACK
    assert delay_reasons(power_cut(4, **changes), CONFIG, held_back=True) == ("watcherCutOff",)


@pytest.mark.parametrize(
    ("changes", "decision"),
    [
        ({}, Decision.ACCUSE),
        ({"machine_silence": 1}, Decision.ACCUSE),
        ({"process_silence": 10}, Decision.ACCUSE),
        ({"machine_silence": 2}, Decision.WAIT),
        ({"retry_misses": 3}, Decision.WAIT),
        ({"retries_with_link": 1}, Decision.WAIT),
        ({"wire": WireAnswer.NO_WIRE}, Decision.WAIT),
        ({"link_works": False}, Decision.WAIT),
        ({"isolated": True}, Decision.WAIT),
    ],
    ids=str,
)
def test_quick_retries_decide_before_a_heartbeat_is_missed(changes, decision):
    assert decide(power_cut(0, **changes), FastLaneConfig(quick=True), by_retries=True) is decision
