"""Decides which endpoints on unreachable nodes get no new flows, and which conntrack entries to delete. Pure."""

from collections.abc import Mapping, Sequence
from ipaddress import ip_address
from itertools import islice
from socket import AF_INET, AF_INET6, inet_pton  # noqa: TID251 - it only parses text
from typing import Final, NamedTuple

import msgspec

from announcer.relay.messages import Avoided, Command, DeleteFlows, Dropped, Rejected
from cluster.address import Address
from cluster.objects import Endpoint
from speaker.relay.probing.verdicts import NamespaceResults, ResultsByNamespace

PROXY_LAG_S: Final = 5.0
"""How long an endpoint stays avoided after it has left its EndpointSlice.
kube-proxy applies the change up to a second after this process, and later on a busy node. If it lags behind for
longer than this, it may pick the dead Pod again."""
MAX_A_NAMESPACE: Final = 20_000
"""The limit, per namespace, on the endpoints that the rules avoid because their node is unreachable.

It bounds the memory used in the speaker, the relay process and the kernel.
"""


class AvoidedEndpoint(NamedTuple):
    """An endpoint that should get no new connections, because its node is unreachable.

    If kube-proxy picks it, the flow's first packet is relayed to another node. `dropped` is whether that packet is
    dropped when it cannot be relayed.
    """

    address: Address
    node: str
    dropped: bool


class User(msgspec.Struct, frozen=True, gc=False):
    """A Service with policy Cluster that uses an address."""

    key: str
    namespace: str
    only_tcp: bool
    endpoints: Sequence[Endpoint]


type Found = Mapping[bytes, tuple[str, bool, bool, bool]]
"""The endpoints on unreachable nodes, by packed IP.

Each value holds the endpoint's node, whether to drop a new flow's first packet if it cannot be relayed elsewhere,
whether TCP connections to the endpoint may be reset, and whether it is listed as ready.
"""

_NOTHING: Final[tuple[str, Found]] = "", {}
_NEW: Final = "", False, False, False
_ANY: Final = "", True, True, False
_FAMILIES: Final = {4: AF_INET, 16: AF_INET6}


def avoided_endpoints(
    users: Sequence[User], results: ResultsByNamespace, family: int, before: Found
) -> tuple[Found, set[str], bool]:
    """Return a Service address's endpoints to avoid, the IPs of its other serving endpoints, and a flag.

    `users` are the Services that share the address. The endpoints to avoid include those that are no longer ready,
    because kube-proxy may lag behind and still pick them. The flag is true if a client's retry can succeed elsewhere:
    each Service has only TCP ports, and a ready endpoint that is not avoided.
    """
    replaceable = True
    found: dict[bytes, tuple[str, bool, bool, bool]] = {}
    texts: list[str] = []
    living: list[str] = []
    default, own = results
    for user in users:
        avoided, dead, in_grace, disputed, returning, serving = own.get(user.namespace, default)
        elsewhere = False
        silent = []
        for endpoint in user.endpoints:
            if endpoint.node_name in avoided and (
                endpoint.node_name not in returning or _is_old(endpoint, family, before, serving)
            ):
                silent.append(endpoint)
            elif endpoint.conditions.ready is not False:
                living += endpoint.addresses
                if not elsewhere and endpoint.addresses:
                    elsewhere = (":" in endpoint.addresses[0]) == (family == AF_INET6)
            elif endpoint.conditions.serving:
                living += endpoint.addresses
        replaceable &= elsewhere and user.only_tcp
        for endpoint in silent:
            node = endpoint.node_name or ""
            dropped = elsewhere and node in dead and (user.only_tcp or node not in disputed)
            texts += endpoint.addresses
            for text in endpoint.addresses:
                if packed := _packed(text, family):
                    # The rules cannot tell apart Services that share an address. So drop packets to this endpoint, or
                    # reset its connections, only if that is right for each Service that lists it.
                    _, may_drop, may_reject, ready = found.get(packed, _ANY)
                    ready |= endpoint.conditions.ready is not False
                    found[packed] = node, dropped and may_drop, may_reject and node not in in_grace, ready
    # Do not avoid an IP that a live Pod on another node has reused while the dead endpoint is still in its slice.
    reused = set(living)
    if not reused.isdisjoint(texts):
        for text in reused.intersection(texts):
            found.pop(_packed(text, family), None)
    return found, reused, replaceable


def _is_old(endpoint: Endpoint, family: int, before: Found, serving: frozenset[bytes]) -> bool:
    """Whether an endpoint on a node that may have rebooted is a Pod from before the boot, and so stays avoided."""
    # A Pod counts as new if it was not avoided so far, has accepted a SYN, or has just become ready.
    packed = _packed(endpoint.addresses[0], family) if endpoint.addresses else b""
    if packed not in before or packed in serving:
        return False
    _, _, _, was_ready = before[packed]
    return was_ready or endpoint.conditions.ready is False


def _packed(text: str, family: int) -> bytes:
    """Pack an address, or return empty bytes if it is not of this family.

    `ipaddress` is too slow for thousands at once.
    """
    try:
        return inet_pton(family, text)
    except OSError, ValueError:
        return b""


class Avoidance:
    """Tracks each Service address's endpoints on unreachable nodes, and emits the rule changes that avoid them.

    No entry is shared between two addresses: an EndpointSlice may list another namespace's Pod, and claim any node for
    it.
    """

    def __init__(self) -> None:
        self._by_address: dict[bytes, tuple[str, Found]] = {}
        """For each Service address: the namespace charged for it under MAX_A_NAMESPACE, and the endpoints to avoid."""
        self._counts: dict[str, int] = {}
        self._flows: dict[bytes, DeleteFlows] = {}
        """The pending conntrack deletions, keyed by the packed Service address followed by the packed endpoint."""
        self._removed: dict[bytes, dict[bytes, float]] = {}
        """By Service address, until when each endpoint that has left its EndpointSlice stays avoided."""
        self._expires: dict[bytes, float] = {}
        """By Service address, the earliest time at which a removed endpoint stops being avoided."""

    def __len__(self) -> int:
        """Return the number of distinct endpoint IPs that are avoided, over all Service addresses."""
        return len(set[bytes]().union(*(found for _, found in self._by_address.values())))

    def __contains__(self, address: bytes) -> bool:
        """Whether a Service's address has avoided endpoints."""
        return address in self._by_address

    def describe(self, address: bytes) -> list[AvoidedEndpoint]:
        """List a Service address's Pods that get no new connections because their node is down, sorted by IP."""
        _, found = self._by_address.get(address, _NOTHING)
        return [AvoidedEndpoint(ip_address(endpoint), *found[endpoint][:2]) for endpoint in sorted(found)]

    def node_of(self, address: bytes, endpoint: bytes) -> str:
        """Return the node that hosts `endpoint`, or an empty string if the Service address does not avoid it."""
        return self._by_address.get(address, _NOTHING)[1].get(endpoint, _NEW)[0]

    def update(
        self,
        address: bytes,
        users: Sequence[User],
        results: ResultsByNamespace,
        commands: list[Command],
        now: float,
        *,
        same_results: bool = False,
    ) -> None:
        """Recompute an address's avoided endpoints, and append the rule changes to `commands`.

        New flows are steered away at once. Open ones are deleted or reset only once their node's grace period is over.
        `same_results` means that the probe results are unchanged, so any newly avoided endpoint has only just been
        listed. It has had no SYN probe yet, so its established flows are kept.
        """
        former, before = self._by_address.pop(address, _NOTHING)
        after: Found = {}
        # `results.default.avoided` includes the nodes that any namespace avoids. If it is empty, there is no need to
        # scan the endpoints.
        if results.default.avoided:
            after, living, replaceable = avoided_endpoints(users, results, _FAMILIES[len(address)], before)
            if before:
                own = {results.of(user.namespace) for user in users}
                lingering = self._update_lingering(address, before, after, living, own, now, drop=replaceable)
                after = {**after, **lingering}
        if before:
            self._counts[former] -= len(before)
            if not self._counts[former]:
                del self._counts[former]
        namespace = users[0].namespace if users else ""
        used = self._counts.get(namespace, 0)
        if used + len(after) > MAX_A_NAMESPACE:
            after = dict(islice(after.items(), MAX_A_NAMESPACE - used))
        if after:
            self._by_address[address] = (namespace, after)
            self._counts[namespace] = used + len(after)
        elif address in self._expires:
            del self._expires[address]
            del self._removed[address]
        self._change(address, before, after, commands, spare_new=same_results)

    def expired(self, now: float) -> list[bytes]:
        """Return the addresses that need an `update`, because a removed endpoint has been avoided for long enough."""
        return [address for address, until in self._expires.items() if until <= now]

    def next_deadline(self) -> float | None:
        """The next time at which a removed endpoint stops being avoided, if any."""
        return min(self._expires.values(), default=None)

    def take_flows(self) -> list[DeleteFlows]:
        """The conntrack entries to delete once the changes so far are committed."""
        flows = self._flows
        self._flows = {}
        return list(flows.values())

    def _change(
        self, address: bytes, before: Found, after: Found, entries: list[Command], *, spare_new: bool
    ) -> None:
        for endpoint, (_, dropped, rejected, _) in after.items():
            old = before.get(endpoint)
            _, was_dropped, was_rejected, _ = old or _NEW
            if old is None:
                entries.append(Avoided(address, endpoint))
            if dropped != was_dropped:
                entries.append(Dropped(address, endpoint, dropped))
            if rejected != was_rejected:
                entries.append(Rejected(address, endpoint, rejected))
            # Delete the conntrack entries of unreplied UDP flows, so that kube-proxy picks an endpoint again. Do so
            # only once packets to the dead endpoint are dropped, or the flows could be bound to it again.
            unreplied_udp = dropped and not was_dropped
            spared = spare_new if old is None else was_dropped and was_rejected
            every_flow = dropped and rejected and not spared
            if unreplied_udp or every_flow or old is None:
                flows = DeleteFlows(address, endpoint, every_flow, every_flow, unreplied_udp)
                waiting = self._flows.setdefault(address + endpoint, flows)
                if waiting is not flows:
                    self._flows[address + endpoint] = flows.merged(waiting)
        for endpoint, (_, was_dropped, was_rejected, _) in before.items():
            if endpoint not in after:
                self._flows.pop(address + endpoint, None)
                entries.append(Avoided(address, endpoint, False))
                if was_dropped:
                    entries.append(Dropped(address, endpoint, False))
                if was_rejected:
                    entries.append(Rejected(address, endpoint, False))

    def _update_lingering(
        self,
        address: bytes,
        before: Found,
        after: Found,
        living: set[str],
        results: set[NamespaceResults],
        now: float,
        *,
        drop: bool,
    ) -> Found:
        """Return the endpoints that have left their EndpointSlice, but stay avoided because kube-proxy may lag behind.

        An endpoint is left out if its node is no longer avoided, or if a live Pod (`living`) has reused its IP. Others
        stay for PROXY_LAG_S, or for as long as their node counts as returning from a reboot. Their packets are relayed
        to another node if possible. If not, they are dropped only for a returning node, and only with `drop`.
        """
        so_far = self._removed.pop(address, {})
        self._expires.pop(address, None)
        if not results or before.keys() <= after.keys():
            return {}
        reused = {_packed(text, _FAMILIES[len(address)]) for text in living}
        found = {}
        removed = {}
        for endpoint, (node, *_) in before.items():
            if (
                endpoint in after
                or endpoint in reused
                or any(node not in result.avoided for result in results)
            ):
                continue
            if all(node in result.returning for result in results):
                found[endpoint] = node, drop and all(node in result.dead for result in results), False, False
            elif now < (until := so_far.get(endpoint, now + PROXY_LAG_S)):
                found[endpoint] = node, False, all(node not in result.in_grace for result in results), False
                removed[endpoint] = until
        if removed:
            self._removed[address] = removed
            self._expires[address] = min(removed.values())
        return found
