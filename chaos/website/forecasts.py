"""Asks `vipring forecast` as a user does, and compares its classes with what clients saw."""

import math
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import msgspec

from chaos.errors import ChaosError
from chaos.lab.tools import run_tool
from chaos.website.clients import Outage
from chaos.website.results import Time

LIMITS_S: Final = {
    "none": 0,
    "2s": 2,
    "10s": 10,
    "30s": 30,
    "90s": 90,
    "7m": 420,
    "15m": 900,
    "untilRepair": math.inf,
}
"""The classes, as docs/reference/forecast.md defines them."""
_ATTEMPTS: Final = 3


class Case(msgspec.Struct, frozen=True):
    """A class, and the code and the sentence of its cause."""

    outage: str
    cause: str
    because: str


class Row(msgspec.Struct, frozen=True):
    """A Service or a site."""

    name: str
    today: Case
    with_vipring: Case | None


class Step(msgspec.Struct, frozen=True):
    """`command` is a line for a shell."""

    id: str
    command: str


class Forecast(msgspec.Struct, frozen=True):
    """The part of the JSON document that is compared."""

    rows: list[Row]
    steps: list[Step]

    def by_name(self) -> dict[str, Row]:
        """The rows."""
        return {row.name: row for row in self.rows}


async def take(kubeconfig: Path, node: str) -> Forecast:
    """The forecast for a node's death. Raises ChaosError if a row stays unknown, or LabError.

    On a busy machine, a speaker may answer too late once.
    """
    command = [
        sys.executable,
        "-m",
        "vipring",
        "forecast",
        f"--kubeconfig={kubeconfig}",
        f"--node={node}",
        "--json",
    ]
    unknown = []
    for _ in range(_ATTEMPTS):
        found = msgspec.json.decode(await run_tool(command), type=Forecast)
        if not (unknown := [row for row in found.rows if row.today.outage not in LIMITS_S]):
            return found
    raise ChaosError(f"the forecast for {unknown[0].name} is unknown: {unknown[0].today.because}")


def site_outage_s(outage: Outage) -> float:
    """A site is down while requests fail, and while one that its ingress controller has accepted waits."""
    return max(outage.seconds, outage.longest_wait_s or 0.0)


def compared(classes: Mapping[str, str], outages: Mapping[str, Outage]) -> dict[Time, float]:
    """The highest limit of the sites' classes, and the most by which a site has exceeded its own."""
    beyond = (site_outage_s(outages[name]) - LIMITS_S[each] for name, each in classes.items())
    return {
        Time.FORECAST: max(LIMITS_S[each] for each in classes.values()),
        Time.BEYOND_FORECAST: round(max(0.0, *beyond), 3),
    }
