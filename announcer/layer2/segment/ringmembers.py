"""The responder's copy of the ring's membership: which members are alive, and which are eligible. Sans-IO."""

from collections.abc import Callable, Iterable
from collections.abc import Set as AbstractSet
from typing import Final

from announcer.layer2.segment.selection import InterfaceSelection
from announcer.layer2.wire.frame import Network

MANY: Final = 32
"""The number of other members from which a cluster counts as large, and speakers limit their ARP/NDP traffic.

For example, they then stagger their replies to a new member, and routinely probe only a few peers
(docs/internals/ring.md#the-responder).
"""


class RingMembers:
    """Tracks which other members are alive, and eligible to own addresses. Names are hashed (signed.name_hash)."""

    def __init__(self, selection: InterfaceSelection) -> None:
        self.on_change: Callable[[bytes], None] = lambda _: None
        """Called for each member that has become alive, or is no longer alive."""
        self._selection = selection
        self._alive: set[bytes] = set()
        self._rejoined: set[bytes] = set()
        """The live members that have not advertised their MAC to this node since they joined or rejoined the ring."""
        self._ineligible: dict[bytes, tuple[Network, ...]] = {}
        """For each ineligible member, the prefixes whose addresses it must not own. () stands for all addresses.

        The member's link to those prefixes may be dead, so this node claims addresses in them without waiting for the
        member's reply.
        """
        self._ineligible_on: dict[int, AbstractSet[bytes]] = {}
        """A cache of the ineligible members on each interface."""

    def set_alive(self, names: Iterable[bytes], *, alive: bool) -> None:
        """Record which members are alive in the ring."""
        if alive:
            changed = set(names) - self._alive
            self._alive |= changed
            self._rejoined |= changed
        else:
            changed = self._alive.intersection(names)
            self._alive -= changed
            self._rejoined -= changed
        for name in sorted(changed):
            self.on_change(name)

    def set_able(self, names: Iterable[bytes], *, able: bool, lost: tuple[Network, ...] = ()) -> None:
        """Record that these members are eligible to own addresses (`able` is True), or that they are not.

        Ineligibility applies to the prefixes in `lost`, or to all addresses if `lost` is empty.
        """
        for name in names:
            self._ineligible.pop(name, None)
            if not able:
                self._ineligible[name] = lost
        self._ineligible_on.clear()

    def interfaces_changed(self) -> None:
        """Invalidate the cache of ineligible members, because the interfaces or their prefixes have changed."""
        self._ineligible_on.clear()

    def take_rejoined(self, name: bytes) -> bool:
        """Return True on the first call for a member since it joined or rejoined the ring, and False afterwards."""
        rejoined = name in self._rejoined
        self._rejoined.discard(name)
        return rejoined

    @property
    def alive(self) -> AbstractSet[bytes]:
        """The other members that are alive in the ring."""
        return self._alive

    @property
    def living(self) -> int:
        """How many other members are alive in the ring."""
        return len(self._alive)

    def is_alive(self, name: bytes) -> bool:
        """Whether a member is alive in the ring."""
        return name in self._alive

    def ineligible_at(self, interface: int) -> AbstractSet[bytes]:
        """The members that are ineligible for the addresses of the interface's segment. The result is cached."""
        found = self._ineligible_on.get(interface)
        if found is None:
            # For each distinct tuple of lost prefixes, note whether it affects this interface. Most ineligible members
            # have the same tuple.
            lost = {
                prefixes: not prefixes or self._selection.is_in(interface, prefixes)
                for prefixes in self._ineligible.values()
            }
            found = {name for name, prefixes in self._ineligible.items() if lost[prefixes]}
            self._ineligible_on[interface] = found
        return found
