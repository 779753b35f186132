"""Writes the rule that accepts packets outside the network of the Services' addresses. Failures raise OSError.

The rule only saves those packets a lookup in a set, so the table is correct without it. It is written by netlink,
because it must follow the addresses even while libnftables cannot be forked.
"""

from itertools import takewhile
from typing import Final

from announcer.netlink import attribute, attributes
from announcer.relay.kernel import nftables
from announcer.relay.kernel.netlink import NESTED, Netfilter
from announcer.relay.ruleset.elements import ADDRESSES
from announcer.relay.ruleset.rules import TABLE

_CHAIN: Final = "before_mangle"
_DESTINATION_OFFSETS: Final = {4: 16, 6: 24}
# From linux/netfilter/nf_tables.h
_REGISTER: Final = 1
_NETWORK_HEADER: Final = 1
_NOT_EQUAL: Final = 1
_HANDLE: Final = 3


def replace(kernel: Netfilter, version: int, prefix: bytes) -> None:
    """Put the rule for these leading bytes of an address in place of the present one. With none, only delete that."""
    present = nftables.rules_of(kernel, version, TABLE, _CHAIN)
    # The script's first rule is the lookup.
    outdated = takewhile(lambda rule: ADDRESSES.encode() not in rule, present)
    requests = [nftables.rule_deletion(version, _CHAIN, attributes(rule)[_HANDLE]) for rule in outdated]
    if prefix:
        load = _numbers(_REGISTER, _NETWORK_HEADER, _DESTINATION_OFFSETS[version], len(prefix))
        compare = _numbers(_REGISTER, _NOT_EQUAL) + attribute(3 | NESTED, attribute(1, prefix))
        rule = nftables.expression("payload", load) + nftables.expression("cmp", compare)
        requests.append(nftables.new_rule(version, _CHAIN, rule + nftables.verdict(nftables.ACCEPT)))
    if requests:
        kernel.transaction(requests)


def _numbers(*values: int) -> bytes:
    """Encode an expression's first attributes, which are 32-bit numbers."""
    return b"".join(attribute(kind, value.to_bytes(4)) for kind, value in enumerate(values, 1))
