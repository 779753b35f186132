"""Gives a new network namespace the same settings on every host.

Linux copies the host's IPv4 settings into a new namespace, and with net.core.devconf_inherit_init_net its IPv6
settings too. Ubuntu sets rp_filter, Docker turns forwarding on, and a hardened host ignores redirects.
"""

from pathlib import Path
from typing import Final

from chaos.lab import kernel

_NET: Final = Path("/proc/sys/net")
_VALUES: Final = {
    # This comes first, because a change of it also changes accept_redirects.
    "ipv[46]/conf/*/forwarding": 0,
    "ipv[46]/conf/*/accept_redirects": 1,
    "ipv[46]/conf/*/ignore_routes_with_linkdown": 0,
    "ipv4/conf/*/rp_filter": 0,
    "ipv4/conf/*/src_valid_mark": 0,
    "ipv4/conf/*/accept_local": 0,
    "ipv4/conf/*/route_localnet": 0,
    "ipv4/conf/*/send_redirects": 1,
    "ipv4/conf/*/secure_redirects": 1,
    "ipv4/conf/*/promote_secondaries": 0,
    "ipv4/conf/*/log_martians": 0,
    "ipv4/conf/*/arp_accept": 0,
    "ipv4/conf/*/arp_announce": 0,
    "ipv4/conf/*/arp_filter": 0,
    "ipv4/conf/*/arp_ignore": 0,
    "ipv4/conf/*/arp_notify": 0,
    "ipv4/conf/*/drop_gratuitous_arp": 0,
    "ipv4/conf/*/proxy_arp": 0,
    "ipv6/conf/*/disable_ipv6": 0,
    "ipv6/conf/*/accept_ra": 1,
    "ipv6/conf/*/autoconf": 1,
    "ipv6/conf/*/use_tempaddr": 0,
    "ipv6/conf/*/keep_addr_on_down": 0,
    "ipv6/conf/*/proxy_ndp": 0,
    # These exist and are on wherever the host has loaded br_netfilter.
    "bridge/bridge-nf-call-*": 0,
}
"""The values of a plain kernel, by patterns of file names. A pattern need not match on every kernel."""

_PUT: Final = f'put() {{ for f in {_NET}/$1; do [ ! -e "$f" ] || echo "$2" >"$f" || exit; done; }}; '
RESET_SCRIPT: Final = _PUT + "".join(f'put "{pattern}" {value}; ' for pattern, value in _VALUES.items())
"""Shell commands that do what `reset` does. Run them only in a new namespace."""


def reset(namespace: str | None = None) -> None:
    """Undo what a new network namespace has inherited. Call it before any other setting. Raises OSError.

    `namespace` is a name or a file. With None, the caller must be in the new namespace.
    """
    with kernel.inside(namespace):
        for pattern, value in _VALUES.items():
            for file in sorted(_NET.glob(pattern)):
                if int(file.read_bytes()) != value:
                    file.write_bytes(b"%d" % value)
