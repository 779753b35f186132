"""Relays with the xtables target TEE on a kernel without nft_dup, such as Talos's.

TEE and `dup` call the same kernel function, but TEE's gateway is a constant. So each neighbour has its own chain, and
each map of gateways is mirrored by a verdict map. libnftables cannot write TEE, so those chains are written by
netlink, together with the set elements. iptables could write TEE too, but it has no maps and would need a rule for each
address.

Nodes that have nft_dup do not use TEE, because it needs two more modules and has a price (docs/internals/relay.md#tee).
"""

import errno
import re
from collections.abc import Collection, Iterable, Iterator
from typing import Final

from announcer.netlink import attribute, attributes
from announcer.relay import probes
from announcer.relay.kernel import nftables
from announcer.relay.kernel.netlink import CREATE, Netfilter, Request, name
from announcer.relay.kernel.nftables import OWN_TABLE
from announcer.relay.kernel.refusals import missing
from announcer.relay.ruleset.elements import Change
from announcer.relay.ruleset.rules import TABLE
from announcer.relay.ruleset.words import WORDS

_NEW_TABLE: Final = 0xA00
_TABLE_USE: Final = 3
_DROP: Final = nftables.verdict(nftables.DROP)
_DUP: Final = "dup"
_TARGET: Final = name(1, "TEE")
_PREFIX: Final = "tee_to_"
"""The name prefix of the per-gateway TEE chains. The gateway follows in hex, so all names have the same length."""
_COPY_PREFIX: Final = "notify_"
"""The name prefix of the per-gateway TEE chains that copy a packet without dropping the original.

With a longer prefix, a full batch of map elements would not fit into one netlink message.
"""
_COPIED: Final = "iif_next_hops"
"""The name of the nftables map in which rules look up the next hop when they copy a packet and keep the original."""
_LOOPBACK: Final = {4: bytes([127, 0, 0, 1]), 6: (1).to_bytes(16)}
_KEY_TYPES: Final = {
    "iif_next_hops": "type ifname . {address}",
    "search_origins": "typeof tcp urgptr",
    "neighbours": "type classid",
}
"""The key type of each nftables map in which a `dup` rule looks up its gateway."""
_KEY_SETS: Final = {"iif_next_hops": "iif_addresses"}
"""The maps for which the table already has a set of their keys, each with the name of that set."""
_MARK: Final = "tee_search_origins"
_DUP_BY_MAP: Final = re.compile(r"dup to (?P<key>.+) map @(?P<map>\w+)(?P<counter> counter name \w+)? drop")
_COPY_BY_MAP: Final = re.compile(rf"dup to (.+) map @{_COPIED}$", re.MULTILINE)


class Tee:
    """Converts the rules and set elements of one IP version's relay table from `dup` to the xtables target TEE.

    `found` is the table's current content, from `nftables.fingerprint`.
    """

    def __init__(self, version: int, found: list[bytes]) -> None:
        self._version = version
        self._with_rules = dict.fromkeys(map(_chain_of, found[1:]))
        self.chains = {
            chain_name for chain_name in self._with_rules if chain_name.startswith((_PREFIX, _COPY_PREFIX))
        }
        """The names of the per-gateway TEE chains that exist in the kernel."""

    def rewrite_script(self, text: str) -> str:
        """Rewrite an nft script of announcer/relay/ruleset/rules.py so that it uses TEE chains instead of `dup`.

        If the script deletes the table, forget which TEE chains were written.
        """
        words = WORDS[self._version]
        ip = words.ip
        table = f"{words.ip} {TABLE}"
        # Flush the chains one by one, except the TEE chains. "flush table" would empty those too, and stop relaying
        # until the next transaction.
        others = (
            chain_name
            for chain_name in self._with_rules
            if not chain_name.startswith((_PREFIX, _COPY_PREFIX))
        )
        flush = "".join(
            f"add chain {table} {chain_name}\nflush chain {table} {chain_name}\n" for chain_name in others
        )
        if f"delete table {table}\n" in text:
            self.chains = set()
        text = _DUP_BY_MAP.sub(_by_verdict_map, text.replace(f"flush table {table}\n", flush))
        text = _COPY_BY_MAP.sub(rf"\1 vmap @tee_copy_{_COPIED}", text)
        # Replace `dup` for relay probes and their replies without a per-neighbour TEE chain, which might not exist. A
        # probe is already routed to its neighbour, so it is just accepted. A reply is copied to loopback and routed
        # again.
        text = text.replace(f"dup to ct original {ip} daddr", "accept")
        text = text.replace(
            f"dup to {ip} daddr", f"{ip} dscp set cs1 jump {_chain(_LOOPBACK[self._version])}"
        )
        before, start, rest = text.rpartition(f"table {table} {{")
        return before + start + _declarations(self._version) + rest

    def apply(
        self, changes: Iterable[Change], gateways: Collection[bytes], *, whole: bool
    ) -> Iterator[Change | Request]:
        """Yield `changes`, together with the updates that TEE needs in the same transaction.

        Each of `gateways` gets its TEE chains, and changes of gateway maps are repeated in the verdict maps that jump
        to those chains. With `whole`, existing chains are rewritten too. The chains are recorded as written.
        """
        version = self._version
        wanted = {_chain(gateway): _tee(gateway) + _DROP for gateway in (*gateways, _LOOPBACK[version])}
        wanted |= {_chain(gateway, _COPY_PREFIX): _tee(gateway) for gateway in gateways}
        before = self.chains
        self.chains = set(wanted)
        for chain in wanted.keys() - (set() if whole else before):
            yield nftables.new_chain(version, chain)
            yield nftables.chain_flush(version, chain)
            yield nftables.new_rule(version, chain, wanted[chain])
        if whole:
            # Flush the copies of the map `neighbours` that are kept for TEE. They would otherwise keep stale elements,
            # because only the original is deleted when no address is spread any more.
            yield from _beside(Change("neighbours", True, [], []))
        for change in changes:
            yield change
            if change.name in _KEY_TYPES:
                yield from _beside(change)
        for chain in before - wanted.keys():
            yield nftables.chain_deletion(version, chain)

    def fingerprint(self, found: list[bytes]) -> list[bytes]:
        """Normalise `found`, a result of `nftables.fingerprint`, so that it does not depend on the current gateways.

        The result still changes if a gateway's chain does not have exactly one TEE rule.
        """
        if not found:
            return []
        table, *rules = found
        with_tee = sorted(_chain_of(rule) for rule in rules if _TARGET in rule)
        return [
            # Leave out the table's use count, which changes with the number of per-gateway chains.
            *(value for kind, value in attributes(table).items() if kind != _TABLE_USE),
            *(rule for rule in rules if _TARGET not in rule),
            b"intact" if with_tee == sorted(self.chains) else b"damaged",
        ]


def where_needed(kernel: Netfilter, version: int, *, keep_elements: bool) -> Tee | None:
    """Return a `Tee` adapter if the kernel lacks the nftables expression `dup`, else None.

    `keep_elements` means that the existing table's content is preserved. If that table uses TEE, an adapter is
    returned in any case. Raises OSError on failure, or if the kernel has neither `dup` nor TEE.
    """
    if not (keep_elements and nftables.has_set(kernel, version, _MARK)):
        if _is_known(kernel, version, nftables.expression(_DUP, b"")):
            return None
        if not _is_known(kernel, version, _tee(b"")):
            raise OSError(f"{missing(f'nft_dup_ipv{version}')}; the same holds for xt_TEE or nft_compat")
    return Tee(version, nftables.fingerprint(kernel, version))


def _is_known(kernel: Netfilter, version: int, without_gateway: bytes) -> bool:
    """Whether the kernel supports an nftables expression, or can load its module.

    The trial expression `without_gateway` is invalid on purpose, so the transaction fails and changes nothing.
    """
    try:
        kernel.transaction(
            [
                Request(_NEW_TABLE, version, OWN_TABLE, CREATE),
                nftables.new_chain(version, "trial"),
                nftables.new_rule(version, "trial", without_gateway),
            ]
        )
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.EINVAL):
            raise
        return error.errno == errno.EINVAL
    return True


def _declarations(version: int) -> str:
    words = WORDS[version]
    sets = ""
    for map_name, key in _KEY_TYPES.items():
        key_type = key.format(address=words.address)
        sets += f"\nmap tee_{map_name} {{ {key_type} : verdict; }}"
        if map_name == _COPIED:
            sets += f"\nmap tee_copy_{map_name} {{ {key_type} : verdict; }}"
        if map_name not in _KEY_SETS:
            sets += f"\nset {_key_set(map_name)} {{ {key_type}; }}"
    icmp = words.icmp
    tag = f"@th,{probes.TAG_OFFSET * 8},64"
    return f"""{sets}
    chain {_chain(_LOOPBACK[version])} {{ }}
    chain tee_output {{
        type route hook output priority -460;
        # A proof leaves without a copy, and must be untracked like one.
        {icmp} type echo-request {tag} 0x{probes.Kind.PROOF.value.hex()} notrack
        # An answer was copied to the loopback interface.
        # The change of its DSCP has it routed again, by its destination.
        oifname "lo" {icmp} type echo-reply {tag} 0x{probes.PROVEN.hex()} {words.ip} dscp set cs0
    }}"""


def _by_verdict_map(dup: re.Match[str]) -> str:
    """Rewrite a matched `dup to … map` statement as a lookup in the verdict map of TEE chains.

    A verdict ends the rule, so any counter is put before it, guarded by a test that the key exists.
    """
    key = dup["key"]
    addresses = dup["map"]
    counter = dup["counter"]
    counted = f"{key} @{_key_set(addresses)}{counter} " if counter else ""
    return f"{counted}{key} vmap @tee_{addresses}"


def _beside(change: Change) -> Iterator[Change]:
    """Mirror a change of a gateway map into its TEE verdict maps, and into the set of its keys."""
    jumps = [(key, _chain(gateway).encode()) for key, gateway in change.add]
    yield change._replace(name=f"tee_{change.name}", add=jumps, jumps=True)
    if change.name == _COPIED:
        copies = [(key, _chain(gateway, _COPY_PREFIX).encode()) for key, gateway in change.add]
        yield change._replace(name=f"tee_copy_{change.name}", add=copies, jumps=True)
    if change.name not in _KEY_SETS:
        yield change._replace(name=_key_set(change.name), add=[(key, b"") for key, _ in change.add])


def _key_set(addresses: str) -> str:
    return _KEY_SETS.get(addresses, f"tee_{addresses}_keys")


def _chain(gateway: bytes, prefix: str = _PREFIX) -> str:
    return prefix + gateway.hex()


def _chain_of(rule: bytes) -> str:
    return attributes(rule)[2].rstrip(b"\0").decode(errors="replace")


def _tee(gateway: bytes) -> bytes:
    """Encode the nftables expression that calls the xtables target TEE with this gateway.

    Revision 1 takes a struct xt_tee_tginfo: 16 bytes of address, 16 of an interface's name, and 8 for the kernel.
    """
    return nftables.expression(
        "target", _TARGET + attribute(2, (1).to_bytes(4)) + attribute(3, gateway.ljust(40, b"\0"))
    )
