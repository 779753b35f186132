"""The command line of people: typer and rich. Resident processes never import this module."""

from __future__ import annotations

import importlib
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer

from vipring import __version__
from vipring.doctor.command import EXAMPLES as DOCTOR_EXAMPLES
from vipring.doctor.command import doctor
from vipring.drill.command import EXAMPLES, drill
from vipring.install.command import EXAMPLES as MANIFESTS_EXAMPLES
from vipring.install.command import manifests
from vipring.migrate.command import EXAMPLES as MIGRATE_EXAMPLES
from vipring.migrate.command import migrate
from vipring.migrate.hookcommand import helm_hook
from vipring.plan.command import CONVERT_EXAMPLES, PLAN_EXAMPLES, convert, plan
from vipring.plan.command import OrderName as OrderName  # noqa: PLC0414 - released under this name
from vipring.query.explain import EXAMPLES as EXPLAIN_EXAMPLES
from vipring.query.explain import ExplainDocument as ExplainDocument  # noqa: PLC0414 - released under this name
from vipring.query.explain import explain
from vipring.query.members import EXAMPLES as MEMBERS_EXAMPLES
from vipring.query.members import MembersDocument as MembersDocument  # noqa: PLC0414 - released under this name
from vipring.query.members import members
from vipring.query.peers import EXAMPLES as PEERS_EXAMPLES
from vipring.query.peers import peers
from vipring.status.command import app as status_app
from vipring.terminal import (
    console,
    escape_output,
    examples,
    fail,
)
from vipring.timeline import command as timeline_command
from vipring.ui.command import EXAMPLES as UI_EXAMPLES
from vipring.ui.command import ui

app = typer.Typer(
    name="vipring",
    help="Load balancer for bare-metal Kubernetes: a drop-in for MetalLB.",
    no_args_is_help=True,
    add_completion=True,
    rich_markup_mode=None,
    pretty_exceptions_enable=False,
)

PASS_THROUGH = {"allow_extra_args": True, "ignore_unknown_options": True, "help_option_names": []}


class Switch(StrEnum):
    """On or off."""

    ON = "on"
    OFF = "off"


@app.callback(invoke_without_command=True)
def _root(
    version: Annotated[bool, typer.Option("--version", help="Print the version and exit.")] = False,
) -> None:
    escape_output()
    if version:
        typer.echo(f"vipring {__version__}")
        raise typer.Exit


app.registered_commands += status_app.registered_commands


@app.command(context_settings=PASS_THROUGH)
def speaker(context: typer.Context) -> None:
    """Run the DaemonSet process (flags: vipring speaker --help)."""
    from vipring.daemon.entry import speaker as run

    raise typer.Exit(run(context.args))


@app.command(context_settings=PASS_THROUGH)
def controller(context: typer.Context) -> None:
    """Run the Deployment process (flags: vipring controller --help)."""
    from vipring.daemon.entry import controller as run

    raise typer.Exit(run(context.args))


app.command(short_help="Show who is alive, now or in the past.", epilog=MEMBERS_EXAMPLES)(members)


app.command(short_help="Find the cause of a fault, and its node.", epilog=DOCTOR_EXAMPLES)(doctor)


app.command(short_help="Say who announces a Service's address, and why.", epilog=EXPLAIN_EXAMPLES)(explain)


app.command("timeline", short_help="Show when addresses moved, and why.", epilog=timeline_command.EXAMPLES)(
    timeline_command.timeline
)


app.command(short_help="Show status and timeline as a live page in a browser.", epilog=UI_EXAMPLES)(ui)


app.command(short_help="List the BGP sessions of all nodes.", epilog=PEERS_EXAMPLES)(peers)


app.command(
    short_help="Practise a failover: end the owner's speaker, measure what clients notice.", epilog=EXAMPLES
)(drill)


app.command(short_help="Print a whole installation, for kubectl apply.", epilog=MANIFESTS_EXAMPLES)(manifests)


app.command(short_help="Replace MetalLB by vipring, or go back.", epilog=MIGRATE_EXAMPLES)(migrate)


app.command(hidden=True)(helm_hook)


app.command(short_help="Work out addresses, owners and routes, also after a change.", epilog=PLAN_EXAMPLES)(
    plan
)


app.command(short_help="Write a ConfigMap as metallb.io resources.", epilog=CONVERT_EXAMPLES)(convert)


@app.command(
    short_help="Simulate rings: how long detection takes, what breaks them.",
    epilog=examples(
        "vipring simulate --members 10 --runs 200",
        "vipring simulate --members 100 --faults half --fast-lane off --plot half.svg",
        "vipring simulate --members 20 --runs 500 --faults storm --seed 7 --json storm.json",
        "vipring simulate --faults list",
    ),
)
def simulate(
    members: Annotated[
        int, typer.Option("--members", min=2, max=5000, metavar="N", help="Members of the ring, 2 to 5000.")
    ] = 10,
    runs: Annotated[int, typer.Option("--runs", min=1, metavar="R", help="Rings simulated.")] = 20,
    faults: Annotated[
        str, typer.Option("--faults", metavar="FILE|NAME", help="What goes wrong; `list` shows the names.")
    ] = "crash",
    fast_lane: Annotated[
        Switch, typer.Option("--fast-lane", help="Whether members have a fast lane.")
    ] = Switch.ON,
    plain: Annotated[
        int,
        typer.Option(
            "--plain",
            min=0,
            metavar="N",
            help="Members, the last of them, that run memberlist: no fast lane.",
        ),
    ] = 0,
    seconds: Annotated[
        float, typer.Option("--seconds", min=0.0, metavar="S", help="Simulated seconds of a run, at least.")
    ] = 0.0,
    seed: Annotated[
        int | None,
        typer.Option("--seed", min=0, metavar="S", help="Seed of the first run; the next has S+1."),
    ] = None,
    json_file: Annotated[
        Path | None, typer.Option("--json", metavar="FILE", help="Write the figures to this file.")
    ] = None,
    plot_file: Annotated[
        Path | None, typer.Option("--plot", metavar="FILE", help="Draw detection and views as SVG.")
    ] = None,
) -> None:
    """Run rings of production members in virtual time, inflict faults, check what must hold, and measure detection.

    Exit 1 when a rule was broken; the shortest schedule that breaks it is printed.
    """
    from vipring.simulate import runner

    if faults == "list":
        runner.list_plans(console)
        return
    try:
        held = runner.command(
            console,
            members=members,
            runs=runs,
            faults=faults,
            fast_lane=fast_lane is Switch.ON,
            plain=plain,
            seconds=seconds,
            seed=seed,
            json_file=json_file,
            plot_file=plot_file,
        )
    except runner.SimulateError as error:
        fail(str(error), 2)
    if not held:
        raise typer.Exit(1)


@app.command(
    context_settings=PASS_THROUGH,
    short_help="Tell the whole story in a cluster in a box.",
    epilog=examples("vipring demo", "vipring demo --json facts.json"),
)
def demo(context: typer.Context) -> None:
    """Install, announce, kill the node, watch the address fail over: the whole story in a cluster in a box."""
    raise typer.Exit(_in_the_lab("chaos.demo", context.args))


@app.command(
    context_settings=PASS_THROUGH,
    epilog=examples("vipring lab", "vipring lab --nodes 5"),
)
def lab(context: typer.Context) -> None:
    """Run a cluster in a box until Ctrl-C; prints KUBECONFIG and the address of its page."""
    raise typer.Exit(_in_the_lab("chaos.lab.__main__", context.args))


def _in_the_lab(module: str, arguments: list[str]) -> int:
    """Run a program of the lab, which the container image does not have."""
    try:
        main = importlib.import_module(module).main
    except ModuleNotFoundError as error:
        if error.name is None or not error.name.startswith("chaos"):
            raise
        fail("the container image has no lab: use a checkout of vipring, or what pipx installed")
    return int(main(arguments))
