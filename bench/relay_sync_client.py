"""The clients of bench/relay_sync.py. They use the standard library only, and print a line when they are ready.

hold ADDRESS PORT COUNT    opens so many connections, and keeps them until it is killed
await ADDRESS PORT         connects until that works, and then prints the monotonic time
"""

import resource
import signal
import socket
import sys
import time
from contextlib import suppress

_CONNECT_S = 30.0
_POLL_S = 0.01


def hold(target: tuple[str, int], count: int) -> None:
    """Keep idle connections."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    held = [socket.create_connection(target, _CONNECT_S) for _ in range(count)]
    print(len(held), flush=True)
    signal.pause()


def await_rule(target: tuple[str, int]) -> None:
    """Each attempt has a new port, because conntrack would keep an earlier one from the new rule."""
    print("ready", flush=True)
    while True:
        began = time.monotonic()
        with suppress(OSError), socket.create_connection(target, _POLL_S):
            print(time.monotonic(), flush=True)
            return
        time.sleep(max(0, began + _POLL_S - time.monotonic()))


if __name__ == "__main__":
    mode, address, port, *numbers = sys.argv[1:]
    {"hold": hold, "await": await_rule}[mode]((address, int(port)), *map(int, numbers))
