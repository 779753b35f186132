"""Which nodes a speaker probes in a large cluster, and what it assumes about the others. Pure.

Probing every node would fill the kernel's neighbour table, and make it broadcast for most probes. So a speaker probes a
sample and the nodes that its decisions depend on: docs/internals/relay.md#large-clusters.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from itertools import islice, takewhile
from typing import Final, NamedTuple

from gossip.fastlane.circle import Circle
from gossip.member import MemberState
from speaker.relay.probing.membership import Membership
from speaker.relay.probing.nodelist import NodeList
from speaker.relay.topology import Link

ALL_UP_TO: Final = 64
"""In a cluster or on a segment with at most this many nodes, all nodes are probed."""
SAMPLE: Final = 20
"""The number of nodes that are pinged in a large cluster to check that this node reaches a majority (majority.py)."""
WIDE_SAMPLE: Final = 128
"""The number of nodes that are pinged instead of SAMPLE if too many stay silent. Half of them must then answer."""
LINK_SAMPLE: Final = 8
"""On a segment too large to probe fully, at least this many nodes are probed to verify that relaying works."""
RESTART_S: Final = 145.0
"""How long a node is assumed to relay after its speaker has stopped. Its rules answer relay probes for that long."""
LINGER_S: Final = 6.0
"""How long a node is still probed after the last reason to select it has gone.

Two tasks can use its results for 5 s more: resetting its idle clients, and avoiding its just-removed endpoints.
"""


class Needs(NamedTuple):
    """Callbacks that decide, by node name, whether a node must be probed in a large cluster. By default all are."""

    always: Callable[[str], bool] = lambda _: True
    """Whether this node relays packets to the given node, or may soon do so."""
    at_join: Callable[[str], bool] = lambda _: False
    """Whether this node would relay to the given node once it is verified, so that it must be probed when it joins."""
    outside_ring: Callable[[str], bool] = lambda _: False
    """Whether to keep probing the given node while it is not a ring member, when only probes can detect its death."""
    at_death: Callable[[str], bool] = lambda _: False
    """Whether probes must confirm the failure when the ring declares the given node dead."""
    while_down: Callable[[str], bool] = lambda _: False
    """Whether the given node must be probed for as long as it is down, for example because its Pods are avoided."""


class Selection:
    """Selects the nodes to probe, and tracks which others are assumed to relay without being probed.

    It only reads `members` and `nodes`, which `NodeProbes` updates. Times are monotonic seconds.
    """

    def __init__(self, node: str, members: Membership, nodes: NodeList, needs: Needs) -> None:
        self._node = node
        self._members = members
        self._nodes = nodes
        self.needs: Final = needs
        self.partial = False
        """Whether the cluster is so large that only some nodes are probed."""
        self._foreign: set[str] = set()
        self._circle = Circle()
        """The other nodes with a speaker, arranged in a circle. This node probes those nearest to its own position.

        Probing is therefore mostly mutual, so probes and replies share entries in the kernel's neighbour (ARP) table.
        """
        self._large_links: set[Link] = set()
        self._wide = False
        self._sample: frozenset[str] | None = None
        self._voters: dict[int, list[str]] = {}
        self._assumed: set[str] = set()
        self._assumed_until: dict[str, float] = {}
        """For nodes outside the ring, when the assumption that they relay expires, the earliest first."""
        self.assumed_addresses: dict[Link, dict[str, bytes]] = {}
        """The packed address of each node that is assumed to relay, unless its probes show otherwise."""
        self._unneeded_since: dict[str, float] = {}

    def places_changed(self, now: float) -> None:
        """Recompute the selection after `NodeList.locate` has updated the nodes' addresses."""
        members = self._members
        places = self._nodes.places
        before = self.partial
        self.partial = members.ring and len(places) >= ALL_UP_TO
        if self.partial and not before:
            # A speaker that has a Pod but was never seen in the ring may just be restarting, with its nftables rules
            # still in place. So assume for RESTART_S that its node can relay packets.
            for name in sorted(members.never_seen()):
                self._assume(name, until=now + RESTART_S)
        sizes = Counter(place.link for found in places.values() for place in found)
        self._large_links = {link for link, size in sizes.items() if link and size >= ALL_UP_TO}
        self._sample = None
        self.assumed_addresses = {}
        self._unneeded_since = {name: at for name, at in self._unneeded_since.items() if name in places}
        self.members_changed({*self._circle, *places})
        for name in self._assumed:
            self._add_addresses(name)

    def addresses_changed(self, name: str) -> None:
        """Note that a node is probed at other addresses, but on the same links."""
        if name in self._assumed:
            self._add_addresses(name)

    def members_changed(self, names: Iterable[str]) -> None:
        """Note that these nodes may have gained or lost a speaker. Only nodes with one are sampled for the majority."""
        for name in names:
            listed = name in self._nodes.current and name in self._nodes.places
            votes = self.partial and listed and self._members.has_speaker(name)
            if votes != (name in self._circle):
                if votes:
                    self._circle.add(name)
                else:
                    self._circle.remove(name)
                self._sample = None
                self._voters = {}

    def set_foreign(self, name: str, *, foreign: bool) -> None:
        """Set whether a member runs MetalLB, which has no relay. If so, it is always probed."""
        if foreign:
            self._foreign.add(name)
        else:
            self._foreign.discard(name)

    # Choosing the sample of nodes that a speaker probes in a large cluster

    @property
    def samples_majority(self) -> bool:
        """Whether there are so many speakers that this node pings only a sample to check for a majority."""
        return len(self._circle) >= ALL_UP_TO

    def voters(self, count: int) -> Sequence[str]:
        """Return a sample of up to `count` other speakers' nodes, to ping for the check that a majority is reachable.

        A larger sample contains every smaller one. The result is cached.
        """
        if count not in self._voters:
            self._voters[count] = self._nearest(count)
        return self._voters[count]

    def set_wide(self, *, wide: bool) -> None:
        """Set whether the majority check uses the larger sample of WIDE_SAMPLE nodes."""
        self._wide = wide
        self._sample = None

    def sample(self) -> frozenset[str]:
        """Return the nodes that are probed to check that a majority is reachable, and that large segments can relay.

        The result is cached.
        """
        if self._sample is None:
            narrow = self.samples_majority and not self._wide
            on_links = (self._nearest(LINK_SAMPLE, link) for link in self._large_links)
            voters = self.voters(SAMPLE if narrow else WIDE_SAMPLE)
            self._sample = frozenset(voters).union(*on_links)
        return self._sample

    def _nearest(self, count: int, link: Link | None = None) -> list[str]:
        def fits(name: str) -> bool:
            return link is None or any(place.link == link for place in self._nodes.places[name])

        sides = self._circle.before(self._node), self._circle.after(self._node)
        return sorted({name for side in sides for name in islice(filter(fits, side), count // 2)})

    # Deciding when to start and stop probing a node

    def wants(self, name: str) -> bool:
        """Whether a node of `NodeList.places` is probed even while it is healthy."""
        return (
            not self.partial
            or name in self.sample()
            or name in self._foreign
            or any(place.link and place.link not in self._large_links for place in self._nodes.places[name])
            or self.needs.always(name)
            or (name not in self._members.present and self.needs.outside_ring(name))
        )

    def release(self, name: str, now: float, *, healthy: bool, in_grace: bool) -> bool:
        """Return whether to stop probing a node now. Call it whenever a probe of that node is due.

        Probing continues for a ring member that fails its probes, because unprobed members are assumed to work.
        """
        if (
            self.wants(name)
            or in_grace
            or (not healthy and (name in self._members.present or self.needs.while_down(name)))
        ):
            self._unneeded_since.pop(name, None)
            return False
        unneeded_since = self._unneeded_since.setdefault(name, now)
        if now < unneeded_since + LINGER_S:
            return False
        del self._unneeded_since[name]
        if not healthy:
            self._stop_assuming(name)
        elif name not in self._assumed and self._members.missing_from_ring(name):
            self._assume(name, until=now + RESTART_S)
        return True

    def checks(self, name: str, state: MemberState) -> bool:
        """Whether a member's new state in the ring requires probing its node, which is not probed otherwise."""
        if state.present:
            return name not in self._assumed and self.needs.at_join(name)
        return state is MemberState.DEAD and (self.needs.at_death(name) or self.needs.while_down(name))

    # Nodes that are assumed to relay without being probed

    def is_assumed(self, name: str) -> bool:
        """Whether a node is assumed to accept relayed packets without having been probed."""
        return name in self._assumed

    def follow_member(self, name: str, state: MemberState, now: float) -> None:
        """Update whether a node is assumed to relay: while in the ring, and for RESTART_S after a graceful leave."""
        self._unneeded_since.pop(name, None)
        if state.present and name not in self._foreign:
            self._assume(name)
        elif state is MemberState.LEFT and name in self._assumed:
            self._assume(name, until=now + RESTART_S)
        else:
            self._stop_assuming(name)

    def _assume(self, name: str, until: float | None = None) -> None:
        """Assume without probes that a node can relay, up to the time `until` or else indefinitely."""
        self._assumed.add(name)
        self._assumed_until.pop(name, None)
        if until is not None:
            self._assumed_until[name] = until
        self._add_addresses(name)

    def _stop_assuming(self, name: str) -> None:
        """Stop assuming that a node can relay, so that only probes can verify it."""
        self._assumed.discard(name)
        self._assumed_until.pop(name, None)
        for addresses in self.assumed_addresses.values():
            addresses.pop(name, None)

    def distrust_never_seen(self) -> None:
        """Stop assuming that nodes can relay if their speaker has not been in the ring since this speaker started.

        Such speakers are at first taken to be restarting. But after a power cut most of their nodes are down, and
        discovering that a few nodes at a time would delay this speaker's startup.
        """
        for name in self._assumed_until.keys() - self._members.lost:
            self._stop_assuming(name)

    def expire(self, now: float) -> bool:
        """Expire the time-limited assumptions that nodes can relay.

        Returns whether the probe results may have changed.
        """
        over = list(takewhile(lambda name: self._assumed_until[name] <= now, self._assumed_until))
        for name in over:
            self._stop_assuming(name)
        return self.partial and bool(over)

    def _add_addresses(self, name: str) -> None:
        listed = self.partial and name in self._nodes.current
        for _, address, link in self._nodes.places.get(name, ()) if listed else ():
            if link is not None:
                self.assumed_addresses.setdefault(link, {})[name] = address.packed
