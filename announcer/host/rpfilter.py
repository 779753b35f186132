"""Which interfaces check the source of IPv4 packets strictly: `rp_filter` in ip-sysctl.rst."""

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final

_STRICT: Final = 1


def strict_interfaces(names: Iterable[str]) -> frozenset[str]:
    """Those of these interfaces that drop a packet if the route to its source uses another. Never raises."""
    everywhere = _rp_filter("all")
    return frozenset(name for name in names if max(everywhere, _rp_filter(name)) == _STRICT)


def _rp_filter(interface: str) -> int:
    with suppress(OSError):
        return int(Path("/proc/sys/net/ipv4/conf", interface, "rp_filter").read_bytes())
    return 0
