"""Describes the relay's core for /status. Pure."""

from collections.abc import Collection

from announcer.relay.messages import MAX_MAPS, ClientListUsage
from cluster.address import Address
from speaker.relay.core import RelayCore
from speaker.relaystatus import ClientListStatus, RelayAddressStatus, RelayNeighbourStatus


def of_shares(
    core: RelayCore, address: Address, cannot_spread: str
) -> tuple[dict[str, dict[str, float]], str]:
    """Return each node's fraction of an address's new connections, by interface, and any reason why it is not spread.

    `cannot_spread` is why this node cannot spread at all, or empty.
    """
    if cannot_spread:
        return {}, cannot_spread
    shares = core.shares(address)
    if core.lacks_map(address):
        why = f"all {MAX_MAPS} maps of the relay are in use, and each namespace can claim only an equal share"
        return shares, f"{why}, so the earlier shares stay" if shares else why
    return shares, ""


def of_address(
    core: RelayCore, address: Address, cannot_spread: str = "", only_on: Collection[str] = ()
) -> RelayAddressStatus:
    """The relay groups, avoided endpoints and shares of one address.

    `only_on` limits the groups to these interfaces.
    """
    shares, not_spread = of_shares(core, address, cannot_spread)
    groups = [each for each in core.groups(address) if not only_on or each.interface in only_on]
    return RelayAddressStatus(
        address=str(address),
        groups={each.interface: each.members for each in groups},
        by_way_of={each.interface: each.by_way_of for each in groups if each.by_way_of},
        avoided={str(each.address): each.node for each in core.avoided(address)},
        shares=shares,
        not_spread=not_spread,
    )


def of_client_lists(core: RelayCore, usage: ClientListUsage) -> tuple[ClientListStatus, ...]:
    """Return the fill level of each client list (an nftables set of connections) that a namespace still uses."""
    return tuple(
        ClientListStatus(namespaces, each.version, each.clients, each.size, each.full)
        for each in usage.lists
        if (namespaces := core.namespaces_of(each.number))
    )


def of_neighbours(core: RelayCore) -> tuple[RelayNeighbourStatus, ...]:
    """Every probed address of another node."""
    return tuple(
        RelayNeighbourStatus(
            each.node, str(each.address), str(each.state), each.interface, core.watches(each.node)
        )
        for each in core.neighbours()
    )
