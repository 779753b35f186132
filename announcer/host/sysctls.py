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
    found = set()
    for name in names:
        with suppress(OSError):
            if effective("rp_filter", name) == _STRICT:
                found.add(name)
    return frozenset(found)


def _read(setting: str, interface: str) -> int:
    with open(f"/proc/sys/net/ipv4/conf/{interface}/{setting}", "rb", buffering=0) as file:
        return int(file.read())
