"""What `vipring explain` prints about the relay, and how commands show the shares of a spread address."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import product
from typing import Final

from cluster.text import few
from speaker.status import RelayStatus, SpreadStatus

LISTED: Final = 8
"""With more nodes, those with equal shares are named together."""


def share_texts(shares: Mapping[str, float]) -> list[str]:
    """Each node with its share, such as `n1 12.5%`."""
    return [f"{node} {_percent(share)}" for node, share in sorted(shares.items())]


def shares_line(shares: Mapping[str, float]) -> str:
    """The shares of all nodes, short enough for one line."""
    if len(shares) <= LISTED:
        return ", ".join(share_texts(shares)) or "no node"
    equal: dict[float, list[str]] = {}
    for node, share in sorted(shares.items(), key=lambda each: (-each[1], each[0])):
        equal.setdefault(share, []).append(node)
    return "; ".join(f"{_percent(share)} for {few(nodes)}" for share, nodes in equal.items())


def _percent(share: float) -> str:
    return f"{100 * share:.3g}%"


def spread_lines(spread: Mapping[str, Sequence[SpreadStatus]]) -> Iterator[str]:
    """The shares of each address, once for all announcing nodes that agree on them."""
    nodes: dict[tuple[str, str, str], list[str]] = {}
    for node, found in sorted(spread.items()):
        for each in found:
            for address, (interface, shares) in product(each.addresses, each.shares.items()):
                if each.announced and shares:
                    nodes.setdefault((address, interface, shares_line(shares)), []).append(node)
    for (address, interface, line), names in nodes.items():
        yield f"{address}  spread by {few(names)} on {interface}: {line}"


def relay_lines(relays: Mapping[str, RelayStatus], viewer: str) -> Iterator[str]:
    """One Service's relay as the speaker on `viewer` sees it, and the connections of any node in maintenance."""
    if viewer in relays:
        yield from _view(viewer, relays[viewer])
    for node, relay in relays.items():
        if relay.connections is not None:
            yield f"{node} is in maintenance; open TCP connections that it still carries: {relay.connections}"


def _view(node: str, relay: RelayStatus) -> Iterator[str]:
    if relay.state != "active":
        yield f"relay on {node}: {relay.state}{f': {relay.reason}' if relay.reason else ''}"
    for each in relay.addresses:
        for interface, members in each.groups.items():
            yield f"{each.address}  relay group on {node}'s {interface}: {', '.join(members)}"
        if not each.groups:
            yield f"{each.address}  no relay group on {node}: no other Node has an address on its segment"
        for endpoint, where in each.avoided.items():
            yield f"{each.address}  avoids the endpoint {endpoint}: its node {where} is down"
    for neighbour in relay.neighbours:
        if neighbour.state == "alive" and neighbour.interface:
            yield f"{node} does not relay to {neighbour.node} ({neighbour.address}): relayed probes get no answer"
