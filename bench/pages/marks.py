"""How a page holds what is generated: between two marks, of which the first names the command that measures it."""

import json
import statistics
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

END: Final = "<!-- end of the figures -->\n"

Make = Callable[[], list[str]]
"""Makes the lines that stand between two marks."""


def begin(module: str) -> str:
    """The line before what `python -m MODULE` measured."""
    return f"<!-- figures: python -m {module} -->\n"


def filled(page: str, makers: Mapping[str, Make]) -> str:
    """The page with new text between its marks.

    Raises:
        ValueError: the page has no place, or several, for what a module measured.
    """
    for module, make in makers.items():
        head, *tails = page.split(begin(module))
        if len(tails) != 1 or END not in tails[0]:
            raise ValueError(f"the page needs one place for python -m {module}")
        _, _, tail = tails[0].partition(END)
        page = "\n".join([f"{head}{begin(module)}", *make(), "", f"{END}{tail}"])
    return page


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> list[str]:
    """Lines of Markdown."""
    lines = [head, ["---"] * len(head), *rows]
    return [f"| {' | '.join(cells)} |" for cells in lines]


def short(commit: str) -> str:
    """Seven digits of a commit, and whether the checkout differed from it."""
    return commit[:7] + ("-dirty" if commit.endswith("-dirty") else "")


def busy(loads: Sequence[float]) -> str:
    """The sentence on the load averages of some runs."""
    return f"The load average was {statistics.median(loads):.0f} at the median, and {max(loads):.0f} at most."


def origin(result: bytes) -> str:
    """The commit of a result, and the load average that `python -m bench` has added."""
    found = json.loads(result)
    load = f"{found['load']:.1f}" if "load" in found else "unknown"
    return f"Commit {short(found['commit'])}, load average {load}"
