"""Adds and deletes the chains of announcer/relay/ruleset/hooks.py by netlink. Failures raise OSError.

libnftables would first read all of kube-proxy's chains, and a failover would wait for that.
"""

from typing import Final

from announcer.netlink import attribute
from announcer.relay.kernel import nftables
from announcer.relay.kernel.netlink import NESTED, Netfilter, name
from announcer.relay.ruleset import hooks
from announcer.relay.ruleset.rules import TABLE

_NUMBERS: Final = {"prerouting": 0, "forward": 2, "output": 3}
"""The numbers of the netfilter hooks, from enum nf_inet_hooks in linux/netfilter.h."""


def present(kernel: Netfilter, version: int) -> frozenset[hooks.Hook]:
    """The optional base chains that currently exist in the relay's nftables table."""
    return frozenset(each for each in hooks.ALL if nftables.has_chain(kernel, version, TABLE, each.chain))


def change(
    kernel: Netfilter, version: int, before: frozenset[hooks.Hook], after: frozenset[hooks.Hook]
) -> None:
    """Add and delete optional base chains in one transaction, to get from the set `before` to the set `after`."""
    requests = [nftables.chain_deletion(version, each.chain) for each in before - after]
    for each in after - before:
        place = attribute(1, _NUMBERS[each.hook].to_bytes(4)) + attribute(
            2, each.priority.to_bytes(4, signed=True)
        )
        requests += (
            nftables.new_chain(version, each.chain, attribute(4 | NESTED, place) + name(7, "filter")),
            nftables.new_rule(version, each.chain, nftables.verdict(nftables.GOTO, each.target)),
        )
    kernel.transaction(requests)
