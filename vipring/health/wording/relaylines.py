"""The messages about the relay and spreading that `vipring explain` and the web page show. Pure."""

from collections.abc import Container, Iterator, Mapping, Sequence
from itertools import product
from typing import Final

from cluster.text import few
from speaker.relaystatus import RelayPart, RelayPartStatus, RelayStatus, SpreadStatus
from speaker.status import SpeakerStatus
from vipring.kube.scale import is_large
from vipring.tables import shares_line

_PARTS: Final[dict[str, str]] = {
    RelayPart.SECOND_CHANCE: "connection relaying",
    RelayPart.SECOND_CHOICE: "Pod avoidance",
}


def spread_lines(spread: Mapping[str, Sequence[SpreadStatus]]) -> Iterator[str]:
    """Yield lines with the nodes' traffic shares for each address. Announcing nodes that agree share a line."""
    nodes: dict[tuple[str, str, str], list[str]] = {}
    for node, found in sorted(spread.items()):
        for spreading in found:
            for address, (interface, shares) in product(spreading.addresses, spreading.shares.items()):
                if spreading.announced and shares:
                    nodes.setdefault((address, interface, shares_line(shares)), []).append(node)
    for (address, interface, line), names in nodes.items():
        yield f"{address}  spread by {few(names)} on {interface}: {line}"


def unknown_groups(status: SpeakerStatus | None, nodes: int) -> set[str]:
    """Return the addresses for which this speaker's list of relay nodes (relay group) may be incomplete.

    In a large cluster, a speaker probes only the relay groups of addresses that it announces. `nodes` decides whether
    the cluster is large: it counts all Nodes, even without a live speaker. If it is 0, the ring's size is used.
    """
    if status is None or not status.ring.enabled:
        return set()
    if not is_large(nodes or status.ring.alive + len(status.ring.missing)):
        return set()
    own = {vip.address for vip in status.vips if vip.owner == status.node}
    own |= {route.address for route in status.routes if route.announcing}
    return {entry.address for entry in (status.relay.addresses if status.relay else ())} - own


def relay_lines(
    relays: Mapping[str, RelayStatus], viewer: str, unknown: Container[str] = ()
) -> Iterator[str]:
    """Yield lines on the relay's state for one Service, as the speaker on `viewer` reports it.

    Relay groups are omitted for the addresses in `unknown`. Nodes in maintenance get a line with their number of open
    connections.
    """
    if viewer in relays:
        yield from _view(viewer, relays[viewer], unknown)
    for node, relay in relays.items():
        if relay.connections is not None:
            yield f"{node} is in maintenance; open TCP connections that it still carries: {relay.connections}"


def state_line(relay: RelayStatus) -> str:
    """Describe the relay's state and its reason. If any relay feature is off, describe each feature instead."""
    if all(part.on for part in relay.parts.values()):
        return ": ".join(filter(None, (relay.state, relay.reason)))
    alike: dict[str, list[str]] = {}
    for part, state in relay.parts.items():
        alike.setdefault(part_line(state), []).append(_PARTS.get(part, part))
    return "; ".join(f"{' and '.join(names)} {state}" for state, names in alike.items())


def part_line(part: RelayPartStatus) -> str:
    """Return "on" or "off, because REASON" for one feature of the relay."""
    return "on" if part.on else f"off, because {part.reason}"


def resets_line(relay: RelayStatus) -> str:
    """Describe whether the relay can reset connections to dead nodes, and any limitations.

    The text is empty without --reset-connections, unless there is a limitation.
    """
    if relay.resets is not None and not relay.resets.on:
        return part_line(relay.resets)
    if relay.reset_limits:
        return f"limited, because {' and '.join(relay.reset_limits.values())}"
    return "" if relay.resets is None else "on"


def _view(node: str, relay: RelayStatus, unknown: Container[str]) -> Iterator[str]:
    if relay.state != "active" or not all(part.on for part in relay.parts.values()):
        yield f"relay on {node}: {state_line(relay)}"
    for entry in relay.addresses:
        for interface, members in entry.groups.items() if entry.address not in unknown else ():
            detour = f", by way of {entry.by_way_of[interface]}" if interface in entry.by_way_of else ""
            yield f"{entry.address}  relay group on {node}'s {interface}{detour}: {', '.join(members)}"
        if not entry.groups and entry.address not in unknown:
            yield (
                f"{entry.address}  no relay group on {node}: "
                "the interface that announces it is not on a known segment of Nodes or clients"
            )
        for endpoint, where in entry.avoided.items():
            yield f"{entry.address}  avoids the endpoint {endpoint}: its node {where} is down, or has just rebooted"
    for neighbour in relay.neighbours:
        if neighbour.state == "alive" and neighbour.interface:
            yield f"{node} does not relay to {neighbour.node} ({neighbour.address}): relayed probes get no answer"
