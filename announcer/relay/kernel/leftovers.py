"""Deletes the chains, sets and counters of the relay's table that its rules do not declare. Failures raise OSError.

A rewrite of the rules keeps the table, so that relaying goes on. That leaves behind what only the former rules used,
such as the sets of spreading or a client list. This is also the migration of a table that any other release wrote.
"""

import re
from collections.abc import Collection
from typing import Final, NamedTuple, Self

from announcer.relay.kernel import nftables
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.ruleset import hooks

_DECLARATION: Final = re.compile(r"\b(chain|set|map|counter) (\w+) \{")


class Declared(NamedTuple):
    """The names of the objects that an nft script declares. Maps count as sets."""

    chains: frozenset[str]
    sets: frozenset[str]
    counters: frozenset[str]

    @classmethod
    def by(cls, script: str) -> Self:
        """Read the names from a script of announcer/relay/ruleset/rules.py."""
        declarations = _DECLARATION.findall(script)

        def names(*kinds: str) -> frozenset[str]:
            return frozenset(name for kind, name in declarations if kind in kinds)

        return cls(names("chain"), names("set", "map"), names("counter"))


def delete(kernel: Netfilter, version: int, declared: Declared, tee_chains: Collection[str]) -> None:
    """Delete all that is not `declared`, in one transaction. No rule or element of the rest may still refer to it.

    The optional base chains and `tee_chains` stay too, because they are added by netlink and not by the script.
    """
    optional_chains = {hook.chain for hook in hooks.ALL}
    chains = nftables.chains(kernel, version).difference(declared.chains, optional_chains, tee_chains)
    sets = {name: info for name, info in nftables.sets(kernel, version).items() if name not in declared.sets}
    counters = nftables.counters(kernel, version).keys() - declared.counters
    requests = [
        # The kernel refuses to delete a chain while an element jumps to it.
        *(nftables.set_flush(version, name) for name, info in sets.items() if info.has_verdicts),
        *(nftables.set_deletion(version, name) for name in sets),
        *(nftables.chain_deletion(version, name) for name in chains),
        *(nftables.counter_deletion(version, name) for name in counters),
    ]
    if requests:
        kernel.transaction(requests)
