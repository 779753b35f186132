"""Record every ARP and NDP frame about the VIPs that passes the switch.

It runs as a script in the network namespace of the switch, with the standard library only and the right to
open a packet socket:

    python -I -S chaos/instruments/recorder.py br-data --network 198.18.1.0/24 --out FILE

--network may be given several times, with networks of both families.

A bridge in promiscuous mode receives a copy of every frame that it forwards. FILE gets one JSON array per line, with
times in seconds of the monotonic clock, in the order in which the frames passed:

    ["recorder", interface, monotonic, wall]   once, first
    ["f", kind, mac, to, sender, target, at]   a frame from `mac` to `to`; sender and target are its protocol addresses
    ["end", at, lost]                          after SIGTERM or SIGINT; `lost` counts the sockets' dropped frames

The times are the kernel's timestamps, so a delay of this process does not affect them.

kind is "announcement" (sender and target are the same VIP), "reply", "request" (with a VIP as sender), "probe" (a
request for a VIP by a member, or by a host that has no address yet), or "offer" (a reply in which the owner offers
the VIP to `to`, see docs/internals/layer2.md#frame-format). Other hosts' ordinary requests are left out.
"""

import argparse
import contextlib
import heapq
import ipaddress
import json
import select
import signal
import socket
import struct
import sys
import time
from collections.abc import Collection, Iterator, Mapping
from operator import itemgetter
from pathlib import Path
from typing import Final, NamedTuple, TextIO

if __name__ == "__main__":
    # `python -I` does not put the repository on the module path.
    sys.path.append(str(Path(__file__).parents[2]))

from chaos.wires import ARP, OFFER, Said, Wire, packet_socket, text_of, wire_of

Network = ipaddress.IPv4Network | ipaddress.IPv6Network

FLUSH_S: Final = 0.2
_SOL_PACKET: Final = 263
_PACKET_ADD_MEMBERSHIP: Final = 1
_PACKET_STATISTICS: Final = 6
_SO_TIMESTAMPNS: Final = 35
_TIMESPEC: Final = struct.Struct("@ll")
_PACKET_MR_PROMISC: Final = 1
_PACKET_OUTGOING: Final = 4


class Passed(NamedTuple):
    """A captured frame with the kernel's timestamp."""

    frame: bytes
    packet_type: int
    at: float
    """Seconds of the wall clock."""


def kind_of(said: Said, networks: Collection[Network]) -> str | None:
    """Return a frame's kind, or None if the frame is not recorded for `networks`."""

    def concerns(address: bytes) -> bool:
        return any(ipaddress.ip_address(address) in network for network in networks)

    if concerns(said.sender):
        if said.sender == said.target:
            return "announcement"
        if said.asks:
            return "request"
        return "offer" if said.kind == OFFER else "reply"
    return "probe" if said.probes and concerns(said.target) else None


def tap(interface: str, wire: Wire = ARP) -> socket.socket:
    """A packet socket that sees all ARP or NDP frames of `interface`."""
    found = packet_socket(interface, wire, [(socket.SO_RCVBUF, 1 << 20), (_SO_TIMESTAMPNS, 1)])
    membership = struct.pack("iHH8s", socket.if_nametoindex(interface), _PACKET_MR_PROMISC, 0, b"")
    found.setsockopt(_SOL_PACKET, _PACKET_ADD_MEMBERSHIP, membership)
    return found


def passed(found: socket.socket) -> Iterator[Passed]:
    """Yield the frames that are queued on a socket from `tap`."""
    while True:
        try:
            frame, (control, *_), _, sender = found.recvmsg(128, socket.CMSG_SPACE(_TIMESPEC.size))
        except BlockingIOError:
            return
        seconds, nanoseconds = _TIMESPEC.unpack(control[2])
        yield Passed(frame, sender[2], seconds + nanoseconds / 1e9)


def _ahead_s() -> float:
    """Return the wall clock's offset from the monotonic clock, from the quickest of five readings."""
    looks = []
    for _ in range(5):
        before = time.monotonic()
        wall = time.time()
        after = time.monotonic()
        looks.append((after - before, wall - before))
    return min(looks)[1]


def record(
    taps: Mapping[Wire, socket.socket], out: TextIO, networks: Collection[Network], stopped: list[bool]
) -> None:
    """Record frames until `stopped` is not empty."""
    flush = time.monotonic()
    ahead = _ahead_s()
    while not stopped:
        select.select(taps.values(), [], [], FLUSH_S)
        for at, said in heapq.merge(*(_said(wire, found) for wire, found in taps.items()), key=itemgetter(0)):
            kind = kind_of(said, networks)
            if kind is not None:
                macs = (said.source, said.to)
                addresses = (said.sender, said.target)
                _add(out, "f", kind, *(mac.hex(":") for mac in macs), *map(text_of, addresses), at - ahead)
        now = time.monotonic()
        if now >= flush:
            out.flush()
            # The offset is measured again, because the wall clock may have been adjusted.
            flush = now + FLUSH_S
            ahead = _ahead_s()
    statistics = (found.getsockopt(_SOL_PACKET, _PACKET_STATISTICS, 8) for found in taps.values())
    _add(out, "end", time.monotonic(), sum(struct.unpack("=II", one)[1] for one in statistics))


def _said(wire: Wire, found: socket.socket) -> Iterator[tuple[float, Said]]:
    """Yield the timestamp and the decoded content of each queued incoming frame."""
    for frame, packet_type, at in passed(found):
        said = wire.read(frame) if packet_type != _PACKET_OUTGOING else None
        if said is not None:
            yield at, said


def _add(out: TextIO, *event: object) -> None:
    out.write(json.dumps(event, separators=(",", ":")) + "\n")


def main(argv: list[str] | None = None) -> int:
    """Record until SIGTERM or SIGINT, or for --seconds."""
    parser = argparse.ArgumentParser(
        prog="recorder", description="Record the ARP and NDP frames about some addresses."
    )
    parser.add_argument("interface")
    parser.add_argument(
        "--network", required=True, action="append", type=ipaddress.ip_network, help="the addresses"
    )
    parser.add_argument(
        "--seconds", type=float, default=1800.0, help="end by itself after this time (default 1800)"
    )
    parser.add_argument("--out", required=True, help="file for the record")
    args = parser.parse_args(argv)
    stopped: list[bool] = []
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGALRM):
        signal.signal(number, lambda *_: stopped.append(True))
    signal.setitimer(signal.ITIMER_REAL, args.seconds)
    wires = {wire_of(network.network_address.packed) for network in args.network}
    with open(args.out, "w", encoding="utf-8") as out, contextlib.ExitStack() as stack:
        taps = {wire: stack.enter_context(tap(args.interface, wire)) for wire in wires}
        _add(out, "recorder", args.interface, time.monotonic(), time.time())
        out.flush()
        record(taps, out, args.network, stopped)
    return 0


if __name__ == "__main__":
    sys.exit(main())
