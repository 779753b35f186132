"""The rule that decides when a monitor accuses a silent member of being dead. Pure.

docs/internals/ring.md explains it under "When a member is accused". It does not run while all heartbeats are answered.
"""

from enum import Enum, auto
from typing import Final

import msgspec

from gossip.fastconfig import MISSES_ALLOWED, MISSES_MAX, FastLaneConfig
from gossip.fastlane.watch import WireAnswer

_MISSES_MIN: Final = MISSES_ALLOWED[0]

_STALL_S: Final = 0.3
"""The extra time before a silent member is accused, if its kernel still answers ICMP echoes.

Together with the default of four missed heartbeats, it lets the member survive a process stall of 0.6 s.
"""


class Evidence(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Everything that a monitor knows about a silent member, and about its own health."""

    misses: int
    """Consecutive missed heartbeats. A reply to an indirect, TCP, ARP or NDP probe resets the count."""
    misses_with_link: int
    """The missed heartbeats during which another host answered this node, which shows that its own link worked.

    The first missed heartbeat is included even without such an answer.
    """
    silent_intervals: int
    """Missed heartbeats since the member's last direct ack. Replies to other probes do not reset the count."""
    unseen_misses: int
    """How many heartbeats this node did not send, to save CPU time, just before the member fell silent.

    They are treated as missed, so that this node confirms another monitor's accusation sooner. The value is 0 until
    another monitor accuses the member.
    """
    echoes_work: bool
    """Whether the member normally answers ICMP echoes. Otherwise `echo_misses` means nothing."""
    echo_misses: int
    """Consecutive heartbeat intervals without an ICMP echo reply from the member's kernel."""
    port_closed: bool
    """Whether the member's kernel has answered a ping with "port unreachable"."""
    wire: WireAnswer
    """The result of the latest ARP or NDP probe of the member."""
    machine_silence: int
    """The longest recent silence from which the member's whole machine recovered, in heartbeat intervals."""
    process_silence: int
    """The longest recent stall of the member's process while its kernel answered, in heartbeat intervals."""
    lateness_factor: int
    """1 while this node's own timers fire on time, and up to 4 while they are late."""
    link_works: bool
    """Whether this node's own link works, as shown by a recent reply from a host other than the silent member.

    The reply must have arrived after the member fell silent. The value is also true if there is no other host.
    """
    retry_misses: int
    """How often in a row the ICMP echo to the member was still unanswered at a rapid retry (setting `quick`)."""
    retries_with_link: int
    """How many rapid ICMP echo retries (setting `quick`) in a row were sent while this node's own link worked."""
    isolated: bool
    """Whether the ring has members besides this node and the silent one, but none was recently in contact with us.

    It prevents the early accusation that the setting `quick` allows.
    """


class Decision(Enum):
    """What a monitor does about a silent member."""

    WAIT = auto()
    HOLD_BACK = auto()
    """The silence is long enough for an accusation, but this node's own link may be its cause."""
    ACCUSE = auto()


def decide(evidence: Evidence, config: FastLaneConfig, *, by_retries: bool = False) -> Decision:
    """Decide whether to accuse a silent member.

    With `by_retries`, the 20 ms retries of the setting `quick` count instead of the regular heartbeats.
    """
    if by_retries:
        failed = (
            evidence.retry_misses >= config.misses
            and evidence.wire is WireAnswer.SILENT
            and evidence.link_works
            # Require two ICMP echo retries sent while this node's link worked, because the reply to the latest retry
            # could still be on its way.
            and evidence.retries_with_link > 1
            # Do not accuse early if the member's machine recently paused and recovered, as it might do again. A pause
            # of one heartbeat interval is ignored, since a single lost packet explains it.
            and evidence.machine_silence <= 1
            # Do not accuse while this node reaches no other member. It would declare the member dead without a second
            # monitor, and if this node's own outage ended soon, the others would believe it.
            and not evidence.isolated
        )
        return Decision.ACCUSE if failed else Decision.WAIT
    needed = _misses_needed(evidence, config)
    if evidence.misses < needed or _may_be_stalled(evidence, config):
        return Decision.WAIT
    if evidence.misses_with_link < needed or not evidence.link_works:
        return Decision.HOLD_BACK
    return Decision.ACCUSE


def delay_reasons(evidence: Evidence, config: FastLaneConfig, *, held_back: bool) -> tuple[str, ...]:
    """Return the codes that explain why `config.misses` missed heartbeats do not suffice for an accusation.

    `held_back`: `decide` has returned HOLD_BACK during this silence.
    """
    reasons = {
        "kernelAnswers": _may_be_stalled(evidence, config),
        "recentSilence": 2 * _earlier_silence(evidence, config) > config.misses,
        "lateWatcher": _lateness_factor(evidence, config) > 1,
        "noWire": evidence.wire is WireAnswer.NO_WIRE,
        "watcherCutOff": held_back,
    }
    return tuple(code for code, applies in reasons.items() if applies)


def _misses_needed(evidence: Evidence, config: FastLaneConfig) -> int:
    base = config.misses_without_wire
    if evidence.wire is WireAnswer.SILENT:
        # Require one missed heartbeat fewer after an ICMP "port unreachable", which shows that the member's process has
        # exited. An exit is noticed late, because the kernel keeps answering ICMP echoes.
        base = max(_MISSES_MIN, config.misses - evidence.port_closed)
    earlier = _earlier_silence(evidence, config)
    needed = min(MISSES_MAX, max(base, 2 * earlier)) * _lateness_factor(evidence, config)
    # Require fewer missed heartbeats if this node skipped sending some (`unseen_misses`). This does not apply if the
    # member's earlier pauses or this node's late timers have raised the threshold above `base`.
    return needed if needed > base else max(_MISSES_MIN, base - evidence.unseen_misses)


def _may_be_stalled(evidence: Evidence, config: FastLaneConfig) -> bool:
    """Whether the member's kernel still answers, and the extra time for a stalled process has not run out."""
    time_left = evidence.silent_intervals < config.misses + config.paces(_STALL_S)
    return time_left and evidence.echoes_work and not _is_down(evidence, config)


def _is_down(evidence: Evidence, config: FastLaneConfig) -> bool:
    """Whether a silent member has also stopped answering ICMP echoes, or has replied "port unreachable".

    Either shows that its process is not merely short of CPU time, because the kernel sends these replies.
    """
    misses = evidence.echo_misses + evidence.unseen_misses
    return evidence.port_closed or (evidence.echoes_work and misses >= config.misses)


def _lateness_factor(evidence: Evidence, config: FastLaneConfig) -> int:
    return 1 if _is_down(evidence, config) else evidence.lateness_factor


def _earlier_silence(evidence: Evidence, config: FastLaneConfig) -> int:
    return max(evidence.machine_silence, 0 if _is_down(evidence, config) else evidence.process_silence)
