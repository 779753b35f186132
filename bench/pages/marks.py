"""The common parts of generated tables. Each table stands between two comments, and the first names it."""

import json
import re
import statistics
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from bench.facts import RESULTS

END: Final = "<!-- end of the figures -->\n"
UNKNOWN: Final = "not measured"

Make = Callable[[], list[str]]
"""Makes the lines that stand between two marks."""


def begin(name: str) -> str:
    """The comment before a table."""
    return f"<!-- figures: {name} -->\n"


def filled(page: str, makers: Mapping[str, Make]) -> str:
    """The page with new text between its marks.

    Raises:
        ValueError: the page has no place, or several, for a table.
    """
    for name, make in makers.items():
        head, *tails = page.split(begin(name))
        if len(tails) != 1 or END not in tails[0]:
            raise ValueError(f"the page needs one place for {name}")
        _, _, tail = tails[0].partition(END)
        page = "\n".join([f"{head}{begin(name)}", *make(), "", f"{END}{tail}"])
    return page


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> list[str]:
    """Lines of Markdown."""
    first, *others = (f"| {' | '.join(cells)} |" for cells in (head, *rows))
    return [first, "|---" * len(head) + "|", *others]


def short(commit: str) -> str:
    """Seven digits of a commit, and whether the checkout differed from it."""
    return commit[:7] + ("-dirty" if commit.endswith("-dirty") else "")


def version_order(version: str) -> list[int]:
    """The sort key of a version. As text, 0.10.0 would come before 0.9.0."""
    return [int(number) for number in re.findall(r"\d+", version)]


def busy(loads: Sequence[float]) -> str:
    """The sentence on the load averages of some runs."""
    return f"The load average was {statistics.median(loads):.0f} at the median, and {max(loads):.0f} at most."


def write(page: Path, makers: Mapping[str, Make]) -> None:
    """Renew the tables of a page."""
    page.write_text(filled(page.read_text(), makers))


def recorded(part: str) -> dict[str, Any]:
    """The file that `python -m bench PART` has written."""
    return json.loads((RESULTS / f"{part}.json").read_bytes())


def typical(values: Iterable[float], form: str = ".1f", worst: Callable[..., float] = max) -> str:
    """The median, and the worst of several values in brackets."""
    if not (found := list(values)):
        return "-"
    return f"{statistics.median(found):{form}}" + f" ({worst(found):{form}})" * (len(found) > 1)


def origin(part: str, builds: Iterable[tuple[str, str]], loads: Sequence[float], *others: str) -> list[str]:
    """The paragraph below a table. `builds` has each run's version and commit, and `others` names further software."""
    if not loads:
        return ["", "No run is recorded."]
    ordered = sorted(builds, key=lambda build: (version_order(build[0]), build[1]))
    ours = [f"vipring {version} ({short(commit)})" for version, commit in ordered]
    software = ", ".join(dict.fromkeys([*ours, *others]))
    return [
        "",
        f"Measured with {software}, at a load average of {statistics.median(loads):.1f}. "
        f"`make bench ARGS={part}` renews this.",
    ]


def origin_of(part: str, found: Mapping[str, Any], *others: str) -> list[str]:
    """The same for a file with one version, commit and load average."""
    return origin(part, [(found["version"], found["commit"])], [found["load"]], *others)


def failures(lines: Iterable[str]) -> list[str]:
    """The list of what went wrong in a measurement, if anything did."""
    items = [f"* `{line.splitlines()[0].replace('`', '')}`" for line in lines]
    return ["", "Missing runs and exceeded limits:", "", *items] if items else []
