"""The comparison with MetalLB: the README's table and picture, and docs/figures/metallb.md."""

import itertools
import statistics
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from operator import attrgetter
from typing import Any, Final

import msgspec

from bench import relay
from bench.compare import results
from bench.compare.results import (
    CLIENTS,
    COMPONENTS,
    DIRECT,
    KINDS,
    PLANNED,
    POLICIES,
    PUBLISHED,
    WEBSITE,
    Comparison,
    Effect,
    Product,
    Step,
)
from bench.facts import ROOT
from bench.pages import marks, picture
from bench.pages.marks import UNKNOWN, table, typical
from bench.relay_traffic import DEFAULT
from bench.visitors import results as visits
from chaos.website.objects import CLUSTER, TRAEFIK

PAGE: Final = ROOT / "docs" / "figures" / "metallb.md"
PICTURE: Final = PAGE.with_suffix(".svg")
README: Final = ROOT / "README.md"
_COSTS: Final = {
    "PSS, MB": (attrgetter("pss_mb"), ".0f"),
    "anonymous memory, MB": (attrgetter("anonymous_mb"), ".0f"),
    "CPU, % of a core": (lambda cost: 100 * cost.core, ".2f"),
}


def _seconds(seconds: float) -> str:
    return f"{seconds:.0f} s" if seconds >= 9.95 else f"{seconds:.1f} s"


def _median(values: Iterable[float], form: Callable[[float], str]) -> str:
    return form(statistics.median(found)) if (found := list(values)) else UNKNOWN


def _name(found: Comparison, product: Product) -> str:
    return f"{product} {found.metallb}".strip() if product is Product.METALLB else product


def _outage(found: Comparison, product: Product, client: str) -> str:
    return _median((one.requests[client].seconds for one in found.effects(product, Step.DEATH)), _seconds)


def _interrupted_sessions(effects: Iterable[Effect]) -> list[int]:
    return [one.sessions.broken for one in effects if one.sessions]


def _visitors(runs: Sequence[visits.Run], product: Product) -> str:
    """The errors and the longest wait of a power cut, with Traefik's defaults and the default traffic policy."""
    if not (cuts := visits.visits(runs, product)):
        return UNKNOWN
    seen = [visits.experience(one, visits.kinds(traefik=TRAEFIK, policy=CLUSTER)) for one in cuts]
    prefix = "" if all(one.recovered for one in cuts) else "at least "
    errors = statistics.median(one.errors.total() for one in seen)
    return f"{prefix}{errors:g} errors, {_median((one.longest_wait_s for one in seen), _seconds)}"


def headline(found: Comparison, visited: Sequence[visits.Run], cost: Mapping[str, Any]) -> list[str]:
    """The README's table of medians. `cost` is the file of bench.relay."""

    def outage(product: Product) -> str:
        cluster, local = (_outage(found, product, DIRECT[policy]) for policy in POLICIES)
        return cluster if cluster == local else f"{cluster} (policy Local: {local})"

    def broken(step: Step, product: Product) -> str:
        effects = found.effects(product, step)
        tcp = _median((one.connections[CLUSTER].broken for one in effects), "{:g} TCP".format)
        udp = _median(_interrupted_sessions(effects), "{:g} UDP".format)
        return f"{tcp}, {udp}" if effects else UNKNOWN

    def idle(figure: str, form: Callable[[float], str]) -> Callable[[Product], str]:
        return lambda product: _median(found.totals(product, figure), form)

    cells = {
        "Power cut: new connections fail for": outage,
        "Power cut: errors and longest wait of [a website's visitors](docs/figures/visitors.md)": lambda product: (
            _visitors(visited, product)
        ),
        "Rolling update of the speakers: broken connections, of 100 each": partial(broken, Step.UPDATE),
        "Planned move of an address: the same": partial(broken, Step.MOVE),
        "A new Service is announced after": lambda product: _median(
            found.new_services_s(product), "{:.2f} s".format
        ),
        "Idle: unreclaimable memory of all Pods": idle("anonymous_mb", "{:.0f} MB".format),
        "Idle: their share of one core": idle("core", lambda share: f"{100 * share:.1f} %"),
    }
    rows = [[what, *map(cell, PUBLISHED)] for what, cell in cells.items()]
    facts = msgspec.convert(cost, relay.Facts)
    (added,) = (row.added[DEFAULT].median for row in facts.traffic if row.case == "Local, new connection")
    # MetalLB adds no rule to a packet's path, so bench.relay takes --relay=off for it.
    rows.append(
        [
            "[CPU time added](docs/figures/cost.md#the-relay) to a new connection, if the server does nothing",
            "none",
            f"{added:.0f} %" + " (reporter off)" * (not facts.reporter),
        ]
    )
    measured = {found.version, cost["version"], *(run.release for run in visited)} - {""}
    versions = sorted(measured, key=marks.version_order)
    return table(["Median", _name(found, Product.METALLB), f"vipring {', '.join(versions)}"], rows)


def drawn(found: Comparison) -> str:
    """The README's picture."""

    def strips(client: str) -> list[picture.Strip]:
        return [
            picture.Strip(
                _name(found, product),
                _outage(found, product, client),
                found.failed_shares(product, client),
                ours=product is not Product.METALLB,
            )
            for product in PUBLISHED
        ]

    return picture.svg(
        {
            "Directly to a Service": strips(DIRECT[CLUSTER]),
            "Nine websites behind an ingress controller (Traefik)": strips(WEBSITE),
        }
    )


def _step(found: Comparison, product: Product, step: Step) -> dict[str, str]:
    """One product's cells, by the names of their rows."""
    effects = found.effects(product, step)
    cells = {"Runs": str(len(effects))}
    if step in PLANNED:
        cells["Failed requests"] = typical(
            (sum(each.failed for each in one.requests.values()) for one in effects), "g"
        )
    else:
        for client in CLIENTS:
            cells[f"Requests fail for, s: {client}"] = typical(
                one.requests[client].seconds for one in effects
            )
    cells["Broken connections of 200"] = typical(
        (sum(each.broken for each in one.connections.values()) for one in effects), "g"
    )
    if step in PLANNED:
        cells["Interrupted UDP sessions of 100"] = typical(_interrupted_sessions(effects), "g")
    for kind, policy in itertools.product(KINDS, POLICIES) if step is Step.DEATH else ():
        resets = found.resets(product, policy, kind)
        which = f"{kind}, {policy.capitalize()}"
        cells[f"Last reset, s: {which}"] = typical(max(one.seconds) for one in resets if one.seconds)
        cells[f"Without a reset, of 50: {which}"] = typical((one.missing for one in resets), "g")
    return cells


def _new_services(found: Comparison, product: Product) -> dict[str, str]:
    times = found.new_services_s(product)
    return {"Services": str(len(times)), "Announced after, s": typical(times, ".2f")}


def _idle(found: Comparison, product: Product) -> dict[str, str]:
    costs = [run.costs for run in found.of(product) if run.costs]
    cells = {"Runs": str(len(costs))}
    for component in COMPONENTS:
        cells[f"**{component.capitalize()}s**"] = str(
            max((len(one.get(component, ())) for one in costs), default=0)
        )
        for name, (figure, form) in _COSTS.items():
            cells[f"A {component}'s {name}"] = typical(found.costs(product, component, figure), form)
    return cells


def measured(found: Comparison) -> list[str]:
    """A table for each step that was played, with a column for each product that ran."""
    products = [product for product in Product if found.of(product)]
    sections = {
        step.capitalize(): [_step(found, product, step) for product in products]
        for step in reversed(Step)
        if any(step in run.effects for run in found.runs)
    }
    sections["A new Service"] = [_new_services(found, product) for product in products]
    sections["Idle"] = [_idle(found, product) for product in products]
    builds = [(found.version, run.commit) for run in found.runs]
    loads = [run.load for run in found.runs]
    lines = marks.origin('"compare --metallb DIR"', builds, loads, f"Kubernetes {found.kubernetes}")[1:]
    for title, columns in sections.items():
        rows = ([name, *(column[name] for column in columns)] for name in columns[0])
        lines += ["", f"### {title}", "", *table(["Figure", *(_name(found, one) for one in products)], rows)]
    return lines + marks.failures(
        f"lab {number} ({run.product}): {run.error}" for number, run in enumerate(found.runs, 1) if run.error
    )


TABLES: Final = {"compare": lambda: measured(results.recorded())}
README_TABLES: Final = {
    "comparison": lambda: headline(results.recorded(), visits.recorded(), marks.recorded("relay"))
}


def write() -> None:
    """Put the tables and the picture into the documentation."""
    marks.write(PAGE, TABLES)
    marks.write(README, README_TABLES)
    PICTURE.write_text(drawn(results.recorded()))
