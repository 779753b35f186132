"""Record which MAC address the client's neighbour table has for a VIP, and optionally keep deleting it.

It runs as a script in the client's network namespace. With --forget it needs the right to change the table:

    python -I -S chaos/instruments/neighbour.py eth0 198.18.1.0 --out FILE
    python -I -S chaos/instruments/neighbour.py eth0 198.18.1.0 --forget 0.1 --out FILE

It polls every 10 ms, for IPv4 or IPv6. It deletes only a resolved entry, because deleting an unresolved one drops its
queued packets. FILE gets one JSON array per line, with times in seconds of the monotonic clock:

    ["neighbour", interface, vip, monotonic, wall]   once, first
    ["n", mac, at]                                   from here on the entry has this MAC address; empty for none
    ["d", began, at]                                 the kernel deleted the entry between these times
    ["end", at]                                      after SIGTERM or SIGINT
"""

import argparse
import ipaddress
import json
import os
import signal
import socket
import sys
import time
from typing import Final, TextIO

if __name__ == "__main__":
    # Without the site module, nothing else puts vipring on the path.
    sys.path.append(os.path.abspath(os.path.join(__file__, "../../..")))

from vipring.drill.netlink import deleted, deletion, found_in, question

LOOK_S: Final = 0.01
FLUSH_S: Final = 0.2


class Watcher:
    """Polls one entry of the neighbour table."""

    def __init__(self, out: TextIO, interface: str, vip: bytes, forget_s: float | None) -> None:
        self._out = out
        self._forget_s = forget_s
        entry = socket.if_nametoindex(interface), vip
        self._question = question(*entry)
        self._deletion = deletion(*entry)
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 0)
        self._before: str | None = None
        self._due = time.monotonic()

    def add(self, *event: object) -> None:
        """Append one event to the record."""
        self._out.write(json.dumps(event, separators=(",", ":")) + "\n")

    def record_and_forget(self) -> None:
        """Record the entry if it has changed, and delete it if a deletion is due."""
        self._socket.send(self._question)
        mac = found_in(self._socket.recv(4096))
        now = time.monotonic()
        if mac != self._before:
            self.add("n", mac, now)
            self._before = mac
        if self._forget_s is not None and mac and now >= self._due:
            self._socket.send(self._deletion)
            if deleted(self._socket.recv(4096)):
                self.add("d", now, time.monotonic())
                self._due = now + self._forget_s


def main(argv: list[str] | None = None) -> int:
    """Watch until SIGTERM or SIGINT, or for --seconds."""
    parser = argparse.ArgumentParser(prog="neighbour", description="Watch the neighbour entry of an address.")
    parser.add_argument("interface")
    parser.add_argument("vip", type=ipaddress.ip_address)
    parser.add_argument("--forget", type=float, help="delete the entry so often, seconds")
    parser.add_argument(
        "--seconds", type=float, default=1800.0, help="end by itself after this time (default 1800)"
    )
    parser.add_argument("--out", required=True, help="file for the record")
    args = parser.parse_args(argv)
    stopped: list[bool] = []
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGALRM):
        signal.signal(number, lambda *_: stopped.append(True))
    signal.setitimer(signal.ITIMER_REAL, args.seconds)
    with open(args.out, "w", encoding="utf-8") as out:
        watcher = Watcher(out, args.interface, args.vip.packed, args.forget)
        watcher.add("neighbour", args.interface, str(args.vip), time.monotonic(), time.time())
        flush = time.monotonic()
        while not stopped:
            watcher.record_and_forget()
            if time.monotonic() >= flush:
                out.flush()
                flush = time.monotonic() + FLUSH_S
            time.sleep(LOOK_S)  # This is the polling interval.
        watcher.add("end", time.monotonic())
    return 0


if __name__ == "__main__":
    sys.exit(main())
