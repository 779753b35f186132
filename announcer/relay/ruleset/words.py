"""The words of nftables that differ between IPv4 and IPv6."""

from typing import Final, NamedTuple


class Words(NamedTuple):
    """The words of one IP version."""

    ip: str
    address: str
    ttl: str
    icmp: str
    errors: str
    quoted_client: str
    """The destination of the packet that an ICMP error quotes."""
    quoted_ports: tuple[tuple[str, str], ...]
    """Where its destination port is, each after a condition. IPv6 may have a fragment header before it."""
    quoted_note: str
    """The quoted packet is TCP, and has an urgent pointer."""

    @property
    def protocol(self) -> str:
        """For rules that every packet passes. The kernel compares it inline, unlike "meta l4proto"."""
        return "ip protocol" if self.ip == "ip" else "ip6 nexthdr"

    @property
    def undo_dnat(self) -> str:
        """The end of a rule that gives a TCP packet its original destination."""
        return self.undo_dnat_of("tcp")

    def undo_dnat_of(self, protocol: str) -> str:
        """The same for any protocol with ports."""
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
"""The MAC is compared because br_netfilter gives every bridged frame the type `host`."""
