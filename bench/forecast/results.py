"""The runs, and the promises that they broke."""

from collections.abc import Iterator, Sequence
from statistics import median
from typing import Final

import msgspec

from chaos.website.clients import Outage
from chaos.website.forecasts import LIMITS_S, Row, site_outage_s

SCALE: Final = "scale"
_MOST_BETTER: Final = 2
_STEPS: Final = {"replicas": "wiki", "toleration": "broker", "reporter": "shop", "holdTime": "routed"}
"""The shape that each step must improve."""


class Measured(msgspec.Struct, frozen=True):
    """One shape in one power cut. Without `recovered`, it still failed at the end of the run."""

    forecast: Row
    outage: Outage
    site: bool
    recovered: bool

    @property
    def seconds(self) -> float:
        """The outage, as docs/reference/forecast.md defines it."""
        return site_outage_s(self.outage) if self.site else self.outage.seconds

    @property
    def verdict(self) -> str:
        """Whether the outage is worse than its class, fits it, or would fit a better one."""
        promised = LIMITS_S[self.forecast.today.outage]
        limits = [each for each in LIMITS_S.values() if self.seconds <= each]
        found = min(limits) if self.recovered else max(limits)
        return "worse" if found > promised else "better" if found < promised else "fits"


class Run(msgspec.Struct, omit_defaults=True):
    """One lab. `cuts` have the shapes by name, `verbs` the audited requests, and `seconds` each command's times."""

    setup: str
    commit: str
    versions: str = ""
    load: float = 0.0
    cuts: list[dict[str, Measured]] = []
    steps: list[str] = []
    verbs: dict[str, int] = {}
    seconds: dict[str, list[float]] = {}
    error: str = ""


def complaints(runs: Sequence[Run]) -> Iterator[str]:
    """Every broken promise, a line each."""
    better = set()
    for run in runs:
        shapes = [(name, each.verdict) for cut in run.cuts for name, each in cut.items()]
        better |= {(run.setup, name) for name, verdict in shapes if verdict == "better"}
        lines = [
            run.error,
            *(f"{name} is worse than its class" for name, verdict in shapes if verdict == "worse"),
        ]
        lines += (f"the forecast has sent {verb}" for verb in run.verbs.keys() - {"get", "list"})
        if len(run.cuts) == 2:
            lines += (
                f"the step {step} has not helped {name}"
                for step, name in _STEPS.items()
                if step not in run.steps or not _improved(*(cut[name] for cut in run.cuts))
            )
        if run.seconds and median(run.seconds["forecast"]) > 2 * median(run.seconds["doctor"]):
            lines.append("the forecast takes more than twice as long as doctor")
        yield from (f"{run.setup}, commit {run.commit[:7]}: {line}" for line in lines if line)
    if len(better) > _MOST_BETTER:
        yield f"{len(better)} shapes are better than their class"


def _improved(before: Measured, after: Measured) -> bool:
    limits = [LIMITS_S[each.forecast.today.outage] for each in (before, after)]
    return after.seconds <= limits[1] < min(before.seconds, limits[0])
