"""Send periodic ARP or NDP requests for the VIPs, and record every MAC address that answers.

It runs as a script in the observer's network namespace, with the standard library only and
the right to open a packet socket:

    python -I -S chaos/instruments/observer.py eth0 --vip 198.18.1.0 --vip 198.18.1.1 --out FILE

Every 50 ms it sends a broadcast or multicast request for each VIP. It uses a few spare sender addresses in turn.
A reply repeats that address, so a late reply is still matched with its request.
With --once it sends one request for each VIP and exits. The number of VIPs is then unlimited.

FILE gets one JSON array per line, with times in seconds of the monotonic clock:

    ["observer", interface, interval_s, rounds, monotonic, wall]   once, first; rounds: the number of senders
    ["q", number, vip, at]             a request was sent
    ["a", number, vip, mac, at]        a reply to that request arrived
    ["g", vip, mac, form, at]          a gratuitous frame was seen; form is "request" or "reply"
    ["end", at]                        after SIGTERM or SIGINT
"""

import argparse
import ipaddress
import json
import select
import signal
import socket
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final, TextIO

if __name__ == "__main__":
    # `python -I` does not put the repository on the module path.
    sys.path.append(str(Path(__file__).parents[2]))

from chaos.wires import Said, Wire, packet_socket, text_of, wire_of

INTERVAL_S: Final = 0.05
"""The seconds between two requests for one VIP."""

ONCE_S: Final = 0.5
"""With --once, the observer waits this many seconds for replies."""

PACE_S: Final = 0.001
"""The pause between requests with --once. A burst of hundreds would overflow a responder's socket buffer."""

MAX_VIPS: Final = 10
"""With more VIPs, the observer's own load would affect the measurement."""

FLUSH_S: Final = 0.2


class Observer:
    """Sends requests, and records replies and gratuitous frames."""

    def __init__(self, out: TextIO, interface: str, vips: Sequence[bytes], senders: Sequence[bytes]) -> None:
        """`senders` are the requests' sender addresses. An IP family without any uses its default ones."""
        self._out = out
        self._vips = vips
        self._number = 0
        # This maps each sender address to the number of its latest request.
        self._asked: dict[bytes, int] = {}
        self._sockets: dict[Wire, socket.socket] = {}
        self._senders: dict[Wire, Sequence[bytes]] = {}
        for wire in dict.fromkeys(map(wire_of, vips)):
            self._sockets[wire] = packet_socket(interface, wire)
            self._senders[wire] = [one for one in senders if wire_of(one) is wire] or wire.senders

    @property
    def rounds(self) -> int:
        """The number of successive requests for one VIP that have different sender addresses."""
        return min(map(len, self._senders.values()), default=0)

    def add(self, *event: object) -> None:
        """Append one event to the record."""
        self._out.write(json.dumps(event, separators=(",", ":")) + "\n")

    def ask(self, pace_s: float = 0.0) -> None:
        """Send one request for every VIP, with a pause of `pace_s` after each."""
        for vip in self._vips:
            wire = wire_of(vip)
            sender = self._senders[wire][self._number % len(self._senders[wire])]
            self._asked[sender] = self._number
            at = time.monotonic()
            asking = self._sockets[wire]
            asking.send(wire.question(asking.getsockname()[4], sender, vip))
            self.add("q", self._number, text_of(vip), at)
            if pace_s:
                time.sleep(pace_s)  # A burst would overflow the responder's buffer.
                self.listen(0.0)
        self._number += 1

    def listen(self, seconds: float) -> None:
        """Wait up to `seconds` for a frame, and then read all queued frames."""
        readable, _, _ = select.select(self._sockets.values(), [], [], max(0.0, seconds))
        for wire, found in self._sockets.items():
            if found in readable:
                self._drain(wire, found)

    def _drain(self, wire: Wire, found: socket.socket) -> None:
        while True:
            try:
                frame, (_, _, packet_type, _, _) = found.recvfrom(2048)
            except BlockingIOError:
                return
            said = wire.read(frame) if packet_type != socket.PACKET_OUTGOING else None
            if said is not None and said.sender in self._vips:
                self._receive(said, time.monotonic())

    def _receive(self, said: Said, now: float) -> None:
        vip = text_of(said.sender)
        who = said.mac.hex(":")
        if said.sender == said.target:
            self.add("g", vip, who, "request" if said.asks else "reply", now)
        elif not said.asks and said.target in self._asked:
            self.add("a", self._asked[said.target], vip, who, now)

    def close(self) -> None:
        """Close the packet sockets."""
        for found in self._sockets.values():
            found.close()


def observe_once(observer: Observer, out: TextIO) -> None:
    """Send one request for every VIP, and record replies for `ONCE_S`."""
    observer.ask(PACE_S)
    end = time.monotonic() + ONCE_S
    while (rest_s := end - time.monotonic()) > 0:
        observer.listen(rest_s)
    observer.add("end", time.monotonic())
    out.flush()


def observe(observer: Observer, out: TextIO, stopped: list[bool]) -> None:
    """Send requests and record replies until `stopped` is not empty. Then listen for two more intervals."""
    due = time.monotonic()
    flush = due
    end: float | None = None
    while True:
        now = time.monotonic()
        if end is None and stopped:
            end = now + 2 * INTERVAL_S
        if end is not None and now >= end:
            break
        if end is None and now >= due:
            observer.ask()
            due = max(due + INTERVAL_S, now)
        if now >= flush:
            out.flush()
            flush = now + FLUSH_S
        observer.listen((end if end is not None else due) - time.monotonic())
    observer.add("end", time.monotonic())
    out.flush()


def main(argv: list[str] | None = None) -> int:
    """Observe until SIGTERM or SIGINT, or for --seconds."""
    parser = argparse.ArgumentParser(
        prog="observer", description="Record who answers ARP or NDP for some addresses."
    )
    parser.add_argument("interface")
    parser.add_argument("--vip", action="append", default=[], type=ipaddress.ip_address)
    parser.add_argument(
        "--sender",
        action="append",
        default=[],
        type=ipaddress.ip_address,
        help="addresses to ask from, no other host's (default 198.18.0.3 to .6 and 2001:2:0:1::3 to ::6)",
    )
    parser.add_argument(
        "--seconds", type=float, default=1800.0, help="end by itself after this time (default 1800)"
    )
    parser.add_argument("--once", action="store_true", help="ask once for each VIP, and end")
    parser.add_argument("--out", required=True, help="file for the record")
    args = parser.parse_args(argv)
    if len(args.vip) > MAX_VIPS and not args.once:
        parser.error(f"--vip: allowed are at most {MAX_VIPS}")
    stopped: list[bool] = []
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGALRM):
        signal.signal(number, lambda *_: stopped.append(True))
    signal.setitimer(signal.ITIMER_REAL, args.seconds)
    with open(args.out, "w", encoding="utf-8") as out:
        vips, senders = ([one.packed for one in given] for given in (args.vip, args.sender))
        observer = Observer(out, args.interface, vips, senders)
        try:
            observer.add(
                "observer", args.interface, INTERVAL_S, observer.rounds, time.monotonic(), time.time()
            )
            if args.once:
                observe_once(observer, out)
            else:
                observe(observer, out, stopped)
        finally:
            observer.close()
    return 0


if __name__ == "__main__":
    sys.exit(main())
