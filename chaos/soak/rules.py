"""The relay's nftables tables on a node, as the kernel has them."""

import re
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Any, Final

import msgspec

from chaos.soak.site import Site

_Element = tuple[str, ...]
_FILLED_BY_PACKETS: Final = re.compile(r"clients_|oif_|.*_packets|repeated_notes|just_renewed")
_HISTORICAL: Final = re.compile(r"bucket|neighbours|iif_lingering")
"""Their numbers are given in the order of arrival, or their elements linger for an hour."""
_NUMBERED_VALUES: Final = ("iif_map_of", "client_lists")
_AVOIDING: Final = ("avoided", "avoided_pairs", "dropped")
_OLD_PODS_S: Final = 150.0
"""How long after its boot a node's old Pods may be avoided: 30 s for its speaker's start, and two minutes from then."""


@dataclass(frozen=True, slots=True)
class Tables:
    """The number of chains and rules, and the elements that the speaker has written, by family and set."""

    rules: int
    sets: Mapping[tuple[str, str], frozenset[_Element]]

    def addresses(self, name: str) -> set[str]:
        """All words in the elements of a set, of both families."""
        found = (elements for (_, its), elements in self.sets.items() if its == name)
        return {word for elements in found for element in elements for word in element}

    def differences(self, other: Tables) -> set[tuple[str, ...]]:
        """The elements that only one of the two has, each after its family and set.

        Those that depend on the speaker's history are left out.
        """
        lingering = (self.addresses("iif_lingering") | other.addresses("iif_lingering")) - {"eth0"}
        return self._comparable(lingering) ^ other._comparable(lingering)

    def _comparable(self, lingering: set[str]) -> set[tuple[str, ...]]:
        return {
            (family, name, *(element[:-1] if name in _NUMBERED_VALUES else element))
            for (family, name), elements in self.sets.items()
            for element in elements
            if not _HISTORICAL.match(name) and not lingering.intersection(element)
        }


def _words(value: Any) -> Iterator[str]:
    """The values of an element in nft's JSON, without its timeout."""
    if isinstance(value, dict):
        yield from _words(value["val"] if "val" in value else next(iter(value.values())))
    elif isinstance(value, list):
        for each in value:
            yield from _words(each)
    else:
        yield str(value)


def _is_on_a_rebooted_node(site: Site, element: _Element) -> bool:
    nodes = [
        site.lab.plan.node(name) for name, at in site.booted_at.items() if time.monotonic() < at + _OLD_PODS_S
    ]
    return any(
        address in node.pod_network or address in node.pod_network6
        for address in map(ip_address, element)
        for node in nodes
    )


async def read(site: Site, node: str) -> Tables:
    """Both tables of a node, without the avoided Pods of nodes that have just booted.

    Raises LabError if one is missing.
    """
    rules = 0
    sets = {}
    for family in ("ip", "ip6"):
        listed = await site.shell(node, f"nft --json list table {family} vipring_relay")
        for entry in msgspec.json.decode(listed)["nftables"]:
            rules += "rule" in entry or "chain" in entry
            found = entry.get("set") or entry.get("map")
            if found and not _FILLED_BY_PACKETS.match(found["name"]):
                elements = {tuple(_words(each)) for each in found.get("elem", ())}
                if found["name"] in _AVOIDING:
                    elements = {each for each in elements if not _is_on_a_rebooted_node(site, each)}
                sets[family, found["name"]] = frozenset(elements)
    return Tables(rules, sets)
