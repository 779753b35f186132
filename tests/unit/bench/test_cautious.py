"""What the run of the page "Start cautiously" plays and judges."""

import re

import pytest

from bench import cautious
from chaos.relay.play import Figures, Result
from chaos.relay.site import CLUSTER, LOCAL

CASES = {step.case.name: step.case for step in cautious.STEPS}


def is_kept(step: str, figures: Figures) -> bool:
    result = Result(step, "", 0.0, 1.0, power_lost=step == "power-cut", figures=(figures,))
    return not list(cautious.broken_promises(CASES[step], result))


def requests(service: str = CLUSTER, last_s: float = 0.0, **errors: int) -> Figures:
    return Figures("requests", service, 1000, sum(errors.values()), errors, last_failure_s=last_s)


def test_every_helm_command_of_the_page_is_played() -> None:
    blocks = cautious.commands()
    assert blocks.keys() == {"install", *CASES} - {"power-cut", "pause"}
    assert len(re.findall(r"^helm ", cautious.PAGE.read_text(), re.MULTILINE)) == len(blocks)


@pytest.mark.parametrize(
    ("step", "figures", "kept"),
    [
        ("relay-on", requests(), True),
        ("relay-on", requests(ECONNRESET=cautious.UNDER_WAY), True),
        ("relay-on", requests(ECONNRESET=cautious.UNDER_WAY + 1), False),
        ("relay-on", requests(timeout=1), False),
        ("relay-on", requests(ECONNREFUSED=1), False),
        ("relay-on", Figures("requests", CLUSTER, 0, 0), False),
        ("relay-on", Figures("connections", CLUSTER, 100, 50), True),
        ("reporter-on", Figures("connections", CLUSTER, 100, 1), False),
        ("reporter-on", requests(ECONNRESET=1), False),
        ("power-cut", requests(CLUSTER, 50.0, timeout=800), True),
        ("power-cut", requests(LOCAL, 0.6, timeout=30), True),
        ("power-cut", requests(LOCAL, 5.5, timeout=275), False),
    ],
)
def test_a_step_may_cost_only_what_the_page_says(step: str, figures: Figures, kept: bool) -> None:
    assert is_kept(step, figures) == kept
