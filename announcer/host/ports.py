"""The local TCP ports of this process."""

import os
import socket
from contextlib import suppress


def own_ports() -> frozenset[int]:
    """The local ports of all TCP sockets of this process. Never raises."""
    ports = set()
    with suppress(OSError):
        for name in os.listdir("/proc/self/fd"):
            with suppress(OSError):
                # `socket()` raises for a descriptor that is no socket. `detach` below keeps the descriptor open.
                found = socket.socket(fileno=int(name))
                try:
                    if found.type == socket.SOCK_STREAM and found.family != socket.AF_UNIX:
                        ports.add(found.getsockname()[1])
                finally:
                    found.detach()
    return frozenset(ports)
