"""Notes on an announced address that clients may not reach, for the Event `nodeAssigned`.

Each can be intended. Pure.
"""

from collections.abc import Collection

from cluster.address import Address, Network
from cluster.remedies.advice import Remedy
from cluster.remedies.announcement import Announcement, Placement
from cluster.text import few
from speaker.decide.obstacles import advice_about
from speaker.decide.queries import DecisionState


def placement_note(decider: DecisionState, key: str, address: Address, subnets: Collection[Network]) -> str:
    """Return what is unusual about an address that this node announces, with the remedy. Usually it is empty.

    `subnets` are those of this node's interfaces. Without one of the address's family, nothing is known.
    """

    def note(text: str, remedy: Remedy) -> str:
        return advice_about(decider, remedy, key, address).after(f"{address} {text}")

    own = [network for network in subnets if network.version == address.version and network.num_addresses > 1]
    subnet = next((network for network in own if address in network), None)
    if address in decider.election.homes and len(decider.node_names()) > 1:
        return note(f"is the own address of node {decider.node}", Announcement.NODE_ADDRESS)
    if not decider.is_elected(address):
        remedy = Placement.BGP_INSIDE_SUBNET
        return note(f"{remedy.symptom} {subnet}", remedy) if subnet is not None else ""
    if subnet is None:
        if not own or decider.is_anycast(address):
            return ""
        return note(f"{Placement.OUTSIDE_SUBNET.symptom} ({few(map(str, own))})", Placement.OUTSIDE_SUBNET)
    if subnet.version == 4 and subnet.num_addresses > 2 and address in (subnet[0], subnet[-1]):
        return note(f"{Placement.SUBNET_END.symptom} {subnet}", Placement.SUBNET_END)
    return ""
