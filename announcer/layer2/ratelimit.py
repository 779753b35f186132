"""Rate limit for log lines and Events: the same key is reported once in an interval. Sans-IO."""

from collections import OrderedDict
from collections.abc import Hashable


class _Last:
    """When a key was last reported, and how many occurrences were suppressed since."""

    __slots__ = ("at", "left_out")

    def __init__(self, at: float) -> None:
        self.at = at
        self.left_out = 0


class RateLimiter[K: Hashable]:
    """Allows one report per key within `again_s` seconds. Times are monotonic seconds.

    At most `most` keys are tracked. Further keys are suppressed, because other hosts may be able to forge any number.
    """

    def __init__(self, *, again_s: float, most: int) -> None:
        self._again_s = again_s
        self._most = most
        self._reported: OrderedDict[K, _Last] = OrderedDict()

    def admit(self, what: K, now: float, *, times: int = 1) -> int | None:
        """Record `times` occurrences of the key `what`, and return None if they must not be reported now.

        Otherwise return how many were suppressed since the last report. The key then counts as reported.
        """
        last = self._reported.get(what)
        if last is not None and now - last.at < self._again_s:
            last.left_out += times
            return None
        if last is None:
            self._make_room(now)
            if len(self._reported) >= self._most:
                return None
        self._reported[what] = _Last(now)
        self._reported.move_to_end(what)
        return last.left_out if last is not None else 0

    def forget(self, what: K) -> None:
        """Forget the key, so that its next occurrence is reported at once."""
        self._reported.pop(what, None)

    def _make_room(self, now: float) -> None:
        """Evict the oldest key of a full table, if that key has expired."""
        if (
            len(self._reported) >= self._most
            and now - next(iter(self._reported.values())).at >= self._again_s
        ):
            self._reported.popitem(last=False)
