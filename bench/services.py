"""What a Service's clients notice, through Kubernetes' own kube-proxy, in the cases of chaos/relay.

`python -m bench.services [--short] [--again] [SERIES ...]`, about 50 minutes. It plays every case on layer 2, and all
but the upgrades in one of five other variants. The main cases run in every variant, and three times with and without
the relay. One lab has 30 nodes. Each series has a lab of its own. The results go to .lab/results/services/. Exits
with 1 if a promise was broken.
"""

import argparse
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path

import msgspec

from bench import facts, series
from chaos.lab.kubernetes.programs import program
from chaos.relay.play import Result
from chaos.relay.site import Variant


def command(variant: Variant, cases: Iterable[str]) -> list[str]:
    """The arguments of Python that play these cases, without the option that names its file."""
    options = [f"--relay={variant.relay}", f"--announce={variant.announce}", f"--family={variant.family}"]
    options += [
        f"--proxy-mode={variant.proxy_mode}",
        f"--nodes={variant.nodes}",
        f"--speakers={variant.speakers}",
        *[f"--grace-period={variant.grace_s}"] * bool(variant.grace_s),
        *["--spread"] * variant.spread,
        *["--firewall"] * (variant.layout == "firewall"),
        *([f"--helm={variant.helm}"] if variant.helm else []),
        *([f"--second-network={variant.second_network}"] if variant.second_network else []),
    ]
    return ["-m", "chaos.relay", *options, *cases]


def play(name: str, variant: Variant, cases: Iterable[str]) -> list[Result]:
    """The results of these cases in a new lab, up to a failure of the lab. Its progress is printed after `name`."""
    with tempfile.TemporaryDirectory(prefix="vipring-services-") as directory:
        lines = Path(directory) / "results.jsonl"
        lines.touch()
        words = [sys.executable, *command(variant, cases), f"--json={lines}"]
        with subprocess.Popen(
            words, cwd=facts.ROOT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as lab:
            for line in lab.stdout or ():
                print(f"{name}: {line}", end="", flush=True)
        return msgspec.json.Decoder(Result).decode_lines(lines.read_bytes())


def play_until_decided(suite: series.Suite, name: str, cases: Sequence[str]) -> list[Result]:
    """Play cases of a series, and then in further labs those that the suite wants repeated."""
    variant = suite.series[name].variant
    results = []
    while cases:
        more = play(name, variant, cases)
        if not more:
            break
        results += more
        cases = suite.to_repeat(variant, results)
    return results


def fresh_facts() -> series.Facts:
    """The commit and Kubernetes' version, with no results yet."""
    kubernetes = subprocess.check_output([program("kube-proxy"), "--version"], text=True).split()[-1]
    return series.Facts(facts.commit(), kubernetes, ())


def measure(
    name: str,
    *,
    suite: series.Suite,
    fresh: series.Facts,
    earlier: Mapping[str, series.Facts],
    again: bool = False,
    runs: int = 1,
) -> None:
    """Play a series, and write its results after those in `earlier`. No earlier run is removed.

    With `again`, only the cases that are missing or broke a promise are played.
    """
    cases = suite.series[name].cases
    before = earlier.get(name, fresh)
    failed = [place for place in suite.failed_runs(name, before) if again and place not in before.repeated]
    due = (
        {*suite.missing(name, before), *(before.results[place].case for place in failed)} if again else cases
    )
    if wanted := [case for case in cases if case in due]:
        results = play_until_decided(suite, name, wanted * runs)
        played = {result.case for result in results}
        repeated = [place for place in failed if before.results[place].case in played]
        suite.write(name, before, fresh, [*before.results, *results], repeated)


class Command(argparse.ArgumentParser):
    """The command line that plays a suite. `labs` is the default of `--labs`."""

    def __init__(self, module: str, doc: str, suite: series.Suite, *, labs: int) -> None:
        super().__init__(prog=f"python -m {module}", description=doc.splitlines()[0])
        self._suite = suite
        names = ", ".join(suite.series)
        self.add_argument("names", nargs="*", metavar="SERIES", help=f"{names} (default: all)")
        text = f"labs at a time (default {labs})"
        self.add_argument("--labs", type=int, choices=range(1, 9), default=labs, metavar="N", help=text)
        self.add_argument("--trial", action="store_true", help="play and judge, but record nothing")

    def run(
        self,
        args: argparse.Namespace,
        one: Callable[..., None],
        *,
        keep: bool,
        part: series.Suite | None = None,
        cases: Collection[str] = (),
    ) -> int:
        """Call `one` for each chosen series, with the recorded facts if `keep`. Then judge those series.

        A `part` of the suite and `cases` limit what is played and judged. `--trial` works on a copy of the facts.
        """
        suite = part or self._suite
        if unknown := [name for name in args.names if name not in suite.series]:
            self.error(f"{unknown[0]}: allowed are {', '.join(suite.series)}")
        suite = suite.narrowed(args.names, cases)
        if not suite.series:
            self.error("none of these series has such a case")
        with tempfile.TemporaryDirectory(prefix="vipring-trial-") as scratch:
            if args.trial:
                if keep and suite.directory.exists():
                    shutil.copytree(suite.directory, scratch, dirs_exist_ok=True)
                suite = replace(suite, directory=Path(scratch))
            one = partial(one, suite=suite, fresh=fresh_facts(), earlier=suite.measured() if keep else {})
            with ThreadPoolExecutor(max_workers=args.labs) as labs:
                list(labs.map(one, suite.series))
            broken = suite.complaints(suite.measured())
        print("\n".join(broken) or "every promise was kept")
        return 1 if broken else 0


def run_suite(module: str, doc: str, suite: series.Suite, argv: list[str] | None) -> int:
    """The command line of a suite that has a short form. Returns the exit status."""
    parser = Command(module, doc, suite, labs=1)
    parser.add_argument(
        "--short",
        action="store_true",
        help=f"play and judge every case once, with the baselines that are needed: {', '.join(suite.short)}",
    )
    parser.add_argument(
        "--runs",
        type=int,
        choices=range(1, 101),
        default=1,
        metavar="N",
        help="of each case in a lab (default 1)",
    )
    parser.add_argument("--add", action="store_true", help="keep the recorded runs, and add the new ones")
    parser.add_argument(
        "--again",
        action="store_true",
        help="add only cases that are missing or broke a promise",
    )
    parser.add_argument("--case", action="append", default=[], metavar="NAME", help="add only this case")
    args = parser.parse_args(argv)
    part = suite.shortened() if args.short else suite
    known = dict.fromkeys(case for one in part.series.values() for case in one.cases)
    if unknown := [case for case in args.case if case not in known]:
        parser.error(f"--case {unknown[0]}: allowed are {', '.join(known)}")
    keep = bool(args.add or args.again or args.case)
    one = partial(measure, again=args.again, runs=args.runs)
    return parser.run(args, one, keep=keep, part=part, cases=args.case)


def main(argv: list[str] | None = None) -> int:
    """Play the chosen series, and judge all results."""
    return run_suite("bench.services", __doc__, series.SUITE, argv)


if __name__ == "__main__":
    sys.exit(main())
