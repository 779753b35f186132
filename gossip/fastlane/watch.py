"""What a watcher knows of one member since its last sign of life."""

from enum import StrEnum
from typing import Final

from gossip.fastlane.echoes import Echoes
from gossip.fastlane.loss import PacketLoss
from gossip.fastlane.quick import QuickRetries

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

    def __init__(self, name: str) -> None:
        self.name: Final = name
        self.echoes: Final = Echoes()
        self.loss: Final = PacketLoss()
        self._sent_at = self._heard_at = self._silent_since = _NEVER
        self._echo_only = False
        self._end_silence()

    def _clear_skipped(self) -> None:
        self._skipped = 0
        self._missed_elsewhere_at: float | None = None

    def _end_silence(self) -> None:
        self._clear_skipped()
        self._first_miss_at: float | None = None
        self._misses = self._silent_intervals = 0
        self._misses_with_link = 0
        self._wire = WireAnswer.NO_WIRE
        self._stalled = self._port_closed = self._accused = self._held_back = False
        self._accusers: dict[str, float] = {}
        """The other watchers that accuse the member, each with the time of its latest accusation."""
        self._quick = QuickRetries()

    # Input

    def asked(self, now: float, *, signed: bool) -> None:
        """A heartbeat goes out. Unless it is `signed`, it is only an echo."""
        self._sent_at, self._echo_only = now, not signed

    def interval_ended(self, now: float) -> None:
        """The time for the latest heartbeat's echo is over."""
        self.echoes.count(now, signed_answered=not (self._echo_only or self.unanswered))

    def skipped(self, heartbeats: int) -> None:
        """This node has left out so many heartbeats."""
        self._skipped = heartbeats

    def missed_elsewhere(self, at: float) -> None:
        """The member was silent at a time at which this node did not ask. If the silence lasts, it counts from then."""
        if self._missed_elsewhere_at is None:
            self._missed_elsewhere_at = at

    def answered(self, now: float) -> float | None:
        """The member has answered. Returns the seconds of the silence that this ends, or None."""
        silence = None if self._first_miss_at is None else now - self._silent_since
        self._heard_at = now
        self._end_silence()
        return silence

    def echoed(self, nonce: bytes) -> None:
        """The member's kernel has sent an echo reply. That ends no doubt."""
        if self.echoes.receive(nonce):
            self._clear_skipped()
            self._quick.reached()
            if self._echo_only:
                # The shell may read a reply long after its arrival.
                self._heard_at = self._sent_at

    def refused(self) -> None:
        """The member's kernel has sent "port unreachable". That counts only while a heartbeat has no answer."""
        self._port_closed |= self.unanswered

    def begin_silence(self, now: float) -> bool:
        """Begin the doubt. False if it has begun already."""
        if self._first_miss_at is not None:
            return False
        self._first_miss_at, self._silent_since = now, self._missed_elsewhere_at or self._sent_at
        return True

    def missed(self, now: float, *, proven: bool, skipped: bool = False) -> None:
        """The latest heartbeat got no answer in time. `proven`: someone else answered meanwhile.

        `rested`: it was another watcher's, during this node's rest. That uses up no patience for a stall.
        """
        self.begin_silence(now)
        self._stalled = self.echoes.answered
        self._silent_intervals += not skipped
        self._misses += 1
        self._misses_with_link += proven or self._misses == 1

    def retried(self, *, punctual: bool, proven: bool) -> None:
        """A quick retry has gone out, with a signed ping. `proven`: this node's link works."""
        self._echo_only = False
        self._quick.sent(punctual=punctual, proven=proven)

    def probed(self, answer: WireAnswer) -> None:
        """An ARP or NDP probe of the member has ended."""
        self._wire = answer

    def reached_indirectly(self) -> None:
        """Someone else has reached the member. The count begins again, but the doubt stays."""
        self._misses = self._misses_with_link = 0
        self._clear_skipped()
        self._accused = False
        self._quick.reached()

    def accuse(self) -> bool:
        """Begin this node's accusation. False if it has begun already."""
        first, self._accused = not self._accused, True
        return first

    def hold_back(self) -> bool:
        """An accusation waits, because this node's link is not proven. False if one has in this doubt already."""
        first, self._held_back = not self._held_back, True
        return first

    def accused_by(self, monitor: str, now: float) -> None:
        """Another watcher accuses the member."""
        self._accusers[monitor] = now

    # Heartbeats

    @property
    def sent_at(self) -> float:
        """When the latest heartbeat went out."""
        return self._sent_at

    @property
    def heard_at(self) -> float | None:
        """When the latest answer came. None before the first."""
        return self._heard_at if self._heard_at > _NEVER else None

    @property
    def unanswered(self) -> bool:
        """Whether the latest heartbeat has no answer yet."""
        return self._heard_at < self._sent_at

    @property
    def echo_only(self) -> bool:
        """Whether the latest heartbeat was an echo without a signed ping."""
        return self._echo_only

    @property
    def is_healthy(self) -> bool:
        """Whether the latest heartbeat was answered in every way, and no recent one was lost."""
        return self.echoes.answered and self.echoes.reliable and not (self.unanswered or self.silent)

    @property
    def is_worth_a_retry(self) -> bool:
        """Whether the latest echo has no answer yet, although echoes work, and a quick retry is left."""
        awaited = bool(self.echoes.pending) and self.echoes.works and self.unanswered
        return awaited and not self._quick.exhausted

    # The doubt

    @property
    def silent(self) -> bool:
        """Whether an answer was missed since the last sign of life."""
        return self._first_miss_at is not None

    @property
    def first_miss_at(self) -> float | None:
        """When the first answer since the last sign of life was missed."""
        return self._first_miss_at

    @property
    def misses(self) -> int:
        """Consecutive missed answers. The count begins again when someone else has reached the member."""
        return self._misses

    def next_miss_at(self, interval_s: float) -> float:
        """When the next miss should count. If the first heartbeat went out late, the misses still take a pace each.

        Infinite for a doubt without misses, such as after a relayed answer, so that it does not hurry another member's count.
        """
        if self._first_miss_at is None:
            return self._sent_at + interval_s
        return self._first_miss_at + self._misses * interval_s if self._misses else float("inf")

    @property
    def unseen_misses(self) -> int:
        """The misses that this node's rest before the silence has hidden.

        They count only once another watcher accuses the member, which has seen them.
        """
        return self._skipped if self._accusers else 0

    @property
    def silent_intervals(self) -> int:
        """The misses since the doubt began. Unlike `misses`, it goes on when someone else has reached the member."""
        return self._silent_intervals

    @property
    def quick(self) -> QuickRetries:
        """The quick retries since the doubt began."""
        return self._quick

    @property
    def wire(self) -> WireAnswer:
        """The latest result of an ARP or NDP probe since the doubt began."""
        return self._wire

    @property
    def stalled(self) -> bool:
        """Whether the kernel answered during the latest miss."""
        return self._stalled

    @property
    def port_closed(self) -> bool:
        """Whether the kernel has answered a ping with "port unreachable"."""
        return self._port_closed

    @property
    def accused(self) -> bool:
        """Whether this node accuses the member."""
        return self._accused

    @property
    def held_back(self) -> bool:
        """Whether an accusation has waited because this node's link was not proven."""
        return self._held_back

    @property
    def misses_with_link(self) -> int:
        """The first missed heartbeat, plus each later one during which another host answered this node."""
        return self._misses_with_link

    def accusers_since(self, since: float) -> int:
        """How many other watchers have accused the member since then."""
        return sum(at >= since for at in self._accusers.values())
