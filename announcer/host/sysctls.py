"""The IPv4 settings of interfaces, as in ip-sysctl.rst."""

from collections.abc import Iterable
from contextlib import suppress
from typing import Final

_STRICT: Final = 1


def effective(setting: str, interface: str) -> int:
    """The value of a setting for which the kernel uses the larger of the interface's and that of `all`. Raises OSError."""
    return max(_read(setting, "all"), _read(setting, interface))


def strict_interfaces(names: Iterable[str]) -> frozenset[str]:
    """Those of these interfaces that drop a packet if the route to its source uses another. Never raises."""
    return frozenset(name for name, value in reverse_path_filters(names).items() if value == _STRICT)


def reverse_path_filters(names: Iterable[str]) -> dict[str, int]:
    """The effective `rp_filter` of those interfaces for which it can be read."""
    found = {}
    for name in names:
        with suppress(OSError):
            found[name] = effective("rp_filter", name)
    return found


def _read(setting: str, interface: str) -> int:
    with open(f"/proc/sys/net/ipv4/conf/{interface}/{setting}", "rb", buffering=0) as file:
        return int(file.read())
