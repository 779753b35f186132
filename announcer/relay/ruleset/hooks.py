"""The optional nftables base chains, which exist only while needed because each slows down every packet. Pure.

Each has one rule, a `goto` to a permanent chain. So announcer/relay/kernel/basechains.py can add it within a
millisecond.
"""

from collections.abc import Collection
from typing import Final, NamedTuple

from announcer.relay.ruleset import resetrules


class Hook(NamedTuple):
    """An optional nftables base chain, whose only rule is a `goto` to the chain `target`."""

    chain: str
    hook: str
    priority: int
    target: str
    purpose: str


AFTER_DNAT: Final = Hook(
    "after_dnat",
    "prerouting",
    -90,
    "dead_endpoint",
    "After kube-proxy's DNAT (-100). Only while an endpoint is avoided, or an address is spread.",
)
FORWARD_RESETS: Final = Hook(
    "reset_unknown",
    "forward",
    -445,
    resetrules.CHAIN,
    'Only while connections are reset or refused. Before Linux 5.11, "reject" does not work in prerouting.',
)
LOCAL_RESETS: Final = Hook(
    "reset_local",
    "output",
    -85,
    resetrules.CHAIN,
    "The same for the node's own programs, after kube-proxy's DNAT (-100).",
)
ALL: Final = (AFTER_DNAT, FORWARD_RESETS, LOCAL_RESETS)


def text(present: Collection[Hook]) -> str:
    """The nft declarations of the base chains in `present`."""
    return "".join(
        f"""
    # {each.purpose}
    chain {each.chain} {{
        type filter hook {each.hook} priority {each.priority};
        goto {each.target}
    }}\n"""
        for each in ALL
        if each in present
    )
