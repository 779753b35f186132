"""Selects the interfaces for an address, by their prefixes. Pure."""

from collections.abc import Container, Iterable, Mapping
from typing import Final

from announcer.layer2.segment.interfaces import MAX_INTERFACES, Address, InterfaceView
from announcer.layer2.segment.ports import Port, PortState, interface_roles
from announcer.layer2.wire.frame import Network, unpacked

MAX_HOMES: Final = 65_536
"""The most addresses whose interfaces are cached.

The cache is emptied when it is full. So a limit below the number of addresses in use causes constant recomputation.
"""


class InterfaceSelection:
    """The interfaces in use, by index, and their current or former prefixes of one IP `version`."""

    def __init__(self, version: int = 4) -> None:
        self._version = version
        self.interfaces: dict[int, InterfaceView] = {}
        self.confined: Final[dict[bytes, frozenset[str]]] = {}
        """The addresses that are restricted to certain interfaces, each with the allowed interface names."""
        self.homes_revision = 0
        """A counter for cache invalidation, incremented whenever `home` may give another result for some address."""
        self._prefixes: dict[str, tuple[Network, ...]] = {}
        self._ports: list[Port] = []
        self._homes: dict[bytes, tuple[int, ...]] = {}
        self._same_homes: dict[tuple[int, ...], tuple[int, ...]] = {}

    def use(self, interfaces: Mapping[int, InterfaceView]) -> None:
        """Set the interfaces in use, and record their prefixes."""
        before = self.interfaces
        self.interfaces = dict(interfaces)
        for index in before.keys() - interfaces.keys():
            # Move the entry to the end, so that the prefixes of the longest unused interface are evicted first.
            name = before[index].name
            if name in self._prefixes:
                self._prefixes[name] = self._prefixes.pop(name)
        self._forget_homes()
        self._same_homes.clear()
        for index, view in interfaces.items():
            if before.get(index) != view:
                self._remember(view, returned=index not in before)

    def learn(self, down: Iterable[InterfaceView]) -> bool:
        """Store the prefixes of those `down` interfaces that are not recorded yet. Return True if any was added."""
        before = len(self._prefixes)
        for view in down:
            if view.name not in self._prefixes and len(self._prefixes) < MAX_INTERFACES:
                self._remember(view, returned=True)
        learnt = len(self._prefixes) > before
        if learnt:
            self._forget_homes()
        return learnt

    def is_mine(self, mac: bytes) -> bool:
        """Whether a MAC is one of this node's."""
        return any(view.mac == mac for view in self.interfaces.values())

    def confine(self, address: bytes, names: frozenset[str]) -> None:
        """Restrict an address to the named interfaces. An empty set removes the restriction."""
        self.forget_home(address)
        self.confined.pop(address, None)
        if names:
            self.confined[address] = names

    def forget_home(self, address: bytes) -> None:
        """Drop the cached interfaces of an address."""
        self._homes.pop(address, None)
        self.homes_revision += 1

    def _forget_homes(self) -> None:
        self._homes.clear()
        self._ports = []
        self.homes_revision += 1

    def allows(self, interface: int, address: bytes) -> bool:
        """Whether an address may be announced on an interface in use."""
        names = self.confined.get(address)
        return names is None or self.interfaces[interface].name in names

    def home(self, address: bytes) -> tuple[int, ...]:
        """The interfaces in use on the address's segment. Empty if that segment is down on this node.

        These are the interfaces with a prefix that contains the address. If no interface, up or down, has such
        a prefix, all are used. For a restricted address, only its allowed interfaces count. The result is cached.
        """
        home = self._homes.get(address)
        if home is None:
            if len(self._homes) >= MAX_HOMES:
                self._homes.clear()
            # Most addresses have the same interfaces, so they share one tuple.
            home = self._compute_home(address)
            home = self._same_homes.setdefault(home, home)
            self._homes[address] = home
        return home

    def is_home(self, interface: int, address: bytes) -> bool:
        """Whether the interface is on the segment of an address from a received frame.

        The result is not added to the cache, because other hosts' frames can name any number of addresses.
        """
        return interface in (self._homes.get(address) or self._compute_home(address))

    def _compute_home(self, address: bytes) -> tuple[int, ...]:
        """Compute the result of `home`. The list of ports that it needs is cached."""
        self._ports = self._ports or self.ports({})
        names = interface_roles(unpacked(address), self._ports, self.confined.get(address, ())).home
        # Build from a list. A tuple from a generator is resized, which leaves thousands in CPython's free lists.
        return tuple([i for i, view in self.interfaces.items() if view.name in names])

    def ports(self, states: Mapping[str, PortState]) -> list[Port]:
        """List the interfaces in use as UP, and the unused ones whose prefixes are remembered as DOWN.

        `states`, keyed by interface name, overrides these states and can add further interfaces.
        """
        used = {view.name: PortState.UP for view in self.interfaces.values()}
        former = {name: PortState.DOWN for name in self._prefixes if name not in used}
        known = {**used, **former, **states}
        return [Port(name, self._prefixes.get(name, ()), state) for name, state in known.items()]

    def succeed(self, successors: Mapping[str, str]) -> bool:
        """Move stored prefixes to replacement interfaces, and return whether any replaced interface had prefixes.

        `successors` maps the name of each replaced interface to the name of its replacement.
        """
        moved = [name for name in successors if name in self._prefixes]
        for name in moved:
            self._prefixes.setdefault(successors[name], self._prefixes.pop(name))
        self._forget_homes()
        return bool(moved)

    def _remember(self, view: InterfaceView, *, returned: bool) -> None:
        """Store an interface's prefixes, which show even while it is down which Service addresses belong on it.

        `returned` means that the interface was not in use until now. If it then has no prefix, the stored ones are
        kept, because it may still be waiting for its IP address.
        """
        prefixes = tuple(address.network for address in view.addresses if self._identifies_segment(address))
        if returned and not prefixes:
            return
        self._prefixes.pop(view.name, None)
        if prefixes:
            self._prefixes[view.name] = prefixes
        used = {view.name for view in self.interfaces.values()}
        gone = [name for name in self._prefixes if name not in used]
        for name in gone[: max(0, len(self._prefixes) - MAX_INTERFACES)]:
            del self._prefixes[name]

    def _identifies_segment(self, address: Address) -> bool:
        """Whether the subnet of this interface address can be used to match Service addresses to the interface.

        It must have the responder's IP version. IPv6 link-local addresses are useless, because fe80::/64 is on all
        links.
        """
        return address.version == self._version and not (self._version == 6 and address.is_link_local)

    def forget_prefixes(self, *, but: Container[str]) -> bool:
        """Forget all interfaces except those named in `but`. True if a forgotten one had a prefix."""
        forgotten = [name for name in self._prefixes if name not in but]
        for name in forgotten:
            del self._prefixes[name]
        if forgotten:
            self._forget_homes()
        return bool(forgotten)

    def is_in(self, interface: int, prefixes: Iterable[Network]) -> bool:
        """Whether the interface is in use, and one of its subnets overlaps one of `prefixes`.

        An interface without a subnet matches any prefix that no other interface's subnet covers.
        """
        view = self.interfaces.get(interface)
        if view is None:
            return False
        own = self._prefixes.get(view.name, ())
        if own:
            return any(_covers(ours, prefix) or _covers(prefix, ours) for ours in own for prefix in prefixes)
        known = [prefix for remembered in self._prefixes.values() for prefix in remembered]
        return any(
            prefix.version == self._version and not any(_covers(wider, prefix) for wider in known)
            for prefix in prefixes
        )

    def missing(self, name: str) -> tuple[Network, ...]:
        """The stored prefixes of the interface `name` that no other interface in use covers.

        These are the prefixes that the node loses with the interface. After a rename, or a move into a bridge or a
        bond, another interface has them, so they are not lost.
        """
        others = [view.name for view in self.interfaces.values() if view.name != name]
        used = [prefix for other in others for prefix in self._prefixes.get(other, ())]
        known = self._prefixes.get(name, ())
        return tuple([prefix for prefix in known if not any(_covers(other, prefix) for other in used)])


def _covers(other: Network, prefix: Network) -> bool:
    return other.prefixlen <= prefix.prefixlen and prefix.network_address in other
