"""What the run under real kubelets judges."""

import pytest

from bench import node_series
from chaos.relay.play import Result
from chaos.relay.surveys import Diagnosis

WELL = "All is well: 3 of 3 addresses announced, 3 of 3 speakers ready."


def broken(status, *lines):
    result = Result(
        "healthy", "", 0.0, 1.0, power_lost=False, figures=(), surveys=(Diagnosis(status, lines),)
    )
    return node_series.broken(node_series.MAIN.variant, result)


def test_doctor_examines_the_cluster_before_any_fault():
    assert node_series.MAIN.cases[0] == "healthy"
    assert broken(0, WELL) == []


@pytest.mark.parametrize(
    ("status", "lines"),
    [
        (0, [WELL, "note RelayOff: node n1: the relay is off"]),
        (0, ["There is no error or warning, but not everything was checked."]),
        (1, [WELL]),
        (0, []),
    ],
)
def test_any_other_answer_breaks_the_promise_and_is_shown(status, lines):
    (complaint,) = broken(status, *lines)
    assert all(line in complaint for line in lines)
