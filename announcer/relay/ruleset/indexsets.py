"""The nftables sets of releases before 0.3.0, whose keys begin with an interface's index.

The current rules do not use them. They are kept after an upgrade, so that the old release finds its elements after a
rollback (docs/decisions/057-portable-rules.md).
"""

from typing import Final

from announcer.relay.ruleset.spreadrules import FLAGS
from announcer.relay.ruleset.words import Words

MARK: Final = "next_hops"
"""The name of a map whose presence shows that a release before 0.3.0 created the table."""
ENTRY_CHAIN: Final = "before_dnat"
"""A base chain of releases before 0.3.0. Rules in it show that the table has not been upgraded yet."""
_CHAINS: Final = (ENTRY_CHAIN, "before_firewall", "sent", "tag")
"""The chains of releases before 0.3.0 that now have other names.

They were renamed because a chain cannot change its priority, and `tag` is a keyword up to nft 1.0.2.
"""
_SPREADING: Final = ("spread", *FLAGS)


def spreading_sets(words: Words) -> str:
    """The nft declarations of the sets that releases before 0.3.0 use for spreading."""
    place = f"iface_index . {words.address}"
    sets = "".join(f"set {name} {{ type {place}; }}\n" for name in _SPREADING)
    return f"\n{sets}map map_of {{ type {place} : verdict; }}\n"


def spreading_removal(table: str) -> str:
    """The nft commands that delete the spreading sets of releases before 0.3.0. `table` is a family and a name."""
    sets = "".join(f"delete set {table} {name}\n" for name in _SPREADING)
    return f"flush map {table} map_of\ndelete map {table} map_of\n{sets}"


def chain_removal(table: str) -> str:
    """The nft commands that delete the chains of releases before 0.3.0, if they exist, from a flushed table."""
    return "".join(f"add chain {table} {name}\ndelete chain {table} {name}\n" for name in _CHAINS)
