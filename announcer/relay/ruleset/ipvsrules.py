"""The rules that only a node with kube-proxy in IPVS mode needs.

Limits:

* While only some nodes use IPVS, such a node may get a second choice and pick a dead Pod again.
* A stray packet whose search ends away from its first node can reset an open connection.
"""

from announcer.relay.ruleset.words import Words


def text(words: Words) -> str:
    """Two chains that take the relay's copies past IPVS."""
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
