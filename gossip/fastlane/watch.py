"""What a watcher knows of one member since its last sign of life."""

from enum import StrEnum

from gossip.fastlane.echoes import Echoes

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
        "echo_only",
        "echoes",
        "heard_at",
        "misses",
        "name",
        "quick_misses",
        "quick_proven",
        "refused",
        "retries",
        "silent_paces",
        "silent_since",
        "stalled",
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
        self.echoes = Echoes()
        self.echo_only = False
        """Whether the latest heartbeat was an echo without a signed ping."""
        self.silent_paces = 0
        """The misses since the doubt began. Unlike `misses`, it goes on when someone else has reached the member."""
        self.stalled = False
        """Whether the kernel answered during the latest miss."""
        self.refused = False
        """Whether the kernel has answered a ping with "port unreachable"."""
        self.retries = 0
        """The quick retries since the doubt began."""
        self.quick_misses = 0
        """How many echoes in a row they have found unanswered."""
        self.quick_proven = 0
        """How many of them in a row were sent after this node's link was proven."""

    @property
    def unanswered(self) -> bool:
        """Whether the latest heartbeat has no answer yet."""
        return self.heard_at < self.asked_at

    @property
    def has_answered(self) -> bool:
        """Whether any heartbeat of this watch was answered."""
        return self.heard_at > _NEVER

    @property
    def doubtful(self) -> bool:
        """Whether an answer was missed since the last sign of life."""
        return self.doubted_at is not None

    def answered(self, now: float) -> float | None:
        """The member has answered. Returns the seconds of the silence that this ends, or None."""
        self.heard_at = now
        self.accusers.clear()
        silence = None if self.doubted_at is None else now - self.silent_since
        self.misses = self.counted = self.silent_paces = self.retries = self.quick_misses = (
            self.quick_proven
        ) = 0
        self.doubted_at = None
        self.wire = WireAnswer.NO_WIRE
        self.accused = self.unproven = self.stalled = self.refused = False
        return silence

    def echoed(self, nonce: bytes) -> None:
        """The member's kernel has sent an echo reply. That ends no doubt."""
        if self.echoes.receive(nonce):
            self.quick_misses = self.quick_proven = 0
            if self.echo_only:
                # The shell may read a reply long after its arrival.
                self.heard_at = self.asked_at

    def doubt(self, now: float) -> bool:
        """Begin the doubt. False if it has begun already."""
        if self.doubted_at is not None:
            return False
        self.doubted_at, self.silent_since = now, self.asked_at
        return True

    def missed(self, now: float, *, proven: bool) -> None:
        """The latest heartbeat got no answer in time. `proven`: someone else answered meanwhile."""
        self.doubt(now)
        self.stalled = self.echoes.answered
        self.silent_paces += 1
        self.misses += 1
        self.counted += proven or self.misses == 1

    def vouched(self) -> None:
        """Someone else has reached the member. The count begins again, but the doubt stays."""
        self.misses = self.counted = self.quick_misses = self.quick_proven = 0
        self.accused = False
