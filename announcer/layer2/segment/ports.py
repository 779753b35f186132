"""Decides which interfaces serve an address, for the responders, the relay, eligibility and /status. Pure."""

from collections.abc import Collection, Iterable
from enum import Enum
from typing import NamedTuple

from announcer.layer2.wire.frame import Address, Network


class PortState(Enum):
    """Whether an interface can serve clients. The values are codes of /status."""

    UP = "up"
    DOWN = "down"
    """The interface has no carrier, and no speaker was heard on it. It may never have been plugged in."""
    LOST = "lost"
    """The interface fails its link check, or it is down or deleted after other speakers were heard on it."""
    FILTERED = "rpFilter"
    """The interface's reverse path filter drops the packets of every client."""
    NO_RETURN = "noReturnPath"
    """Replies to the interface's clients are routed to another interface, which has no carrier."""


class Port(NamedTuple):
    """An interface for one IP version. It keeps its `subnets` while it is not up."""

    name: str
    subnets: tuple[Network, ...] = ()
    state: PortState = PortState.UP


class InterfaceRoles(NamedTuple):
    """A node's interfaces, grouped by their role for one address. The owner answers on all that are up and allowed."""

    home: list[str]
    """The interfaces on which the address is probed for and claimed. Empty if its segment is down on this node."""
    clients: list[str]
    """The interfaces on which clients are expected.
    One in another subnet may be a container bridge, so it counts only if an L2Advertisement names it.
    """
    spare: list[str]
    """Other interfaces that have no subnet. If they are on the clients' segment too, some clients will use them."""
    blocked_by: list[Port]
    """The interfaces on which clients are expected, but which cannot serve them."""

    @property
    def should_move(self) -> bool:
        """Whether another node should announce the address, because an interface for its clients has failed.

        An interface that has never worked may be unrelated, so it counts only if `home` is empty.
        """
        return any(not self.home or port.state is PortState.LOST for port in self.blocked_by)


def interface_roles(address: Address, ports: Iterable[Port], named: Collection[str] = ()) -> InterfaceRoles:
    """Group the interfaces by their role for the address. `named` are those of its L2Advertisements, or empty for all."""
    allowed = [port for port in ports if not named or port.name in named]
    inside = [port for port in allowed if any(address in subnet for subnet in port.subnets)]
    bare = [port for port in allowed if not port.subnets and port.state is not PortState.DOWN]
    expected = inside or (allowed if named else bare)
    # Interfaces in the address's subnet (`inside`) can replace each other, so losing one is harmless. If there are
    # none, each lost interface counts, because it may be the one that leads to the clients.
    lost = [] if inside else [port for port in expected if port.state is PortState.LOST]
    return InterfaceRoles(
        home=_up(inside or allowed),
        clients=_up(allowed if named else expected),
        spare=_up(bare) if inside and not named else [],
        blocked_by=lost if _up(expected) else expected,
    )


def _up(ports: Iterable[Port]) -> list[str]:
    return [port.name for port in ports if port.state is PortState.UP]
