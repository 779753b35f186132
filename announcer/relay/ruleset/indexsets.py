"""The sets of releases before 0.3.0, whose keys begin with an interface's index. No rule of today uses them.

A table that such a release wrote keeps them, so that a rollback finds its elements: see docs/decisions/057-portable-rules.md.
"""

from typing import Final

from announcer.relay.ruleset.spreadrules import FLAGS
from announcer.relay.ruleset.words import Words

MARK: Final = "next_hops"
"""Only a table that such a release wrote has this map."""
ENTRY_CHAIN: Final = "before_dnat"
"""It has rules until today's replace them."""
_CHAINS: Final = (ENTRY_CHAIN, "before_firewall", "sent", "tag")
"""These have other names today. A chain cannot change its priority, and `tag` is a keyword up to nft 1.0.2."""
_SPREADING: Final = ("spread", *FLAGS)


def spreading_sets(words: Words) -> str:
    """The declarations of those that exist only while the table spreads."""
    place = f"iface_index . {words.address}"
    sets = "".join(f"set {name} {{ type {place}; }}\n" for name in _SPREADING)
    return f"\n{sets}map map_of {{ type {place} : verdict; }}\n"


def spreading_removal(table: str) -> str:
    """The commands that delete them. `table` is a family and a name."""
    sets = "".join(f"delete set {table} {name}\n" for name in _SPREADING)
    return f"flush map {table} map_of\ndelete map {table} map_of\n{sets}"


def chain_removal(table: str) -> str:
    """The commands that delete that release's own chains from a table without rules, whether they exist or not."""
    return "".join(f"add chain {table} {name}\ndelete chain {table} {name}\n" for name in _CHAINS)
