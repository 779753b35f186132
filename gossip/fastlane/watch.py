"""This node's state for one member that it monitors: the latest heartbeat sent, and the heartbeats missed."""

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

    def __init__(self, name: str, loss: PacketLoss | None = None) -> None:
        self.name: Final = name
        self.echoes: Final = Echoes()
        self.loss: Final = loss or PacketLoss()
        self._sent_at = _NEVER
        self._heard_at = _NEVER
        self._silent_since = _NEVER
        self._echo_only = False
        self._end_silence()

    def _clear_skipped(self) -> None:
        self._skipped = 0
        self._missed_elsewhere_at: float | None = None

    def _end_silence(self) -> None:
        self._clear_skipped()
        self._first_miss_at: float | None = None
        self._misses = 0
        self._silent_intervals = 0
        self._misses_with_link = 0
        self._wire = WireAnswer.NO_WIRE
        self._stalled = False
        self._port_closed = False
        self._accused = False
        self._held_back = False
        self._accusers: dict[str, float] = {}
        """The other monitors that accuse the member, each with the time of its latest accusation."""
        self._quick = QuickRetries()

    def record_heartbeat(self, now: float, *, signed: bool) -> None:
        """Record that a heartbeat was sent. Unless it is `signed`, it is only an ICMP echo."""
        self._sent_at = now
        self._echo_only = not signed

    def interval_ended(self, now: float) -> None:
        """Update the ICMP echo statistics at the end of a heartbeat interval."""
        self.echoes.count(now, signed_answered=not (self._echo_only or self.unanswered))

    def record_skipped(self, heartbeats: int) -> None:
        """Record how many heartbeats this node has skipped to save CPU time, while other monitors sent theirs."""
        self._skipped = heartbeats

    def record_miss_elsewhere(self, at: float) -> None:
        """Record that the member missed another monitor's heartbeat at `at`.

        If it then misses this node's heartbeat too, the length of its silence is measured from `at`.
        """
        if self._missed_elsewhere_at is None:
            self._missed_elsewhere_at = at

    def record_answer(self, now: float) -> float | None:
        """Record a direct ack. Return the duration in seconds of the silence that it ends, or None."""
        silence = None if self._first_miss_at is None else now - self._silent_since
        self._heard_at = now
        self._end_silence()
        return silence

    def record_echo(self, nonce: bytes) -> None:
        """Record an ICMP echo reply. It does not reset `silent`, because it comes from the kernel and is unsigned."""
        if self.echoes.receive(nonce):
            self._clear_skipped()
            self._quick.reset_misses()
            if self._echo_only:
                # Use the send time, because the reply may be read from the socket long after its arrival.
                self._heard_at = self._sent_at

    def record_refusal(self) -> None:
        """Record an ICMP "port unreachable" from the member. It is ignored if the latest heartbeat was answered."""
        self._port_closed |= self.unanswered

    def begin_silence(self, now: float) -> bool:
        """Mark the member as silent. Return False if it already was."""
        if self._first_miss_at is not None:
            return False
        self._first_miss_at = now
        self._silent_since = self._missed_elsewhere_at or self._sent_at
        return True

    def record_miss(self, now: float, *, proven: bool, skipped: bool = False) -> None:
        """Count a missed heartbeat.

        `proven`: another host answered meanwhile, so this node's link works.
        `skipped`: the heartbeat was another monitor's, sent while this node skipped its own. It is left out of
        `silent_intervals`, so that it does not shorten the time in which a stalled member can recover.
        """
        self.begin_silence(now)
        self._stalled = self.echoes.answered
        self._silent_intervals += not skipped
        self._misses += 1
        self._misses_with_link += proven or self._misses == 1

    def record_retry(self, *, punctual: bool, proven: bool) -> None:
        """Record that an unanswered ICMP echo was sent again, together with a signed ping.

        `punctual`: the retry's timer fired on time. `proven`: this node's own link is known to work.
        """
        self._echo_only = False
        self._quick.record_sent(punctual=punctual, proven=proven)

    def record_probe_result(self, answer: WireAnswer) -> None:
        """Record the result of an ARP or NDP probe of the member."""
        self._wire = answer

    def record_indirect_reply(self) -> None:
        """Reset the missed heartbeats after a reply to an indirect, TCP, ARP or NDP probe. `silent` stays true."""
        self._misses = 0
        self._misses_with_link = 0
        self._clear_skipped()
        self._accused = False
        self._quick.reset_misses()

    def accuse(self) -> bool:
        """Mark the member as accused by this node. Return False if it already was."""
        first = not self._accused
        self._accused = True
        return first

    def hold_back(self) -> bool:
        """Record that this node delays accusing the member, because its own link may be down.

        Return True if this is the first such delay since the member stopped answering.
        """
        first = not self._held_back
        self._held_back = True
        return first

    def record_accusation(self, monitor: str, now: float) -> None:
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
        """Whether to resend the latest ICMP echo: it is unanswered, the member normally answers, and retries remain."""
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
        """Return when the pending heartbeat should count as missed, allowing a full interval for each missed heartbeat.

        The caller postpones its heartbeat timer to the earliest result among the members. The result is infinite for a
        silent member that another kind of probe has just reached, so that it does not shorten the wait for the others.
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
        """The heartbeats missed since the member's last direct ack. Unlike `misses`, other probes' replies do not reset
        it.
        """
        return self._silent_intervals

    @property
    def quick(self) -> QuickRetries:
        """The counts of the 20 ms retries of an ICMP echo since the member stopped answering."""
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
        """Whether this node has delayed accusing the currently silent member, because its own link might be down."""
        return self._held_back

    @property
    def misses_with_link(self) -> int:
        """How many heartbeats the member missed while replies from other hosts showed that this node's link worked.

        The first missed heartbeat is included even without such a reply.
        """
        return self._misses_with_link

    def accusers_since(self, since: float) -> int:
        """Return how many other monitors have accused the member at or after `since`."""
        return sum(at >= since for at in self._accusers.values())
