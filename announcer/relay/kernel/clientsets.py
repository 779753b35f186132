"""Saves and restores client lists, the nftables sets that record other nodes' TCP connections.

announcer/relay/ruleset/clientrules.py declares them. Failures raise OSError.
"""

from collections.abc import Mapping
from contextlib import closing, suppress
from itertools import islice
from typing import Final

from announcer.relay.kernel import nftables
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.ruleset import clientrules

_PARTS: Final = 8
"""Into how many transactions the refill of an nftables set is split.

A transaction that overflows the set adds nothing, so with a single transaction all elements would be lost.
"""


def lists_among(sizes: Mapping[str, int]) -> dict[str, int]:
    """Filter a mapping from set names to sizes, keeping only the client lists (the sets `clients_NN`)."""
    return {name: size for name, size in sizes.items() if name.startswith(clientrules.PREFIX)}


def save(version: int, sizes: Mapping[str, int]) -> dict[str, dict[bytes, int]]:
    """Read up to `sizes[name]` elements of each nftables set, each with its remaining lifetime in milliseconds.

    The lifetimes let `restore` continue each timeout. If timeouts restarted, the elements of a set that is often
    recreated would never expire.
    """
    saved = {}
    for name, size in sizes.items():
        # The dump is not read to its end, so it needs a socket of its own.
        with closing(Netfilter()) as reader:
            first = islice(nftables.lifetimes(reader, version, name), size)
            saved[name] = {key: left for key, left in first if left}
    return saved


def restore(kernel: Netfilter, version: int, saved: Mapping[str, Mapping[bytes, int]]) -> None:
    """Add the elements that `save` returned back to their sets, as far as there is still room. Never raises."""
    for name, keys in saved.items():
        rest = iter(keys.items())
        with suppress(OSError):
            while some := dict(islice(rest, max(len(keys) // _PARTS, 1))):
                kernel.transaction(list(nftables.expiring(version, name, some)))
