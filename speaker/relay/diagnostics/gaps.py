"""Diagnoses why the relay could not preserve an address's open connections if the address moved. Pure."""

from collections.abc import Collection, Iterable, Iterator

from cluster.address import Address
from speaker.relay.core import RelayCore, SecondaryNetwork
from speaker.relay.probing.verdicts import ProbedNeighbour, State
from speaker.relaystatus import Gap, UnprotectedStatus


class Gaps:
    """A snapshot of the relay's gaps: the reasons why an address's connections would not survive a move.

    Results are cached, because most addresses share them. `versions` are the IP versions that are relayed.
    """

    def __init__(self, core: RelayCore, versions: Collection[int]) -> None:
        self._core = core
        self._versions = versions if core.complete else ()
        self._on: dict[tuple[str, int], list[ProbedNeighbour]] = {}
        for neighbour in core.neighbours():
            if neighbour.interface:
                self._on.setdefault((neighbour.interface, neighbour.address.version), []).append(neighbour)
        self._secondary = {
            (network.interface, network.version): network for network in core.secondary_networks()
        }
        self._known: dict[tuple[str, int, str | None], UnprotectedStatus | None] = {}

    def of_owned(
        self, address: Address, interfaces: Collection[str], successor: str | None
    ) -> Iterator[UnprotectedStatus]:
        """Yield why the relay cannot protect a layer 2 address, for each interface on which clients are expected.

        Clients are expected on the announcing `interfaces` whose subnet contains the address, or else on all of them.
        `successor` is the node that would own the address next. Results are cached by interface and successor.
        """
        grouped = self._core.interfaces(address) if address.version in self._versions else None
        if grouped is None:
            return
        subnets = self._core.interfaces_containing(address)
        for name in [interface for interface in interfaces if interface in subnets] or interfaces:
            alike = name, address.version, successor
            if name not in grouped:
                yield UnprotectedStatus(Gap.NO_GROUP, address.version, name)
                continue
            if alike not in self._known:
                second = self._secondary.get((name, address.version))
                neighbours = self._on.get((second.by_way_of if second else name, address.version), [])
                self._known[alike] = _gap(neighbours, *alike) or _filtered(second)
            if (gap := self._known[alike]) is not None:
                yield gap

    def hands_over(self, address: Address, nodes: Collection[str], node_address: Address) -> bool:
        """Whether a layer 2 address can move between `nodes` without a reset, and only one given interface serves it.

        That interface is the one in the subnet of `node_address`. All `nodes` must be in the address's relay group
        there.
        """
        groups = self._core.groups(address) if address.version in self._versions else ()
        # Consider the interfaces in the address's subnet. If there is none, its clients may arrive on any interface.
        subnets, own = map(self._core.interfaces_containing, (address, node_address))
        used = [group for group in groups if group.interface in subnets or not subnets]
        # Packet loss can briefly drop a node from the group. Ignore such a node: its grace period prevents resets.
        needed = set(nodes) - self._core.awaited(address)
        return bool(used) and all(group.interface in own and needed.issubset(group.members) for group in used)

    def of_routes(self, versions: Iterable[int]) -> Iterator[UnprotectedStatus]:
        """Yield why the relay cannot protect the BGP addresses of each IP version.

        Their packets may arrive on any interface, so a verified neighbour on any interface is enough.
        """
        for version in versions:
            neighbours = [
                neighbour for (_, of), found in self._on.items() if of == version for neighbour in found
            ]
            routed = (
                network
                for network in self._secondary.values()
                if network.version == version and network.has_router
            )
            gap = _gap(neighbours, "", version, None) or next(filter(None, map(_filtered, routed)), None)
            if version in self._versions and gap is not None:
                yield gap


def _filtered(second: SecondaryNetwork | None) -> UnprotectedStatus | None:
    if second is None or not second.filtering:
        return None
    return UnprotectedStatus(
        Gap.PATH_FILTERED, second.version, second.interface, second.filtering, by_way_of=second.by_way_of
    )


def _gap(
    neighbours: list[ProbedNeighbour], interface: str, version: int, successor: str | None
) -> UnprotectedStatus | None:
    """Return why connections cannot be relayed on an interface, or None if no obstacle is known.

    One reason is that there are no `neighbours`. The other is that a reachable neighbour fails its relay probes. If
    some neighbour passes them, only a failure of `successor`, the address's next owner, is reported.
    """
    if not neighbours:
        return UnprotectedStatus(Gap.NO_NEIGHBOUR, version, interface)
    failing = {neighbour.node for neighbour in neighbours if neighbour.state is State.ALIVE}
    if any(neighbour.state is State.PROVEN for neighbour in neighbours):
        failing &= {successor}
    return UnprotectedStatus(Gap.PROOFS_FAIL, version, interface, tuple(sorted(failing))) if failing else None
