"""The command line of a bench that measures in a network namespace of its own."""

import argparse
import os
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec

from bench.facts import commit
from bench.limits import report_limits
from bench.yard import enter
from chaos.results import to_json


def main[Row](
    argv: list[str] | None,
    module: str,
    doc: str | None,
    *,
    row: type[Row],
    inside: Callable[..., Sequence[Row]],
    facts: Callable[..., msgspec.Struct],
) -> int:
    """Measure. Returns 1 if a limit is broken.

    `module` runs again in the namespace, where `inside(quick=)` measures the rows. Outside,
    `facts(commit, load, rows, quick=)` then makes the result, which has `limits()`.
    """
    parser = argparse.ArgumentParser(prog=f"python -m {module}", description=(doc or "").partition("\n")[0])
    parser.add_argument("--quick", action="store_true", help="only show that it works, and judge no figure")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the facts to FILE as well")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    args = parser.parse_args(argv)
    if args.inside:
        args.inside.write_bytes(msgspec.json.encode(inside(quick=args.quick)))
        return 0
    measured = commit()
    load = os.getloadavg()[0]
    with tempfile.NamedTemporaryFile(prefix="vipring-bench-") as file:
        if code := enter(module, ["--inside", file.name, *["--quick"] * args.quick], timeout_s=600):
            return code
        rows = msgspec.json.decode(file.read(), type=tuple[row, ...])
    found = facts(measured, load, rows, quick=args.quick)
    if args.json:
        args.json.write_text(to_json(found))
    code = report_limits(found.limits())
    return 0 if args.quick else code
