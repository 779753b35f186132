"""What a Service's clients notice, through Kubernetes' own kube-proxy: every case of chaos/relay, in every variant.

`python -m bench.services [--labs N] [--again] [SERIES ...]` plays ten runs on layer 2, one run in each of five other variants, and
a baseline with `--relay=off`. Each series has a lab of its own, and takes about ten minutes. The facts go to
bench/results/services/, and from there to docs/figures/relay.md and the README. Exits with 1 if a promise was broken.
"""

import argparse
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import msgspec

from bench import facts, series
from bench.pages import services as page
from chaos.lab.kubernetes.programs import program
from chaos.relay.play import Result
from chaos.relay.site import Variant


def command(variant: Variant, cases: Iterable[str]) -> list[str]:
    """The arguments of Python that play these cases, without the option that names its file."""
    options = [f"--relay={variant.relay}", f"--announce={variant.announce}", f"--family={variant.family}"]
    options += [
        f"--proxy-mode={variant.proxy_mode}",
        f"--nodes={variant.nodes}",
        *["--spread"] * variant.spread,
        *([f"--helm={variant.helm}"] if variant.helm else []),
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


def fresh_facts() -> series.Facts:
    """What is about to be measured, without results."""
    kubernetes = subprocess.check_output([program("kube-proxy"), "--version"], text=True).split()[-1]
    return series.Facts(facts.commit(), kubernetes, ())


def measure(name: str, *, fresh: series.Facts, earlier: Mapping[str, series.Facts]) -> None:
    """Play the cases of a series that have no good result in `earlier`, and write its facts."""
    variant, cases = series.SERIES[name]
    before = earlier.get(name, fresh)
    good = {result.case: result for result in before.results if not series.broken(variant, result)}
    if wanted := [case for case in cases if case not in good]:
        good |= {result.case: result for result in play(name, variant, wanted)}
        replaced = [line for result in before.results for line in series.broken(variant, result)]
        results = [good[case] for case in cases if case in good]
        series.SUITE.write(name, before, fresh, results, [*before.replaced, *replaced])


class Command(argparse.ArgumentParser):
    """The command line that plays a suite. `labs` is the default of `--labs`."""

    def __init__(self, module: str, doc: str, suite: series.Suite, *, labs: int) -> None:
        super().__init__(prog=f"python -m {module}", description=doc.splitlines()[0])
        self._suite, self._names = suite, ", ".join(suite.series)
        self.add_argument("names", nargs="*", metavar="SERIES", help=f"{self._names} (default: all)")
        text = f"labs at a time (default {labs})"
        self.add_argument("--labs", type=int, choices=range(1, 9), default=labs, metavar="N", help=text)

    def run(
        self, args: argparse.Namespace, one: Callable[..., None], write: Callable[[], None], *, keep: bool
    ) -> int:
        """Call `one` for each chosen series, with the recorded facts if `keep`. Then `write`, and judge all results."""
        suite = self._suite
        if unknown := [name for name in args.names if name not in suite.series]:
            self.error(f"{unknown[0]}: allowed are {self._names}")
        one = partial(one, fresh=fresh_facts(), earlier=suite.measured() if keep else {})
        with ThreadPoolExecutor(max_workers=args.labs) as labs:
            list(labs.map(one, args.names or suite.series))
        write()
        broken = suite.complaints(suite.measured())
        print("\n".join(broken) or "every promise was kept")
        return 1 if broken else 0


def main(argv: list[str] | None = None) -> int:
    """Play the chosen series, write the pages, and judge all results."""
    parser = Command("bench.services", __doc__, series.SUITE, labs=2)
    parser.add_argument(
        "--again",
        action="store_true",
        help="play only cases that are missing or broke a promise; the page names the latter",
    )
    args = parser.parse_args(argv)
    return parser.run(args, measure, page.write, keep=args.again)


if __name__ == "__main__":
    sys.exit(main())
