"""Replaces and deletes the sets of announcer/relay/ruleset/clientrules.py. Failures raise OSError."""

from collections.abc import Collection, Mapping
from contextlib import closing, suppress
from itertools import islice
from typing import Final

from announcer.relay.kernel import nftables
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.ruleset import clientrules

_PARTS: Final = 8
"""A set is filled in so many transactions, because one that does not fit adds nothing."""


def lists_among(sizes: Mapping[str, int]) -> dict[str, int]:
    """Those of a table's sets that are client lists."""
    return {name: size for name, size in sizes.items() if name.startswith(clientrules.PREFIX)}


def save(version: int, sizes: Mapping[str, int]) -> dict[str, dict[bytes, int]]:
    """At most so many elements of each set, each with its remaining milliseconds.

    They are not renewed, or a cluster whose namespaces keep changing would never forget a client.
    """
    saved = {}
    for name, size in sizes.items():
        # The dump is not read to its end, so it needs a socket of its own.
        with closing(Netfilter()) as reader:
            first = islice(nftables.lifetimes(reader, version, name), size)
            saved[name] = {key: min(left, 1000 * clientrules.TIMEOUT_S) for key, left in first if left}
    return saved


def restore(kernel: Netfilter, version: int, saved: Mapping[str, Mapping[bytes, int]]) -> None:
    """Add what `save` has returned, as far as new connections have left room. Never raises."""
    for name, keys in saved.items():
        rest = iter(keys.items())
        with suppress(OSError):
            while some := dict(islice(rest, max(len(keys) // _PARTS, 1))):
                kernel.transaction(list(nftables.expiring(version, name, some)))


def delete_unused(kernel: Netfilter, version: int, lists: Collection[int]) -> None:
    """Delete all other lists. No rule or element may name them."""
    unused = lists_among(nftables.set_sizes(kernel, version)).keys() - set(map(clientrules.name, lists))
    if unused:
        nftables.delete_sets(kernel, version, unused)
