"""How healthy this node believes itself to be (memberlist awareness.go; Lifeguard, local health)."""


class Awareness:
    """The local health score, from 0 (healthy) to `multiplier` - 1.

    A higher score extends this node's probe timeouts.
    """

    __slots__ = ("_ceiling", "score")

    def __init__(self, multiplier: int) -> None:
        self._ceiling = multiplier - 1
        self.score = 0

    def apply(self, delta: int) -> None:
        """Change this node's local health score within its bounds. A higher score means worse health, and longer
        timeouts.
        """
        self.score = max(0, min(self._ceiling, self.score + delta))

    def scale(self, duration_s: float) -> float:
        """Return the duration multiplied by the score plus one."""
        return duration_s * (self.score + 1)
