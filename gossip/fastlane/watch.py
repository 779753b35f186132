"""What a watcher knows of one member since its last sign of life."""

from enum import StrEnum

_NEVER = float("-inf")


class WireAnswer(StrEnum):
    """The result of an ARP or NDP probe of a member."""

    ANSWERED = "answered"
    """A signed reply came. The member's responder runs, even if its ring does not answer."""
    SILENT = "silent"
    """No reply came."""
    NO_WIRE = "no-wire"
    """It cannot be probed: the nodes share no segment, or no signed reply ever came from there."""


class Watch:
    """One watched member. Times are monotonic seconds."""

    __slots__ = (
        "accused",
        "accusers",
        "asked_at",
        "counted",
        "doubted_at",
        "heard_at",
        "misses",
        "name",
        "silent_since",
        "unproven",
        "wire",
    )

    def __init__(self, name: str) -> None:
        self.name = name
        self.asked_at = _NEVER
        """When the latest heartbeat went out."""
        self.heard_at = _NEVER
        """When the latest answer came."""
        self.accusers: dict[str, float] = {}
        """The other watchers that accuse the member, each with the time of its latest accusation."""
        self.misses = 0
        """Consecutive missed answers. The count begins again when someone else has reached the member."""
        self.counted = 0
        """The first miss, and each during which someone else answered. The others may be this node's fault."""
        self.doubted_at: float | None = None
        """When the first answer since the last sign of life was missed."""
        self.silent_since = _NEVER
        """When the first unanswered heartbeat went out."""
        self.wire = WireAnswer.NO_WIRE
        """The latest result of an ARP or NDP probe since the doubt began."""
        self.accused = False
        """Whether this node accuses the member."""
        self.unproven = False
        """Whether an accusation was held back because this node's link is not proven."""

    @property
    def unanswered(self) -> bool:
        """Whether the latest heartbeat has no answer yet."""
        return self.heard_at < self.asked_at

    @property
    def doubtful(self) -> bool:
        """Whether an answer was missed since the last sign of life."""
        return self.doubted_at is not None

    def answered(self, now: float) -> float | None:
        """The member has answered. Returns the seconds of the silence that this ends, or None."""
        self.heard_at = now
        self.accusers.clear()
        silence = None if self.doubted_at is None else now - self.silent_since
        self.misses = self.counted = 0
        self.doubted_at = None
        self.wire = WireAnswer.NO_WIRE
        self.accused = self.unproven = False
        return silence

    def missed(self, now: float, *, proven: bool) -> None:
        """The latest heartbeat got no answer in time. `proven`: someone else answered meanwhile."""
        if self.doubted_at is None:
            self.doubted_at = now
            self.silent_since = self.asked_at
        self.misses += 1
        self.counted += proven or self.misses == 1

    def vouched(self) -> None:
        """Someone else has reached the member. The count begins again, but the doubt stays."""
        self.misses = self.counted = 0
        self.accused = False
