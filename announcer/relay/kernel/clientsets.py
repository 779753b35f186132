"""Measures, replaces and deletes the sets of announcer/relay/ruleset/clientrules.py. Failures raise OSError."""

from collections.abc import Collection, Mapping
from contextlib import closing, suppress
from itertools import islice
from typing import Final

from announcer.relay.kernel import nftables
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.messages import FULL_LIST_SIZE
from announcer.relay.ruleset import clientrules
from announcer.relay.ruleset.clientrules import Shape

_PARTS: Final = 8
"""A set is filled in so many transactions, because one that does not fit adds nothing."""


def found(kernel: Netfilter, version: int) -> dict[str, Shape]:
    """All sets of the relay's table."""
    described = nftables.sets(kernel, version)
    return {name: Shape(size or FULL_LIST_SIZE, timeout_ms // 1000) for name, size, timeout_ms in described}


def lists_among(sets: Mapping[str, Shape]) -> dict[str, Shape]:
    """Those that are client lists."""
    return {name: shape for name, shape in sets.items() if name.startswith(clientrules.PREFIX)}


def save(version: int, sets: Mapping[str, Shape]) -> dict[str, dict[bytes, int]]:
    """As many elements of each set as fit these shapes, each with its remaining milliseconds.

    They are not renewed, or a cluster whose namespaces keep changing would never forget a client.
    """
    saved = {}
    for name, shape in sets.items():
        # The dump is not read to its end, so it needs a socket of its own.
        with closing(Netfilter()) as reader:
            first = islice(nftables.lifetimes(reader, version, name), shape.size)
            saved[name] = {key: min(left, 1000 * shape.timeout_s) for key, left in first if left}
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
    unused = lists_among(found(kernel, version)).keys() - set(map(clientrules.name, lists))
    if unused:
        nftables.delete_sets(kernel, version, unused)
