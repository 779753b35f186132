"""Which interfaces carry an address. The responders, the relay, eligibility and /status all ask `interface_roles`. Pure."""

from collections.abc import Collection, Iterable
from enum import Enum
from typing import NamedTuple

from announcer.layer2.wire.frame import Address, Network


class PortState(Enum):
    """Whether an interface can serve clients. The values are codes of /status."""

    UP = "up"
    DOWN = "down"
    """It has no carrier, and no speaker was heard there. It may be a port that was never plugged in."""
    LOST = "lost"
    """Other speakers were heard there, and now it is down, deleted or silent."""
    FILTERED = "rpFilter"
    """Its reverse path filter drops the packets of every client."""
    NO_RETURN = "noReturnPath"
    """Replies to its clients are routed to another interface, which has no carrier."""


class Port(NamedTuple):
    """An interface for one IP version. It keeps its `subnets` while it is not up."""

    name: str
    subnets: tuple[Network, ...] = ()
    state: PortState = PortState.UP


class InterfaceRoles(NamedTuple):
    """What a node's interfaces mean for one address. The owner answers on all that are up and allowed."""

    home: list[str]
    """Where the address is claimed. Empty if its segment is down on this node."""
    clients: list[str]
    """Where clients are expected. Another subnet may be a bridge of containers, so it counts only if it is named."""
    spare: list[str]
    """Further interfaces without a subnet. They may be on the clients' segment too, and then attract some."""
    blocked_by: list[Port]
    """The interfaces whose state cuts off the clients that are expected there."""

    @property
    def should_move(self) -> bool:
        """Whether another node should announce. A port that has never worked may be unrelated, while another has the clients."""
        return any(not self.home or port.state is PortState.LOST for port in self.blocked_by)


def interface_roles(address: Address, ports: Iterable[Port], named: Collection[str] = ()) -> InterfaceRoles:
    """`named` are the `interfaces` of the address's L2Advertisements, and none means all."""
    allowed = [port for port in ports if not named or port.name in named]
    inside = [port for port in allowed if any(address in subnet for subnet in port.subnets)]
    bare = [port for port in allowed if not port.subnets and port.state is not PortState.DOWN]
    expected = inside or (allowed if named else bare)
    # Interfaces in the address's subnet replace each other. Any other may be the only one with clients.
    lost = [] if inside else [port for port in expected if port.state is PortState.LOST]
    return InterfaceRoles(
        home=_up(inside or allowed),
        clients=_up(allowed if named else expected),
        spare=_up(bare) if inside and not named else [],
        blocked_by=lost if _up(expected) else expected,
    )


def _up(ports: Iterable[Port]) -> list[str]:
    return [port.name for port in ports if port.state is PortState.UP]
