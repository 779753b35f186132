"""The nftables keywords and expressions that differ between IPv4 and IPv6."""

from typing import Final, NamedTuple


class Words(NamedTuple):
    """The nftables keywords and expressions of one IP version."""

    ip: str
    address: str
    ttl: str
    icmp: str
    errors: str
    quoted_client: str
    """The nft expression for the destination address of the packet that an ICMP error quotes."""
    quoted_ports: tuple[tuple[str, str], ...]
    """Pairs of an nft condition and the expression for the destination port that an ICMP error quotes.

    IPv6 has two pairs, because a fragment header may precede the port.
    """
    quoted_note: str
    """The nft match for an ICMP error that quotes a TCP packet with a non-zero urgent pointer."""

    @property
    def protocol(self) -> str:
        """The nft expression for the IP header's protocol field, for rules that every packet passes.

        It is faster than "meta l4proto", because the kernel compares it inline.
        """
        return "ip protocol" if self.ip == "ip" else "ip6 nexthdr"

    @property
    def undo_dnat(self) -> str:
        """The nft rule fragment that restores a TCP packet's destination address and port from before DNAT."""
        return self.undo_dnat_of("tcp")

    def undo_dnat_of(self, protocol: str) -> str:
        """The nft rule fragment that restores the destination address and port from before DNAT, for `protocol`."""
        address = f"{self.ip} daddr set ct original {self.ip} daddr"
        return f"meta l4proto {protocol} {address} {protocol} dport set ct original proto-dst"


WORDS: Final = {
    4: Words(
        "ip",
        "ipv4_addr",
        "ip ttl",
        "icmp",
        "destination-unreachable",
        "@th,192,32",
        (("", "@th,240,16"),),
        "@th,136,8 6 @th,368,16 != 0",
    ),
    6: Words(
        "ip6",
        "ipv6_addr",
        "ip6 hoplimit",
        "icmpv6",
        "{ destination-unreachable, packet-too-big }",
        "@th,256,128",
        (("@th,112,8 44", "@th,464,16"), ("", "@th,400,16")),
        "@th,112,8 6 @th,528,16 != 0",
    ),
}

NAMED: Final = "iif_"
"""The prefix of the sets whose keys begin with the name of the arrival interface."""
FROM_SEGMENT: Final = "iifname . ether daddr @iif_macs"
"""The nft match for a packet that was sent to this node's MAC, on an interface with relaying enabled.

The MAC is compared because br_netfilter gives every bridged frame the packet type `host`.
"""
