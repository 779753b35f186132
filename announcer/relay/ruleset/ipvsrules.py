"""The relay's additional nftables rules for a node whose kube-proxy runs in IPVS mode.

Limits:

* If only some nodes use IPVS, IPVS can receive a SYN that was relayed to avoid a dead Pod, and pick a dead Pod again.
* A stray packet can reset an open connection if its relaying ends on another node than where it began.
"""

from announcer.relay.ruleset.words import Words


def text(words: Words) -> str:
    """The nft text of two chains that keep IPVS from intercepting the packets that this node relays."""
    copy = f"ct state untracked {words.ip} daddr @service_addresses tcp urgptr != 0"
    return f"""
    # IPVS sees the copies of "dup" at -98, and has a table of its own. It would send a copy to the Pod of a closed
    # connection with the same ports. So a copy passes it with an inverted port. Its urgent pointer has a node's number.
    chain before_ipvs {{
        type filter hook output priority -105;
        {copy} tcp dport set tcp dport ^ 0xffff
    }}
    chain after_ipvs {{
        type filter hook output priority -95;
        {copy} tcp dport set tcp dport ^ 0xffff
    }}
    """
