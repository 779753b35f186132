"""The base chains that exist only while they have work, because every packet pays for each one at its hook. Pure.

Each has one rule, which leads to a permanent chain. So announcer/relay/kernel/basechains.py can add it within a millisecond.
"""

from collections.abc import Collection
from typing import Final, NamedTuple

from announcer.relay.ruleset import resetrules


class Hook(NamedTuple):
    """A base chain, and the chain to which it leads."""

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
    """The declarations of these chains."""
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
