"""The IPv4 settings of interfaces, as in ip-sysctl.rst."""

import os
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

_STRICT: Final = 1


def effective(setting: str, interface: str) -> int:
    """Return the larger of an IPv4 sysctl's values for `interface` and for `all`. Raises OSError.

    That is the value which the kernel applies for settings such as `rp_filter`.
    """
    return max(_read(setting, "all"), _read(setting, interface))


def strict_interfaces(names: Iterable[str]) -> frozenset[str]:
    """The interfaces among `names` that have strict reverse path filtering (`rp_filter` 1). Never raises."""
    return frozenset(name for name, value in reverse_path_filters(names).items() if value == _STRICT)


def reverse_path_filters(names: Iterable[str]) -> dict[str, int]:
    """The effective `rp_filter` of those interfaces for which it can be read."""
    found = {}
    for name in names:
        with suppress(OSError):
            found[name] = effective("rp_filter", name)
    return found


def read_short(path: str) -> bytes:
    """Read up to 256 bytes of a file in /proc, with half the system calls of `open`. Raises OSError."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        return os.read(descriptor, 256)
    finally:
        os.close(descriptor)


def _read(setting: str, interface: str) -> int:
    return int(read_short(f"/proc/sys/net/ipv4/conf/{interface}/{setting}"))
