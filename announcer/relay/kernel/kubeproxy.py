"""Finds out whether kube-proxy forwards on this node, and how. It only reads, and is cheap to repeat."""

import _socket as socket
import ctypes
import struct
from contextlib import closing
from functools import lru_cache
from typing import Final, Literal, get_args

from announcer.host.proxylinks import IPVS, exists, has_ipv4_address
from announcer.host.sysctls import read_short
from announcer.relay.kernel.netlink import FAMILY, Netfilter
from announcer.relay.kernel.nftables import has_chain, rules_of
from announcer.relay.kernel.shortages import raise_if_shortage
from announcer.relay.messages import IPVS_MODE

_SearchedTable = Literal["filter", "raw"]

_SEARCHED_TABLES: Final = get_args(_SearchedTable)
_LEGACY_TABLES: Final = {4: "/proc/net/ip_tables_names", 6: "/proc/net/ip6_tables_names"}
_IPVS_SERVICES: Final = "/proc/net/ip_vs"
_IPVS_HEADER_LINES: Final = 3
"""See `ip_vs_info_seq_show` in Linux's net/netfilter/ipvs/ip_vs_ctl.c."""
_LEVEL: Final = {4: socket.IPPROTO_IP, 6: socket.IPPROTO_IPV6}
_GET_INFO: Final = 64
_GET_ENTRIES: Final = 65
_INFO: Final = struct.Struct("32s48xI")
"""struct ipt_getinfo: the table's name, and the size of its rules."""
_ENTRIES: Final = struct.Struct("32sI0Q")
_ONLY_IN_IPTABLES_MODE: Final = b"kubernetes externally-visible service portals"
"""A rule comment that identifies kube-proxy's iptables mode.

It is on the jumps to KUBE-EXTERNAL-SERVICES in the table `filter`, which is far cheaper to read than `nat`.
"""

_libc = ctypes.CDLL(None, use_errno=True)


def proxy_mode(kernel: Netfilter, version: int) -> str | None:
    """Detect kube-proxy's mode: nftables, iptables-nft, iptables-legacy or ipvs.

    Returns None if kube-proxy has no rules. Raises OSError.
    """
    # Check for IPVS first, because kube-proxy leaves its iptables rules behind when it changes to IPVS mode.
    if uses_ipvs():
        return IPVS_MODE
    if rules_of(kernel, version, "kube-proxy", "services"):
        return "nftables"
    # Recognise iptables mode by KUBE-SERVICES together with KUBE-NODEPORTS. IPVS mode creates only the first chain.
    hooked = any(b"KUBE-SERVICES\0" in rule for rule in rules_of(kernel, version, "nat", "PREROUTING"))
    if hooked and has_chain(kernel, version, "nat", "KUBE-NODEPORTS"):
        return "iptables-nft"
    legacy = legacy_table_has(version, "filter", _ONLY_IN_IPTABLES_MODE, beside="nat")
    return "iptables-legacy" if legacy else None


def uses_ipvs() -> bool:
    """Whether IPVS has Services of kube-proxy. Raises OSError.

    An empty kube-ipvs0 is only a leftover. Services that an earlier kube-proxy has left count, because IPVS would still
    catch the relay's copies. They appear one by one, so a starting speaker may announce an address that is not
    forwarded yet.
    """
    if not exists(IPVS):
        return False
    if has_ipv4_address(IPVS):
        return True
    try:
        return len(read_short(_IPVS_SERVICES).splitlines()) > _IPVS_HEADER_LINES
    except FileNotFoundError:
        return False


def legacy_table_has(version: int, table: _SearchedTable, text: bytes, *, beside: str = "") -> bool:
    """Whether the rules of an iptables-legacy table contain `text`. False if `beside` names an unloaded table.

    Raises OSError in a shortage.
    """
    if {table, beside or table} <= _legacy_tables(version):
        try:
            return _has_legacy_rules(version, _legacy_info(version, table), text)
        except OSError as error:
            raise_if_shortage(error)
    return False


def legacy_sizes(version: int) -> object:
    """A cheap fingerprint of the iptables-legacy tables that `legacy_table_has` searches. Raises OSError.

    It changes whenever a result of that function does.
    """
    tables = _legacy_tables(version)
    return tables, [_legacy_info(version, each) for each in _SEARCHED_TABLES if each in tables]


def _legacy_tables(version: int) -> set[str]:
    """The names of the loaded iptables-legacy tables. Querying any other would run modprobe and create the table."""
    try:
        return set(read_short(_LEGACY_TABLES[version]).decode().split())
    except OSError as error:
        raise_if_shortage(error)
        return set()


def _legacy_info(version: int, table: str) -> bytes:
    return _legacy_option(version, _GET_INFO, _INFO.pack(table.encode(), 0))


@lru_cache(maxsize=4)
def _has_legacy_rules(version: int, info: bytes, text: bytes) -> bool:
    """Whether the iptables-legacy table that `info` describes contains `text`.

    The result is cached, so the rules are read again only when their number or size changes.
    """
    table, size = _INFO.unpack(info)
    return text in _legacy_option(version, _GET_ENTRIES, _ENTRIES.pack(table, size) + bytes(size))


def _legacy_option(version: int, option: int, request: bytes) -> bytes:
    """Call getsockopt(2) with `request` as the input buffer, which `socket.getsockopt` cannot do."""
    buffer = ctypes.create_string_buffer(request, len(request))
    length = ctypes.c_uint(len(request))
    with closing(socket.socket(FAMILY[version], socket.SOCK_DGRAM)) as asker:
        if _libc.getsockopt(asker.fileno(), _LEVEL[version], option, buffer, ctypes.byref(length)):
            raise OSError(ctypes.get_errno(), "the legacy table cannot be read")
    return buffer.raw
