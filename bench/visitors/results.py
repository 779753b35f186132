"""The recorded visits, and which promises they broke."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

import msgspec

from bench.compare.results import Product
from bench.facts import RESULTS
from bench.limits import Limit
from chaos.website.objects import TRAEFIK, TUNED
from chaos.website.visitors import KINDS, Kind, Visit

FILE: Final = RESULTS / "visitors" / "runs.json"
LONGEST_WAIT_S: Final = {TRAEFIK: 10.0, TUNED: 8.0}
"""After a power cut, with the reporter."""
SHORT_PAUSE_S: Final = 4
"""The longest pause that must cause no error. After a longer one, connections are reset."""


class Run(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One fault: a pause, or a power cut if `pause_s` is 0.

    A run that could not be measured has an `error` and no `visit`.

    `version` is MetalLB's, or vipring's commit. `release` is vipring's version number.
    `load` is the machine's load average at the end.
    """

    product: Product
    version: str
    kubernetes: str
    traefik: str
    load: float
    release: str = ""
    pause_s: float = 0
    visit: Visit | None = None
    error: str = ""


class Experience(NamedTuple):
    """What some groups of visitors got in one run: their errors by kind, and their longest wait."""

    errors: Counter[str]
    longest_wait_s: float


def visits(runs: Iterable[Run], product: Product, *, paused: bool = False) -> list[Visit]:
    """The visits of a product's power cuts, or of its pauses."""
    return [run.visit for run in runs if run.visit and run.product is product and bool(run.pause_s) == paused]


def kinds(**fields: object) -> list[Kind]:
    """The kinds of visitors that have these values."""
    return [kind for kind in KINDS if fields.items() <= kind._asdict().items()]


def experience(visit: Visit, of: Iterable[Kind]) -> Experience:
    """The errors and the longest wait of these kinds of visitors together."""
    outages = [visit.outages[kind.name] for kind in of]
    errors = sum((Counter(one.patient_errors) for one in outages), Counter())
    return Experience(errors, max(one.longest_wait_s or 0.0 for one in outages))


def cut_short(runs: Iterable[Run]) -> int:
    """Count the new visitors of the recommended set-up whose node died between their handshake and their first answer.

    No setting saves these, so they break no promise.
    """
    new = kinds(traefik=TUNED, new=True)
    return sum(one.outages[kind.name].cut_short for one in visits(runs, Product.REPORTER) for kind in new)


def limits(runs: Sequence[Run]) -> list[Limit]:
    """The promises of vipring with the reporter. Each holds for the worst run."""
    found = []
    if judged := [run.visit for run in runs if run.visit and run.product is Product.REPORTER]:
        found.append(Limit("runs without a recovery", sum(not one.recovered for one in judged), 0, ""))
    if cuts := visits(runs, Product.REPORTER):
        for traefik, bound in LONGEST_WAIT_S.items():
            longest_s = max(experience(one, kinds(traefik=traefik)).longest_wait_s for one in cuts)
            found.append(Limit(f"power cuts, longest wait behind {traefik}", longest_s, bound, "s"))
        for who, new in (("open pages", False), ("new visitors", True)):
            errors = sum(experience(one, kinds(traefik=TUNED, new=new)).errors.total() for one in cuts)
            errors -= cut_short(runs) if new else 0
            found.append(Limit(f"power cuts, errors of {who} with the recommended set-up", errors, 0, ""))
        found.append(Limit("marks removed from a dead node", sum(one.unmarked for one in cuts), 0, ""))
    if pauses := visits((run for run in runs if run.pause_s <= SHORT_PAUSE_S), Product.REPORTER, paused=True):
        found.append(
            Limit("pauses, errors", sum(experience(one, KINDS).errors.total() for one in pauses), 0, "")
        )
    return found


def recorded() -> list[Run]:
    """The runs that the pages show."""
    return msgspec.json.decode(FILE.read_bytes(), type=list[Run]) if FILE.exists() else []


def record(runs: Sequence[Run]) -> None:
    """Replace the recorded runs."""
    FILE.parent.mkdir(exist_ok=True)
    FILE.write_bytes(msgspec.json.encode(runs) + b"\n")


def kept(runs: Iterable[Run], product: Product, version: str, *, add: bool) -> list[Run]:
    """The runs that stay beside a new measurement.

    Neither MetalLB nor vipring keeps runs of another version or commit.
    """
    return [
        run
        for run in runs
        if (run.product is Product.METALLB) != (product is Product.METALLB)
        or (run.version == version and (add or run.product is not product))
    ]
