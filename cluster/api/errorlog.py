"""The present errors of the API server, and the few log lines that one outage gets. Pure."""

from __future__ import annotations

import math
import re
from typing import Final, Literal, NamedTuple

from cluster.api.watch import ObjectSkipped, Recovered, Trouble

AGAIN_S: Final = 60.0
"""Between two lines at least about what goes wrong with one kind of object, in one outage."""


class ErrorLogFilter:
    """By kind of object: the first error of an outage is new, and so are later ones that differ in more than numbers."""

    def __init__(self) -> None:
        self._told: dict[str, tuple[str, float]] = {}

    def is_new(self, kind: str, error: str, now: float) -> bool:
        """Whether to tell of this error; `now` is monotonic seconds."""
        sort = re.sub(r"\d+", "", error)
        last, told = self._told.get(kind, ("", -math.inf))
        if sort == last or now - told < AGAIN_S:
            return False
        self._told[kind] = sort, now
        return True

    def over(self, kind: str) -> None:
        """The outage has ended."""
        self._told.pop(kind, None)


class Line(NamedTuple):
    """A log line for the shell to write."""

    level: Literal["info", "warning"]
    event: str
    fields: dict[str, str]


class ApiTroubles:
    """A process's trouble with the API server. `errors` has the last one for each kind of object that fails now."""

    def __init__(self) -> None:
        self.errors: Final[dict[str, str]] = {}
        self._filter = ErrorLogFilter()

    def note(self, kind: str, news: Trouble | Recovered | ObjectSkipped, now: float) -> Line | None:
        """Take news of a watch or request, and return what to log. `now` is monotonic seconds."""
        if isinstance(news, Recovered):
            self._filter.over(kind)
            return (
                None if self.errors.pop(kind, None) is None else Line("info", "apiRecovered", {"kind": kind})
            )
        fields = {"kind": kind, "error": news.error}
        if isinstance(news, ObjectSkipped):
            return Line("warning", "objectSkipped", fields)
        self.errors[kind] = news.error
        return Line("warning", "apiTrouble", fields) if self._filter.is_new(kind, news.error, now) else None
