"""The interfaces by which service proxies are recognised."""

import _socket as socket
import os
from contextlib import suppress
from typing import Final

IPVS: Final = "kube-ipvs0"
CILIUM: Final = "cilium_host"
CALICO_EBPF: Final = "bpfin.cali"
"""calico felix/dataplane/linux: Felix creates this interface in eBPF mode, and deletes it in any other."""


def index_of(name: str) -> int | None:
    """The index of an interface, or None if it is missing."""
    # With NET_ADMIN, an ioctl for a missing name runs the node's modprobe: `dev_load` in Linux's net/core/dev_ioctl.c.
    if os.access(f"/proc/sys/net/ipv4/conf/{name}", os.F_OK):
        with suppress(OSError):
            return socket.if_nametoindex(name)
    return None
