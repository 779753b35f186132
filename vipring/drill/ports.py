"""Source ports for the drill's requests.

A request that went to a dead Pod leaves a conntrack entry, which leads its port to that Pod for two minutes. The kernel
would choose such a port again within seconds, and the drill would report an outage that is over.
"""

import random
import socket
from collections import deque
from contextlib import suppress
from pathlib import Path
from typing import Final

_RANGE: Final = Path("/proc/sys/net/ipv4/ip_local_port_range")
_USUAL: Final = 32768, 60999
_TRIES: Final = 20


class SourcePorts:
    """Hands out ephemeral ports round-robin. At 100 requests a second, none is reused for over four minutes."""

    def __init__(self) -> None:
        first, last = _USUAL
        with suppress(OSError, ValueError):
            first, last = map(int, _RANGE.read_text(encoding="ascii").split())
        self._ports = deque(range(first, last + 1))
        # Start at a random port, because the ports of an earlier drill may still have stale conntrack entries.
        self._ports.rotate(random.SystemRandom().randrange(len(self._ports)))

    def bind(self, sock: socket.socket) -> None:
        """Give the socket the next free port. If many in a row are in use, the kernel chooses."""
        for _ in range(_TRIES):
            self._ports.rotate()
            with suppress(OSError):
                sock.bind(("", self._ports[0]))
                return
