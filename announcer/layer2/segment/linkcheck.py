"""The data path check: whether this node's link to a segment still carries frames. Sans-IO.

The ring may use another network than the addresses. A node with a dead data path then stays alive in the ring
and keeps its addresses, which nobody answers for. So every node probes one neighbour per second on each segment
where it has addresses. The cost does not depend on the number of addresses or members.

Limits:

* A node that moves to another switch port without losing carrier is unreachable until its next probe, for up to
  a second.
* If a whole segment fails while the ring works, all nodes give up its addresses. The first node to recover takes
  them all, and several may do so until they hear each other.
* With three nodes and no gateway, two dead paths make the third node give up its addresses too.
"""

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from announcer.layer2.segment.linkprobes import LinkProbes
from announcer.layer2.segment.membertable import SEVERAL, MemberTable
from announcer.layer2.segment.selection import InterfaceSelection
from announcer.layer2.wire.signed import NONCE_BYTES

CHECK_S: Final = 1.0
"""The interval between link check probes while they are answered."""
AGAIN_S: Final = 0.2
"""The interval between link check probes after an unanswered one. Several neighbours are then probed at a time."""
MISSES: Final = 5
"""After this many unanswered probes, the link is lost.
With AGAIN_S that is 1 s of silence, a margin for a brief outage of a switch."""


class LinkChanged(NamedTuple):
    """The link of an interface (index) has failed its check, or is considered working again (`proven` is true)."""

    interface: int
    proven: bool


class _Check:
    """The state of one interface's link check.

    `enough` is true if several neighbours were expected at the last probe. Only then is a missing reply blamed on this
    node's link, because a single neighbour may have failed itself.
    """

    __slots__ = ("due", "enough", "lost", "misses", "probed_at")

    def __init__(self, now: float) -> None:
        self.restart(now)
        self.lost = False

    def restart(self, now: float) -> None:
        self.due = now
        self.probed_at: float | None = None
        self.enough = False
        self.misses = 0


class LinkCheck:
    """Probes the neighbours in rotation on every watched interface. Times are monotonic seconds."""

    def __init__(
        self,
        selection: InterfaceSelection,
        members: MemberTable,
        link_probes: LinkProbes,
        entropy: Callable[[int], bytes],
    ) -> None:
        self._selection = selection
        self._members = members
        self._witnesses = link_probes
        self._entropy = entropy
        self._checks: dict[int, _Check] = {}
        self._gateways: set[int] = set()
        """The interfaces whose gateway was reachable at the last successful link check.
        During an outage, that gateway still counts as a neighbour that should reply.
        """
        self._changes: list[LinkChanged] = []

    def watch(self, interfaces: Iterable[int], now: float) -> None:
        """Set the interfaces whose links are checked.

        A failed link is still checked until it recovers or disappears.
        """
        wanted = set(interfaces)
        for index, check in list(self._checks.items()):
            gone = index not in self._selection.interfaces
            if gone or (index not in wanted and not check.lost):
                del self._checks[index]
        for index in wanted - self._checks.keys():
            self._checks[index] = _Check(now)
        self._gateways &= self._selection.interfaces.keys()

    def is_lost(self, interface: int) -> bool:
        """Whether the interface has failed its link check: neighbours are expected there, but none answers probes."""
        check = self._checks.get(interface)
        return check is not None and check.lost

    def restart(self, now: float) -> None:
        """Restart the checks after a stall of this process, because silence during a stall is no evidence."""
        for check in self._checks.values():
            check.restart(now)

    def next_deadline(self) -> float | None:
        """When `handle_timer` has something to do (monotonic seconds), None for never."""
        return min((check.due for check in self._checks.values()), default=None)

    def handle_timer(self, now: float) -> None:
        """Evaluate the last probe and send the next."""
        for index, check in self._checks.items():
            check.due = max(check.due, self._witnesses.free_at())
            if check.due <= now:
                self._run_check(index, check, now)

    def take_changes(self) -> list[LinkChanged]:
        """Return the changes since the last call."""
        changes = self._changes
        self._changes = []
        return changes

    def _run_check(self, index: int, check: _Check, now: float) -> None:
        answered = check.probed_at is not None and self._witnesses.answered_since(index, check.probed_at)
        check.misses = check.misses + 1 if check.enough and not answered else 0
        if answered:
            answers = self._witnesses.gateway_answers(index)
            if answers:
                self._gateways.add(index)
            else:
                self._gateways.discard(index)
        known = self._members.members_on(index) + (index in self._gateways)
        enough = known >= SEVERAL or self._witnesses.never_received(index)
        if check.lost and (answered or not enough):
            check.lost = False
            self._changes.append(LinkChanged(index, proven=True))
        elif not check.lost and enough and check.misses >= MISSES:
            check.lost = True
            self._changes.append(LinkChanged(index, proven=False))
        check.probed_at = now
        check.enough = enough
        if check.lost or (enough and check.misses):
            check.due = now + AGAIN_S
            self._witnesses.probe_neighbours(index, self._entropy(NONCE_BYTES), now)
        else:
            check.due = now + CHECK_S
            self._witnesses.probe_one(index, self._entropy(NONCE_BYTES), now)
