"""A monitor's state for one monitored member: its latest heartbeat, and its current silence."""

from enum import StrEnum
from typing import Final

from gossip.fastlane.echoes import Echoes
from gossip.fastlane.loss import PacketLoss
from gossip.fastlane.quick import QuickRetries

_NEVER = float("-inf")


class WireAnswer(StrEnum):
    """The result of an ARP or NDP probe of a member."""

    ANSWERED = "answered"
    """A signed reply arrived. The member's ARP or NDP responder runs, even if its ring process does not answer."""
    SILENT = "silent"
    """The ARP or NDP probe got no reply."""
    NO_WIRE = "no-wire"
    """The member cannot be probed: it shares no layer 2 segment with this node, or has never sent a signed reply."""


class Watch:
    """The heartbeat state of one monitored member. Times are monotonic seconds."""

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
        """The other monitors that accuse the member, each with the time of its latest accusation."""
        self._quick = QuickRetries()

    def asked(self, now: float, *, signed: bool) -> None:
        """Record that a heartbeat was sent. Unless it is `signed`, it is only an ICMP echo."""
        self._sent_at, self._echo_only = now, not signed

    def interval_ended(self, now: float) -> None:
        """Update the ICMP echo statistics at the end of a heartbeat interval."""
        self.echoes.count(now, signed_answered=not (self._echo_only or self.unanswered))

    def skipped(self, heartbeats: int) -> None:
        """Record how many heartbeats this node has skipped while the ring was idle."""
        self._skipped = heartbeats

    def missed_elsewhere(self, at: float) -> None:
        """Record when another monitor's heartbeat went unanswered. If the silence lasts, it is measured from `at`."""
        if self._missed_elsewhere_at is None:
            self._missed_elsewhere_at = at

    def answered(self, now: float) -> float | None:
        """Record a direct ack. Return the duration in seconds of the silence that it ends, or None."""
        silence = None if self._first_miss_at is None else now - self._silent_since
        self._heard_at = now
        self._end_silence()
        return silence

    def echoed(self, nonce: bytes) -> None:
        """Record an ICMP echo reply. It does not end a silence, because it comes from the kernel and is unsigned."""
        if self.echoes.receive(nonce):
            self._clear_skipped()
            self._quick.reached()
            if self._echo_only:
                # Use the send time, because the reply may be read from the socket long after its arrival.
                self._heard_at = self._sent_at

    def refused(self) -> None:
        """The member's kernel has sent "port unreachable". That counts only while a heartbeat has no answer."""
        self._port_closed |= self.unanswered

    def begin_silence(self, now: float) -> bool:
        """Mark the member as silent. Return False if it already was."""
        if self._first_miss_at is not None:
            return False
        self._first_miss_at, self._silent_since = now, self._missed_elsewhere_at or self._sent_at
        return True

    def missed(self, now: float, *, proven: bool, skipped: bool = False) -> None:
        """Count a missed heartbeat.

        `proven`: another host answered meanwhile, so this node's link works. `skipped`: another monitor sent the
        heartbeat while this node skipped its own. That does not use up the extra time for a stalled process.
        """
        self.begin_silence(now)
        self._stalled = self.echoes.answered
        self._silent_intervals += not skipped
        self._misses += 1
        self._misses_with_link += proven or self._misses == 1

    def retried(self, *, punctual: bool, proven: bool) -> None:
        """Record a quick retry, which includes a signed ping. `proven`: this node's link is known to work."""
        self._echo_only = False
        self._quick.sent(punctual=punctual, proven=proven)

    def probed(self, answer: WireAnswer) -> None:
        """Record the result of an ARP or NDP probe of the member."""
        self._wire = answer

    def reached_indirectly(self) -> None:
        """Reset the missed heartbeats after a reply to an indirect, TCP, ARP or NDP probe. `silent` stays true."""
        self._misses = self._misses_with_link = 0
        self._clear_skipped()
        self._accused = False
        self._quick.reached()

    def accuse(self) -> bool:
        """Mark the member as accused by this node. Return False if it already was."""
        first, self._accused = not self._accused, True
        return first

    def hold_back(self) -> bool:
        """Record that an accusation waits because this node's link may be down. True the first time in a silence."""
        first, self._held_back = not self._held_back, True
        return first

    def accused_by(self, monitor: str, now: float) -> None:
        """Record another monitor's accusation of the member."""
        self._accusers[monitor] = now

    @property
    def sent_at(self) -> float:
        """When the latest heartbeat went out."""
        return self._sent_at

    @property
    def heard_at(self) -> float | None:
        """When the member last answered a heartbeat. None if it never has."""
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
        """Whether the latest ICMP echo and any signed ping were answered, and no recent echo was lost."""
        return self.echoes.answered and self.echoes.reliable and not (self.unanswered or self.silent)

    @property
    def is_worth_a_retry(self) -> bool:
        """Whether the latest echo has no answer yet, although echoes work, and a quick retry is left."""
        awaited = bool(self.echoes.pending) and self.echoes.works and self.unanswered
        return awaited and not self._quick.exhausted

    @property
    def silent(self) -> bool:
        """Whether the member has missed a heartbeat since its last direct ack."""
        return self._first_miss_at is not None

    @property
    def first_miss_at(self) -> float | None:
        """The time of the first missed heartbeat since the member's last direct ack, or None."""
        return self._first_miss_at

    @property
    def misses(self) -> int:
        """The number of consecutive missed heartbeats. A reply to an indirect, TCP, ARP or NDP probe resets it."""
        return self._misses

    def next_miss_at(self, interval_s: float) -> float:
        """Return when the next missed heartbeat should count, so that each gets a full interval even after a late tick.

        It is infinite for a silent member whose count was reset, so that it does not speed up another member's count.
        """
        if self._first_miss_at is None:
            return self._sent_at + interval_s
        return self._first_miss_at + self._misses * interval_s if self._misses else float("inf")

    @property
    def unseen_misses(self) -> int:
        """The number of heartbeats that this node skipped just before the member fell silent.

        They count as missed only once another monitor accuses the member. Until then the result is 0.
        """
        return self._skipped if self._accusers else 0

    @property
    def silent_intervals(self) -> int:
        """The missed heartbeats in the current silence. Unlike `misses`, only a direct ack resets it."""
        return self._silent_intervals

    @property
    def quick(self) -> QuickRetries:
        """The state of the quick retries during the member's current silence."""
        return self._quick

    @property
    def wire(self) -> WireAnswer:
        """The latest result of an ARP or NDP probe during the member's current silence."""
        return self._wire

    @property
    def stalled(self) -> bool:
        """Whether the member's kernel answered the ICMP echo of the latest missed heartbeat."""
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
        """Whether an accusation was delayed in this silence because this node's own link might be down."""
        return self._held_back

    @property
    def misses_with_link(self) -> int:
        """The first missed heartbeat, plus each later one during which another host answered this node."""
        return self._misses_with_link

    def accusers_since(self, since: float) -> int:
        """Return how many other monitors have accused the member at or after `since`."""
        return sum(at >= since for at in self._accusers.values())
