"""Which endpoints to avoid or drop, and whose conntrack entries to delete. Pure."""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Mapping
from ipaddress import ip_address
from socket import AF_INET, AF_INET6, inet_pton  # noqa: TID251 - it only parses text
from typing import Final, NamedTuple, TypeAlias

from announcer.relay.messages import Avoided, DeleteFlows, Dropped, Rejected
from cluster.address import Address
from cluster.objects import Endpoint
from speaker.relay.neighbours import Verdicts

PROXY_LAG_S: Final = 5.0
"""A margin. kube-proxy applies a change of endpoints up to a second after this process, and later on a busy node."""


class AvoidedEndpoint(NamedTuple):
    """An endpoint on a node that the ring has given up. `dropped`: a first packet that cannot be relayed is dropped."""

    address: Address
    node: str
    dropped: bool


Found: TypeAlias = Mapping[bytes, tuple[str, bool]]
"""The node of each avoided endpoint, and whether it is dropped, by its packed address."""


def avoided_endpoints(services: Iterable[list[Endpoint]], version: int, verdicts: Verdicts) -> Found:
    """The endpoints to avoid for one address. `services` has the endpoints of each of its Services.

    Endpoints that are not ready count too, since kube-proxy may learn of that later than this process.
    """
    found: dict[bytes, tuple[str, bool]] = {}
    avoided = verdicts.avoided
    for endpoints in services:
        suspects: dict[str, str] = {}
        healthy: set[str] = set()
        for each in endpoints:
            if each.node_name in avoided:
                for text in each.addresses:
                    suspects[text] = each.node_name
            elif each.conditions.ready is not False:
                healthy.update(each.addresses)
        elsewhere = False
        for text in healthy:
            if elsewhere := (":" in text) == (version == 6):
                break
        for text, node in suspects.items():
            # A Pod on another node may get the address while the old endpoint is still listed.
            if text not in healthy and (packed := _packed(text, version)) is not None:
                # The rules cannot tell apart the Services of a shared address, so all must agree.
                agreed = packed not in found or found[packed][1]
                found[packed] = node, agreed and elsewhere and node in verdicts.dead
    return found


def _packed(text: str, version: int) -> bytes | None:
    """None unless `text` is an address of this IP version. `ipaddress` is too slow for thousands of them at a verdict."""
    try:
        return inet_pton(AF_INET if version == 4 else AF_INET6, text)
    except (OSError, ValueError):
        return None


class Avoidance:
    """The avoided endpoints of all addresses, and the entries that change them. Several Services may have one endpoint."""

    def __init__(self) -> None:
        self._by_address: dict[bytes, Found] = {}
        self._users: dict[bytes, int] = {}
        self._rejected: set[bytes] = set()
        self._emptied: set[bytes] = set()
        """The rejected endpoints whose open flows were deleted."""
        self._flows: dict[bytes, DeleteFlows] = {}
        self._removed: dict[tuple[bytes, bytes], float] = {}
        """Until when an endpoint that a Service's address has lost stays avoided."""

    def __len__(self) -> int:
        """The number of avoided endpoints."""
        return len(self._users)

    def __contains__(self, address: bytes) -> bool:
        """Whether a Service's address has avoided endpoints."""
        return address in self._by_address

    def describe(self, address: bytes) -> list[AvoidedEndpoint]:
        """The avoided endpoints of a Service's address, in numerical order."""
        found = self._by_address.get(address, {})
        return [AvoidedEndpoint(ip_address(endpoint), *found[endpoint]) for endpoint in sorted(found)]

    def with_removed(self, address: bytes, found: Found, avoided: Collection[str], now: float) -> Found:
        """`found`, and for PROXY_LAG_S those of its former endpoints whose nodes are still avoided. They are not dropped.

        After a quick reboot, the kubelet withdraws Pods that kube-proxy still takes for ready.
        """
        result = dict(found)
        for endpoint, (node, _) in self._by_address.get(address, {}).items():
            until = self._removed.pop((address, endpoint), now + PROXY_LAG_S)
            if endpoint not in found and node in avoided and now < until:
                result[endpoint], self._removed[address, endpoint] = (node, False), until
        return result

    def expired(self, now: float) -> list[bytes]:
        """The addresses for which `with_removed` has another result by now."""
        return [address for (address, _), until in self._removed.items() if until <= now]

    def next_deadline(self) -> float | None:
        """When `expired` has an address."""
        return min(self._removed.values(), default=None)

    def set(
        self, address: bytes, after: Found, in_grace: Container[str] = ()
    ) -> list[Avoided | Dropped | Rejected]:
        """Replace the avoided endpoints of a Service's address. Returns the changes of the rules.

        New flows are steered away at once. Open ones are deleted or reset only once their node is not `in_grace`.
        """
        before = self._by_address.pop(address, {})
        if after:
            self._by_address[address] = after
        entries: list[Avoided | Dropped | Rejected] = []
        for endpoint, (node, dropped) in after.items():
            old = before.get(endpoint)
            if old is None:
                users = self._users[endpoint] = self._users.get(endpoint, 0) + 1
                self._delete(endpoint)
                if users == 1:
                    entries.append(Avoided(endpoint))
            if dropped != (old is not None and old[1]):
                entries.append(Dropped(address, endpoint, dropped))
                # A flow gains from a new choice only if that cannot be the same endpoint again.
                if dropped:
                    self._delete(endpoint, unreplied_udp=True)
            entries += self._reject(endpoint, rejected=node not in in_grace)
            if dropped and endpoint in self._rejected and endpoint not in self._emptied:
                self._emptied.add(endpoint)
                self._delete(endpoint, udp=True, tcp=True)
        for endpoint, (_, dropped) in before.items():
            if endpoint not in after:
                self._removed.pop((address, endpoint), None)
                if dropped:
                    entries.append(Dropped(address, endpoint, present=False))
                self._users[endpoint] -= 1
                if not self._users[endpoint]:
                    del self._users[endpoint]
                    self._flows.pop(endpoint, None)
                    entries += [Avoided(endpoint, present=False), *self._reject(endpoint, rejected=False)]
        return entries

    def take_flows(self) -> list[DeleteFlows]:
        """The conntrack entries to delete once the changes so far are committed."""
        flows, self._flows = self._flows, {}
        return list(flows.values())

    def _delete(self, endpoint: bytes, **flags: bool) -> None:
        self._flows[endpoint] = self._flows.get(endpoint, DeleteFlows(endpoint))._replace(**flags)  # type: ignore[arg-type]

    def _reject(self, endpoint: bytes, *, rejected: bool) -> list[Rejected]:
        if rejected == (endpoint in self._rejected):
            return []
        self._rejected ^= {endpoint}
        self._emptied.discard(endpoint)
        return [Rejected(endpoint, rejected)]
