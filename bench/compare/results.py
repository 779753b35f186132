"""What the comparison records, and the medians that the table and the picture show."""

import statistics
from collections.abc import Callable
from enum import StrEnum
from typing import Final

import msgspec

from bench.facts import RESULTS
from chaos.website.clients import Outage
from chaos.website.objects import CLUSTER, LOCAL

FILE: Final = RESULTS / "compare" / "runs.json"
WINDOW_S: Final = 70
"""The picture shows so many seconds after the power cut."""
PATIENCE_S: Final = 30
"""An open connection hangs if it gets neither an answer nor a reset for so long."""
COMPONENTS: Final = ("speaker", "controller", "reporter")
POLICIES: Final = (CLUSTER, LOCAL)
BUSY: Final = "busy"
IDLE: Final = "idle"
KINDS: Final = (BUSY, IDLE)
"""The kinds of open connections."""
DIRECT: Final = {policy: f"direct, {policy.capitalize()}" for policy in POLICIES}
"""The client of nginx's own LoadBalancer Service with each traffic policy."""
WEBSITE: Final = "nine sites behind Traefik"
"""Their clients share this name, so their requests are counted together."""
CLIENTS: Final = (*DIRECT.values(), WEBSITE)


class Product(StrEnum):
    """What a lab runs."""

    METALLB = "MetalLB"
    VIPRING = "vipring"
    REPORTER = "vipring with the reporter"


PUBLISHED: Final = (Product.METALLB, Product.REPORTER)
"""The products on the pages. The README installs vipring with the reporter."""


class Step(StrEnum):
    """What happens in a lab, in this order."""

    MOVE = "a planned move"
    UPDATE = "a rolling update"
    PAUSE_2 = "a pause of 2 s"
    PAUSE_5 = "a pause of 5 s"
    PAUSE_10 = "a pause of 10 s"
    SWITCH = "a restart of the switch"
    DEATH = "a power cut"


PLANNED: Final = (Step.MOVE, Step.UPDATE)
"""The steps in which nothing fails."""


class Resets(msgspec.Struct, frozen=True):
    """When connections got their reset, in seconds from the power cut.

    The rest of `total` got none within PATIENCE_S.
    """

    total: int
    seconds: list[float]

    @property
    def missing(self) -> int:
        """The number of connections without a reset."""
        return self.total - len(self.seconds)


class Connections(msgspec.Struct, frozen=True, omit_defaults=True):
    """The fates of open connections. `hung` counts the broken ones that got no reset either.

    Only a power cut has `resets`, for each of KINDS.
    """

    total: int
    broken: int
    hung: int
    resets: dict[str, Resets] = {}


class Effect(msgspec.Struct, frozen=True):
    """What a step did. `requests` are by client, and `connections` by traffic policy.

    Only the steps of PLANNED have UDP `sessions`.
    """

    requests: dict[str, Outage]
    connections: dict[str, Connections]
    sessions: Connections | None = None


class Cost(msgspec.Struct, frozen=True):
    """All processes of an idle Pod. `core` is their CPU use, as a share of one core."""

    pss_mb: float
    anonymous_mb: float
    core: float


class Run(msgspec.Struct, kw_only=True):
    """One lab, which may have played only some steps. After an `error` it has only the steps before that.

    `costs` has the Pods of each component. `new_services_s` has each new Service's time until its announcement.
    `window` has, by client, the sent and the failed requests of each second after the power cut.
    `load` is the machine's load average at the end.
    """

    product: Product
    commit: str = ""
    load: float = 0.0
    costs: dict[str, list[Cost]] = {}
    new_services_s: list[float] = []
    effects: dict[Step, Effect] = {}
    window: dict[str, list[tuple[int, int]]] = {}
    error: str = ""


class Comparison(msgspec.Struct, frozen=True):
    """All labs. `metallb` is its version, or empty if it did not run. `version` is vipring's."""

    kubernetes: str
    metallb: str
    runs: list[Run]
    version: str = ""

    def with_runs_of(self, later: Comparison) -> Comparison:
        """The runs of both. They must have the same versions."""
        return msgspec.structs.replace(later, runs=[*self.runs, *later.runs])

    def of(self, product: Product) -> list[Run]:
        """The runs of a product, also the incomplete ones."""
        return [run for run in self.runs if run.product is product]

    def effects(self, product: Product, step: Step) -> list[Effect]:
        """A step's effect in each run that has played it."""
        return [run.effects[step] for run in self.of(product) if step in run.effects]

    def new_services_s(self, product: Product) -> list[float]:
        """The times of the new Services of all runs."""
        return [seconds for run in self.of(product) for seconds in run.new_services_s]

    def resets(self, product: Product, policy: str, kind: str) -> list[Resets]:
        """One for each power cut whose resets were timed."""
        fates = (one.connections[policy] for one in self.effects(product, Step.DEATH))
        return [one.resets[kind] for one in fates if one.resets]

    def costs(self, product: Product, component: str, figure: Callable[[Cost], float]) -> list[float]:
        """For each run, the mean of the component's Pods."""
        pods = (run.costs.get(component) for run in self.of(product))
        return [statistics.mean(map(figure, some)) for some in pods if some]

    def totals(self, product: Product, figure: str) -> list[float]:
        """For each run, the sum of one field of Cost over all Pods."""
        measured = (run.costs for run in self.of(product) if run.costs)
        return [sum(getattr(pod, figure) for pods in costs.values() for pod in pods) for costs in measured]

    def failed_shares(self, product: Product, client: str) -> list[float]:
        """The share of failed requests in each second after the power cut, over all runs."""
        windows = [run.window[client] for run in self.of(product) if run.window]
        return [
            sum(failed for _, failed in second) / max(1, sum(sent for sent, _ in second))
            for second in zip(*windows, strict=True)
        ]


def recorded() -> Comparison:
    """The comparison that the pages show."""
    return msgspec.json.decode(FILE.read_bytes(), type=Comparison)


def record(comparison: Comparison) -> None:
    """Replace the recorded comparison."""
    FILE.parent.mkdir(exist_ok=True)
    FILE.write_bytes(msgspec.json.encode(comparison) + b"\n")
