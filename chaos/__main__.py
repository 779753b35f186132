"""`vipring chaos`, which is also `python -m chaos`: lists the scenarios, or runs one."""

import argparse
import difflib
import random
import sys
import time
from collections.abc import Callable
from pathlib import Path

import anyio

from chaos import report, results
from chaos.errors import ChaosError
from chaos.family import Family
from chaos.lab.errors import LabError
from chaos.run import Options, nodes_of, run_scenario
from chaos.scenarios import FIRST, SCENARIOS
from cluster.errors import ClusterError

RELAY_CASES = """\
Most of these scenarios measure the address alone, with UDP echoes and without the relay.
For failed requests and broken TCP connections through real kube-proxy, see: python -m chaos.relay --help"""

EXAMPLES = """\
examples:
  vipring chaos list
  vipring chaos run power-off
  vipring chaos run power-off --nodes 5 --repeat 20 --json power-off.json
  vipring chaos run node-returns --repeat 3 --seed 7
  vipring chaos run api-down-long --lasts 60 --check
  vipring chaos run power-off --family ipv6
"""

EXIT_CODES = """
exit codes: 0 every run counted; 1 a run failed, or the lab did; 2 wrong usage; 3 with --check, a promise was not kept
"""


def _count(low: int, high: int) -> Callable[[str], int]:
    def parse(text: str) -> int:
        if not text.isascii() or not text.isdigit() or not low <= int(text) <= high:
            raise argparse.ArgumentTypeError(f"allowed are {low} to {high}, not {text!r}")
        return int(text)

    return parse


def _family(text: str) -> Family:
    try:
        return Family(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"allowed are {', '.join(Family)}, not {text!r}") from None


def _scenario(text: str) -> str:
    if text in SCENARIOS:
        return text
    alike = difflib.get_close_matches(text, SCENARIOS, 1)
    hint = f"did you mean {alike[0]}?" if alike else "allowed are those of `vipring chaos list`"
    raise argparse.ArgumentTypeError(f"there is no scenario {text!r}; {hint}")


def chaos_parser() -> argparse.ArgumentParser:
    """The parser of `vipring chaos`; --help prints it."""
    parser = argparse.ArgumentParser(
        prog="vipring chaos",
        description=(
            "Kill nodes or inject other faults in a local test cluster, and measure the failover.\n"
            f"No cluster of yours is touched.\n\n{RELAY_CASES}"
        ),
        epilog=EXAMPLES + EXIT_CODES,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "command",
        nargs="?",
        choices=("list", "run"),
        default="list",
        help="list the scenarios (default), or run one and report what it cost",
    )
    parser.add_argument("scenario", nargs="?", type=_scenario, metavar="SCENARIO", help="the scenario to run")
    run = parser.add_argument_group("options of run")
    run.add_argument(
        "--nodes",
        type=_count(2, 60),
        metavar="N",
        help="nodes of the lab (default 3, or as many as the scenario needs)",
    )
    run.add_argument(
        "--repeat", type=_count(1, 1000), metavar="N", default=5, help="runs, all in one lab (default 5)"
    )
    run.add_argument(
        "--services",
        type=_count(1, 250),
        metavar="N",
        help="services, each with an address (default: the scenario's, mostly 4)",
    )
    run.add_argument(
        "--rate",
        type=_count(50, 1000),
        metavar="N",
        help="echoes a second (default: the scenario's, mostly 250)",
    )
    run.add_argument(
        "--lasts",
        type=_count(1, 3600),
        metavar="SECONDS",
        help="how long the fault, or the absence before it, lasts where the scenario has such a time",
    )
    run.add_argument(
        "--family",
        type=_family,
        metavar="FAMILY",
        default=Family.IPV4,
        help="addresses of the services: ipv4, ipv6, or dual for one of each (default ipv4)",
    )
    run.add_argument(
        "--check", action="store_true", help="end with code 3 when a promise of the scenario was not kept"
    )
    run.add_argument(
        "--seed",
        type=_count(0, 2**63),
        metavar="N",
        help="makes the same choices again (default: a random one)",
    )
    run.add_argument(
        "--keep",
        type=Path,
        metavar="DIR",
        help=(
            "copy the records of client, observer and tap and the speakers' logs there, "
            "of each run that breaks a promise"
        ),
    )
    run.add_argument("--json", metavar="FILE", help="write the facts of every run and their summary")
    return parser


def _list() -> None:
    """Print one scenario a line, for scripts. Everything else goes to standard error."""
    others = [name for name in SCENARIOS if name not in FIRST]
    headings = {
        "Begin with one of these, as in `vipring chaos run power-off`:": FIRST,
        "\nThe others:": others,
    }
    for heading, names in headings.items():
        print(heading, file=sys.stderr)
        for name in names:
            print(f"{name:22} {SCENARIOS[name].summary}")
        sys.stdout.flush()
    print(f"\n{RELAY_CASES}\n\nIf you are new here, begin with: vipring chaos run power-off", file=sys.stderr)


def main(argv: list[str] | None = None) -> int:
    """Run the command line; 0 when every run counted, 1 when one failed, 2 for wrong usage, 3 as --check says."""
    parser = chaos_parser()
    args = parser.parse_intermixed_args(argv)
    if args.command == "list":
        _list()
        return 0
    if args.scenario is None:
        parser.error("run needs a SCENARIO, such as power-off; `vipring chaos list` has all of them")
    began = time.monotonic()

    def say(line: str) -> None:
        print(f"{time.monotonic() - began:7.1f}  {line}", flush=True)

    seed = random.SystemRandom().randrange(2**31) if args.seed is None else args.seed
    options = Options(
        nodes=args.nodes,
        repeat=args.repeat,
        seed=seed,
        services=args.services,
        rate=args.rate,
        lasts_s=args.lasts,
        family=args.family,
        keep=args.keep,
    )
    scenario = SCENARIOS[args.scenario]
    if reason := scenario.absent(args.family):
        print(f"chaos: {args.scenario}: {reason}", file=sys.stderr)
        return 2
    say(f"{args.scenario}: {scenario.summary}")
    say(f"{nodes_of(scenario, options)} nodes, {options.repeat} runs, seed {seed}")
    try:
        result = anyio.run(run_scenario, scenario, options, say)
    except (ChaosError, LabError, ClusterError) as error:
        print(f"chaos: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("chaos: interrupted", file=sys.stderr)
        return 130
    print("", *report.text(result), sep="\n")
    if args.json:
        Path(args.json).write_text(results.to_json(result), encoding="utf-8")
    if any(run.failure for run in result.runs):
        return 1
    return 3 if args.check and not result.kept else 0


if __name__ == "__main__":
    sys.exit(main())
