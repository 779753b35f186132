"""Decides which addresses this node gives up for one fault. Pure.

It gives an address up only while another node that may announce it is better off (comparison.py). So a fault of all
nodes moves nothing. An address that has moved stays away while its new owner is no worse off.

The ring's metadata has 512 bytes, of which the given-up prefixes get `prefixes.MAX_BYTES`. If the exact list is longer,
the node also gives up the addresses that no other node can announce. That costs nothing, because it still wins them.
If that list is too long as well, a fault of the whole node gives up its whole IP version. A fault of one pool gives up
only the prefixes that fit.
"""

from collections.abc import Collection, Iterator, Mapping
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from cluster.address import Address, Network
from cluster.config.model import BgpAdvertisement, Peer
from gossip.meta import Meta
from speaker.decide.queries import DecisionState
from speaker.faults.comparison import Comparison, serves_nothing
from speaker.faults.model import Fault, Outcome
from speaker.faults.prefixes import cover, first_within, size_of
from speaker.ring.memberfaults import ROUTE_FAULTS

ADDRESSES_A_STEP: Final = 500
"""How many addresses one step compares. With many more, the main loop would delay its heartbeats."""


class Yield(NamedTuple):
    """The `prefixes` that a node gives up for one fault. Of the BGP addresses in `routed`, it `withdraws` some."""

    prefixes: tuple[Network, ...]
    routed: AbstractSet[Address]
    withdraws: AbstractSet[Address]
    outcome: Outcome


@dataclass(slots=True)
class _Parts:
    """The addresses in one prefix of a fault's scope. Those that this node may not announce can be in no part."""

    left: list[Address] = field(default_factory=list)
    kept: list[Address] = field(default_factory=list)
    """The fault concerns these, but no other node is better off for them."""
    unconcerned: list[Address] = field(default_factory=list)


class Yielding:
    """Works out the `Yield` for a `fault` of the node `node`. Exhaust `compare`, and then call `decide`.

    `before` are the prefixes that it has given up for this fault. Unless the fault `is_settled`, no others follow.
    `sessions` has the BGP identifier of each peer with which the node has an established session.
    """

    def __init__(
        self,
        decider: DecisionState,
        node: str,
        fault: Fault,
        comparison: Comparison,
        *,
        is_settled: bool = True,
        before: Collection[Network] = (),
        members: Mapping[str, Meta | None] = frozendict(),
        sessions: Mapping[Peer, bytes] = frozendict(),
    ) -> None:
        self._decider = decider
        self._node = node
        self._fault = fault
        self._comparison = comparison
        self._is_settled = is_settled
        self._before = before
        self._members = members
        self._sessions = sessions
        self._parts = {prefix: _Parts() for prefix in fault.scope}
        self._routed: set[Address] = set()
        self._withdraws: set[Address] = set()
        self._yields = False

    def compare(self) -> Iterator[None]:
        """Compare the nodes for each address. Yield between the steps, during which the Decider may change."""
        decider = self._decider
        addresses = {
            *decider.election.owners(),
            *(decider.in_use() if self._fault.kind in ROUTE_FAULTS else ()),
        }
        for number, address in enumerate(addresses, start=1):
            part = next((part for prefix, part in self._parts.items() if address in prefix), None)
            if part is not None:
                self._sort(address, part)
            if number % ADDRESSES_A_STEP == 0:
                yield

    def decide(self, room: int) -> Yield:
        """Return what the node gives up, in prefixes that take at most `room` bytes, or else its whole scope."""
        outranked = self._comparison.is_outranked()
        prefixes = self._prefixes(self._parts, room, outranked=outranked)
        return Yield(prefixes, self._routed, self._withdraws, Outcome(outranked, self._yields))

    def _sort(self, address: Address, part: _Parts) -> None:
        fault = self._fault
        election = self._decider.election
        is_elected = self._decider.is_elected(address)
        is_routed = fault.kind in ROUTE_FAULTS and self._decider.is_anycast(address)
        if not (is_elected or is_routed):
            return
        if is_routed:
            self._routed.add(address)
        is_own = not is_elected or election.admits(address, self._node)
        if fault.concerns is not None and not fault.concerns(address):
            if is_own or fault.exact:
                part.unconcerned.append(address)
            return
        if is_routed and self._leaves_routes(address):
            self._withdraws.add(address)
        if self._leaves(address) if is_elected else address in self._withdraws:
            part.left.append(address)
            self._yields |= is_own
        elif is_own and (election.owner(address) is not None or not is_elected):
            part.kept.append(address)

    def _was_given_up(self, address: Address) -> bool:
        return any(address in prefix for prefix in self._before)

    def _leaves(self, address: Address) -> bool:
        """Whether the node gives up a layer 2 address."""
        if self._was_given_up(address):
            return self._comparison.has_taker(address) or self._comparison.has_equal_owner(address)
        return self._is_settled and self._comparison.has_taker(address)

    def _leaves_routes(self, address: Address) -> bool:
        """Whether the node withdraws an address's routes. It does not if a router would be left without any."""
        if not (self._is_settled or self._was_given_up(address)):
            return False
        takers = self._decider.routed_nodes(address) & self._comparison.rivals(address).better
        # Such a node's route is worse than none, because its router may have another way to the address.
        if not takers or serves_nothing(self._fault):
            return bool(takers)
        election = self._decider.election
        # A node with a penalty or a fault of its own may leave the address to a third one, and so is not counted on.
        sure = takers.difference(
            election.maintenance_nodes, election.last_resorts, election.yielding_nodes(address)
        )
        pool = self._decider.advertised(address, self._node)
        advertisements = [
            each for each in (pool.advertisements if pool else ()) if isinstance(each, BgpAdvertisement)
        ]
        return all(
            any(router in meta.routers for name in sure if (meta := self._members.get(name)) is not None)
            for peer, router in self._sessions.items()
            if peer.gets(address.version) and any(each.goes_to(peer) for each in advertisements)
        )

    def _prefixes(
        self, parts: Mapping[Network, _Parts], room: int, *, outranked: bool
    ) -> tuple[Network, ...]:
        """Return the most exact prefixes that fit.

        A kept address may be given up too, because the election then chooses the node with the least grave fault.
        """
        exact = [
            prefix
            for scope, part in parts.items()
            for prefix in self._cover(scope, part.left, part.kept + part.unconcerned, outranked=outranked)
        ]
        if size_of(exact) <= room:
            return tuple(exact)
        wider = [
            prefix
            for scope, part in parts.items()
            if part.left
            for prefix in self._cover(scope, part.left, part.unconcerned, outranked=outranked)
        ]
        if size_of(wider) <= room or self._fault.exact:
            return tuple(first_within(wider, room))
        return tuple(scope for scope, part in parts.items() if part.left)

    def _cover(
        self, scope: Network, left: Collection[Address], but: Collection[Address], *, outranked: bool
    ) -> list[Network]:
        """Return the prefixes within `scope`. All of it is preferred, because it covers future addresses too."""
        may_grow = self._is_settled or scope in self._before
        if not but and not self._fault.exact and may_grow and (left or outranked):
            return [scope]
        return cover(left, but)
