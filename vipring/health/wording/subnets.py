"""Finds the nodes' subnets, and words the warning about BGP-only addresses inside them. Pure."""

from collections.abc import Iterable
from contextlib import suppress
from ipaddress import ip_network
from typing import Final

from cluster.address import Network
from cluster.remedies.advice import Advice
from cluster.remedies.announcement import Placement
from speaker.status import SpeakerStatus

USUAL_LENGTH: Final = {4: 24, 6: 64}
"""The prefix length that is assumed for a Node's address. Node objects have none."""


def subnets_of(statuses: Iterable[SpeakerStatus]) -> list[Network]:
    """The subnets on these speakers' interfaces. Single addresses are left out: nobody else is on such a subnet."""
    responders = (each for status in statuses for each in (status.responder, status.ndp) if each is not None)
    found: list[Network] = []
    for text in dict.fromkeys(text for each in responders for text in each.networks):
        with suppress(ValueError):
            found.append(ip_network(text))
    return [network for network in found if network.num_addresses > 1]


def question(version: int) -> str:
    """Return the name of the address resolution protocol for an IP version: ARP or NDP."""
    return "ARP" if version == 4 else "NDP"


def without_layer2(
    what: str, subnet: Network, source: str, *, assumed: bool = False, pool: str = ""
) -> tuple[str, str]:
    """Return cause and remedy for an address or pool (`what`) that is in the nodes' subnet but uses only BGP.

    The remedy is worded for custom resources if `source` is "resources", and otherwise for the ConfigMap. `assumed`
    means that the prefix length of `subnet` is a guess.
    """
    advice = Advice(
        Placement.BGP_INSIDE_SUBNET,
        pools=(pool,) if pool else (),
        source="resources" if source == "resources" else "configmap",
    )
    return (
        f"{what} is advertised by BGP alone, but lies in the nodes' subnet {subnet}"
        f"{' (its prefix length is assumed)' if assumed else ''}. "
        f"Nobody answers {question(subnet.version)} for it, so hosts in that subnet cannot reach it",
        advice.text,
    )
