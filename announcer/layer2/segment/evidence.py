"""Probes a member by ARP or NDP, for the ring's failure detector. Sans-IO."""

from collections.abc import Callable
from enum import IntEnum
from typing import Final, NamedTuple

from announcer.layer2.segment.arplimit import COUNTED_S, Use
from announcer.layer2.segment.linkprobes import LinkProbes
from announcer.layer2.segment.membertable import MemberTable
from announcer.layer2.segment.sender import Sender
from announcer.layer2.wire.signed import NONCE_BYTES

PROBES_PER_WINDOW: Final = 2
APART_S: Final = 0.03
"""The seconds to wait for a member's reply after each liveness probe, before probing again or giving up."""
MAX_OPEN: Final = 256
"""The most members that are probed at once. Further ones are not probed, which only delays declaring them dead."""
_IN_A_ROW_S: Final = 0.15
"""Two requests to probe a member within this time are taken to mean that it has missed two heartbeats in a row."""


class Answer(IntEnum):
    """The result of the probes. The values are part of the events' encoding."""

    NO_WIRE = 0
    """The member cannot be probed: its signed frames do not reach this node, or too many probes are running."""
    SILENT = 1
    ANSWERED = 2


class Evidence(NamedTuple):
    """The result of probing one member for liveness by ARP or NDP.

    `proven` is true if a frame from a member or the gateway arrived meanwhile, which shows that this node's link
    works.
    """

    name: bytes
    answer: Answer
    proven: bool


class _Window:
    __slots__ = ("address", "asked", "due", "nonce", "started")

    def __init__(self, started: float, address: bytes, nonce: bytes) -> None:
        self.started = started
        self.address = address
        self.nonce = nonce
        self.asked = 0
        self.due = started


class MemberProbes:
    """Probes members by ARP or NDP on the interfaces that lead to them. A signed reply proves its sender alive."""

    def __init__(
        self, members: MemberTable, sender: Sender, link_probes: LinkProbes, entropy: Callable[[int], bytes]
    ) -> None:
        self._members = members
        self._sender = sender
        self._witnesses = link_probes
        self._entropy = entropy
        self._open: dict[bytes, _Window] = {}
        self._results: list[Evidence] = []
        self._requested: dict[bytes, float] = {}
        self._probed: dict[bytes, float] = {}
        """Under an ARP limit: when a probe of each member was last requested, and when one last began."""

    def ask(self, name: bytes, address: bytes, now: float, *, alive: bool = True) -> None:
        """Probe the member with this hashed name and ring address, unless that is under way.

        `alive` tells whether the ring counts it as alive. If the ARP limit forbids the probe, no result is reported.
        """
        if name in self._open:
            return
        places = self._members.find_signing(name, address)
        if not places or len(self._open) >= MAX_OPEN:
            self._results.append(Evidence(name, Answer.NO_WIRE, proven=False))
            return
        if self._sender.limit.frames_per_s:
            admitted = self._admit_probe(name, now, alive=alive)
            if not admitted:
                return
        self._sender.limit.reserve((index for index, _ in places), PROBES_PER_WINDOW - 1)
        self._open[name] = _Window(now, address, self._entropy(NONCE_BYTES))
        self.handle_timer(now)

    def _admit_probe(self, name: bytes, now: float, *, alive: bool) -> bool:
        """Record a probe of a member as sent if the ARP limit allows it now, and return whether it does.

        Each probe costs the member two frames, because its kernel replies too. So a member is probed at most once a
        second, and a live one only after it has missed two heartbeats in a row.
        """
        self._requested = {member: at for member, at in self._requested.items() if now - at < _IN_A_ROW_S}
        self._probed = {member: at for member, at in self._probed.items() if now - at < COUNTED_S}
        single = alive and name not in self._requested
        self._requested[name] = now
        if (
            single
            or name in self._probed
            or self._sender.limit.free_at(Use.ROUTINE, PROBES_PER_WINDOW + 1) > now
        ):
            return False
        self._probed[name] = now
        return True

    def nonce(self, name: bytes) -> bytes | None:
        """The nonce that the member's reply must sign. None if it is not being probed."""
        window = self._open.get(name)
        return window.nonce if window is not None else None

    def record_answer(self, name: bytes) -> None:
        """A member has replied. The caller has verified the signature."""
        finished = self._open.pop(name, None)
        if finished is not None:
            self._results.append(Evidence(name, Answer.ANSWERED, proven=True))

    def restart(self, now: float) -> None:
        """Restart all unfinished liveness probes, because this process has stalled and may have missed replies."""
        for window in self._open.values():
            window.started = now
            window.due = now
            window.asked = 0

    def next_deadline(self) -> float | None:
        """When `handle_timer` has something to do (monotonic seconds)."""
        return min((window.due for window in self._open.values()), default=None)

    def handle_timer(self, now: float) -> None:
        """Send the liveness probes that are due, and record a result for each member whose last probe has timed out."""
        for name, window in list(self._open.items()):
            if now < window.due:
                continue
            places = self._members.find_signing(name, window.address)
            if window.asked == PROBES_PER_WINDOW:
                del self._open[name]
                proven = any(self._witnesses.proved_since(index, window.started) for index, _ in places)
                answer = Answer.SILENT if places else Answer.NO_WIRE
                self._results.append(Evidence(name, answer, proven=proven))
                continue
            window.asked += 1
            window.due = now + APART_S
            for index, neighbour in places:
                self._sender.probe(index, neighbour.address, window.nonce, to=neighbour.mac)
                self._witnesses.probe_neighbours(index, window.nonce, now, since=window.started, but=name)

    def take_results(self) -> list[Evidence]:
        """Return the probe results since the last call."""
        results = self._results
        self._results = []
        return results
