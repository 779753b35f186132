"""`vipring simulate`: runs gossip rings in virtual time, and reports detection times and violated invariants."""

import random
import time
from collections.abc import Callable
from pathlib import Path

import msgspec
import yaml
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeRemainingColumn

from cluster.config.document import load_document
from cluster.errors import ConfigError as DocumentError
from cluster.yamlerrors import yaml_problem
from cluster.yamlfiles import first_document
from gossip.config import SwimConfig
from gossip.errors import ConfigError
from gossip.fastconfig import FastLaneConfig
from gossip.simulator.campaign import Campaign, Figures, Spread
from gossip.simulator.checks import Violation
from gossip.simulator.faults import Plan, most_members, unknown_names
from gossip.simulator.plans import PLANS, plan_from
from gossip.simulator.shrink import shrink
from gossip.simulator.trial import Outcome, Setting, run
from vipring.savedtext import encoding_of
from vipring.tables import print_table, table
lazy from vipring.simulate.plot import plot


class SimulateError(Exception):
    """Invalid input to `vipring simulate`. The message is one line for the user."""


class Counterexample(msgspec.Struct, frozen=True):
    """A simulation run that violated an invariant, shrunk to the shortest fault schedule found."""

    rule: str
    at_s: float
    detail: str
    seed: int
    plan: Plan


class SimulationReport(Figures, frozen=True, kw_only=True):
    """What `vipring simulate --json` writes."""

    members: int
    faults: str
    fast_lane: bool
    plain: int
    seed: int
    broken_runs: int
    counterexample: Counterexample | None


def find_plan(name: str, members: int) -> Plan:
    """Return the built-in fault plan called `name`, or else load the file at that path.

    Raises SimulateError if neither exists or the plan is invalid. The message names the field and the allowed values.
    """
    plan = PLANS.get(name)
    if plan is None:
        path = Path(name)
        if not path.is_file():
            raise SimulateError(f"--faults {name!r}: neither a file nor one of {', '.join(PLANS)}")
        try:
            data = path.read_bytes()
            text = data.decode(encoding_of(data))
        except OSError, UnicodeDecodeError:
            raise SimulateError(f"{name}: not a readable text file") from None
        try:
            # Reject what the following parse would accept silently: duplicate keys, and more than one YAML document.
            load_document(text)
            plan = plan_from(first_document(text.encode()))
        except (DocumentError, ConfigError) as error:
            raise SimulateError(f"{name}: {error}") from None
        except yaml.YAMLError as error:
            line, problem = yaml_problem(error, text)
            raise SimulateError(f"{name}: line {line}: {problem}") from None
    setting = Setting(members=members, plan=plan)
    unknown = unknown_names(plan, setting.names)
    if unknown:
        raise SimulateError(
            f"{name}: faults.members: {unknown[0]!r} is not a member; n1 to n{members} are allowed"
        )
    if (most := most_members(plan)) > members:
        raise SimulateError(
            f"{name}: faults.members: must be at most {members}, the members of the ring, is {most}"
        )
    return plan


def simulate(
    setting: Setting, runs: int, seed: int, done: Callable[[int], None] = lambda _: None
) -> tuple[Campaign, Figures]:
    """Run `runs` simulations with consecutive seeds from `seed`. `done` is called with the count after each."""
    campaign = Campaign(setting)
    began = time.process_time()
    for number in range(runs):
        campaign.add(run(setting, seed + number))
        done(number + 1)
    return campaign, campaign.figures(time.process_time() - began)


def command(
    console: Console,
    *,
    members: int,
    runs: int,
    faults: str,
    fast_lane: bool,
    plain: int,
    seconds: float,
    seed: int | None,
    json_file: Path | None,
    plot_file: Path | None,
) -> bool:
    """Run the simulations, print the results and write the output files. Return False if an invariant was violated.

    `fast_lane` enables the heartbeat failure detector. `plain` is the number of members that run only memberlist,
    without heartbeats. Raises SimulateError for invalid input, or if a file cannot be written.
    """
    plan = find_plan(faults, members)
    if plain > members:
        raise SimulateError(f"--plain {plain}: 0 to {members} are allowed")
    setting = Setting(
        members=members,
        plan=plan,
        plain=plain,
        config=SwimConfig(fast_lane=FastLaneConfig() if fast_lane else None),
        at_least_s=seconds,
    )
    first = random.SystemRandom().randrange(1 << 32) if seed is None else seed
    console.print(
        f"{members} members, {runs} runs, seed {first}: {plan.about or faults}",
        highlight=False,
        soft_wrap=True,
    )
    bar = Progress(
        TextColumn("{task.description}"),
        BarColumn(),
        MofNCompleteColumn(),
        TimeRemainingColumn(),
        console=Console(stderr=True),
        transient=True,
    )
    with bar:
        task = bar.add_task("simulating", total=runs)
        campaign, figures = simulate(setting, runs, first, lambda number: bar.update(task, completed=number))
        found = campaign.broken()
        if found is not None:
            shrinking = bar.add_task("shortening", total=None)
            found = shrink(setting, found, tried=lambda number: bar.update(shrinking, completed=number))
    report = SimulationReport(
        **{field: getattr(figures, field) for field in figures.__struct_fields__},
        members=members,
        faults=faults,
        fast_lane=fast_lane,
        plain=plain,
        seed=first,
        broken_runs=sum(bool(outcome.violations) for outcome in campaign.outcomes),
        counterexample=None if found is None else counterexample(plan, found),
    )
    show(console, report)
    try:
        if json_file is not None:
            json_file.write_bytes(msgspec.json.format(msgspec.json.encode(report), indent=2) + b"\n")
        if plot_file is not None:
            plot_file.write_text(plot(campaign), encoding="utf-8")
    except OSError as error:
        raise SimulateError(f"{error.filename}: {error.strerror}") from None
    return found is None


def counterexample(plan: Plan, outcome: Outcome) -> Counterexample:
    """Return a run's first invariant violation, with the seed and the fault plan that reproduce it."""
    worst: Violation = outcome.violations[0]
    schedule = Plan(network=plan.network, faults=outcome.schedule)
    return Counterexample(worst.rule, round(worst.at, 3), worst.detail, outcome.seed, schedule)


def show(console: Console, report: SimulationReport) -> None:
    """Print the statistics as tables, and any counterexample as a fault plan that can be copied into a file."""
    rows = table("SECONDS FROM CRASH", "N", "MEAN", "P50", "P90", "P99", "MAX")
    for title, spread in (("first dead", report.first_dead_s), ("all know", report.all_know_s)):
        rows.add_row(title, str(spread.n), *_cells(spread))
    print_table(console, rows)
    console.print()
    rows = table("FALSE DEATHS", "MEMBER-YEARS", "PACKETS/MEMBER/S", "BYTES/MEMBER/S", "SIMULATED S/CPU S")
    rows.add_row(
        str(report.false_deaths),
        f"{report.member_years:.3g}",
        f"{report.packets_per_member_s:.2f}",
        f"{report.bytes_per_member_s:.0f}",
        f"{report.sim_seconds_per_s:.1f}",
    )
    print_table(console, rows)
    found = report.counterexample
    if found is None:
        return
    console.print(
        f"\nbroken in {report.broken_runs} of {report.runs} runs: {found.rule} at {found.at_s} s: {found.detail}",
        style="red",
        highlight=False,
        soft_wrap=True,
    )
    console.print(
        f"# the shortest schedule found: vipring simulate --members {report.members} --runs 1 --seed {found.seed} "
        f"--fast-lane {'on' if report.fast_lane else 'off'} --plain {report.plain} --faults FILE, with this in FILE",
        highlight=False,
        soft_wrap=True,
    )
    console.print(
        yaml.safe_dump(msgspec.to_builtins(found.plan), sort_keys=False).rstrip(),
        highlight=False,
        markup=False,
        soft_wrap=True,
    )


def list_plans(console: Console) -> None:
    """Print a table of the built-in fault plans."""
    rows = table("NAME", "WHAT HAPPENS")
    for name, plan in PLANS.items():
        rows.add_row(name, plan.about)
    print_table(console, rows)


def _cells(spread: Spread) -> list[str]:
    values = (spread.mean, spread.p50, spread.p90, spread.p99, spread.max)
    return ["-" if value is None else f"{value:.2f}" for value in values]
