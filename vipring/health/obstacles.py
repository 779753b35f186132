"""Why spreading is not in force, from the speakers' statuses. `explain`, `status` and `doctor` all say it from here. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from speaker.status import RelayStatus, SpeakerStatus
from vipring.health.announcements import metallb_nodes


class Obstacle(NamedTuple):
    """One reason why some nodes take no part in the spreading of some addresses."""

    why: str
    nodes: list[str]
    addresses: list[str]


def obstacles(
    heard: Mapping[str, SpeakerStatus], viewer: SpeakerStatus, announcers: Mapping[str, Iterable[str]]
) -> list[Obstacle]:
    """What hinders the nodes that announce spread addresses. A node that others do not reach is named with its own reason.

    Speakers without a relay know nothing of spreading. For them, `viewer` has the spread addresses, and `announcers`
    the nodes of each.
    """
    foreign = {*metallb_nodes(viewer), *(node for node, status in heard.items() if status.relay is None)}
    problems = {node: _relay_problem(status.relay) for node, status in heard.items()}
    problems |= dict.fromkeys(
        foreign, "the speaker there has no relay: it is MetalLB's or an earlier vipring"
    )
    found: dict[str, tuple[set[str], set[str]]] = {}

    def add(why: str, node: str, *addresses: str) -> None:
        nodes, affected = found.setdefault(why, (set(), set()))
        nodes.add(node)
        affected.update(addresses)

    for node, each in ((node, each) for node, status in heard.items() for each in status.spread):
        if each.announced:
            if why := ("" if each.shares else problems[node]) or each.not_spread:
                add(why, node, *each.addresses)
            for other in each.unreached:
                add(problems.get(other) or "relayed probes get no answer from there", other, *each.addresses)
    for address in (address for each in viewer.spread for address in each.addresses):
        for node in foreign.intersection(announcers.get(address, ())):
            add(problems[node], node, address)
    return [Obstacle(why, sorted(nodes), sorted(addresses)) for why, (nodes, addresses) in found.items()]


def _relay_problem(relay: RelayStatus | None) -> str:
    if relay is None or relay.state not in {"off", "unavailable"}:
        return ""
    return "the relay is off" if relay.state == "off" else f"the relay is unavailable: {relay.reason}"
