"""The limit of a figure, and whether it was kept."""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

MARGIN: Final = 1.2
"""Times and CPU use depend on who else uses the machine. They fail a benchmark only a fifth above their limit."""
_NOISY: Final = frozenset({"s", "ms", "us", "%", "of a core", "% of a core"})
_MOST_MISSES: Final = 3


class Limit(msgspec.Struct, frozen=True):
    """A figure that must not exceed a bound."""

    what: str
    found: float
    bound: float
    unit: str
    margin: bool = True
    """False for a time that gets no MARGIN."""

    @property
    def kept(self) -> bool:
        """Whether the figure is within its bound."""
        return self.found <= self.bound

    @property
    def failed(self) -> bool:
        """Whether the figure is further above its bound than noise explains. Counts and sizes get no margin."""
        # Negated, so that NaN fails.
        return not self.found <= self.bound * (MARGIN if self.margin and self.unit in _NOISY else 1)

    def line(self) -> str:
        """The figure and its limit as a line of output."""
        word = "kept  " if self.kept else "BROKEN" if self.failed else "above "
        return f"{word}  {self.what}: {self.found:.4g} {self.unit}, at most {self.bound:g}".replace(" ,", ",")


def undecided(figures: Sequence[float], bound: float) -> bool:
    """Whether a noisy figure needs another run before its median is judged.

    A first run within the bound decides. Otherwise most runs must keep it, or three must miss it, which takes five at
    most.
    """
    misses = sum(not figure <= bound for figure in figures)
    return 0 < misses < _MOST_MISSES and 2 * misses >= len(figures)


def exceeded(limits: Iterable[Limit]) -> list[str]:
    """A line for each limit that was not kept, even if its figure is within the margin."""
    return [limit.line() for limit in limits if not limit.kept]


def report_limits(limits: Iterable[Limit]) -> int:
    """Print every limit; 1 if one has failed, else 0."""
    code = 0
    for limit in limits:
        print(limit.line())
        code |= limit.failed
    return int(code)
