"""Answers questions for others' addresses.

It imitates a switch that suppresses ARP and NDP, or a host that answers everything.

Runs as a script of its own, with the standard library only and the right to open packet sockets:

    python -I -S chaos/lab/network/proxy.py all eth0
    python -I -S chaos/lab/network/proxy.py cache arp0 --ports d- --age 300

`all` answers every question to everybody that arrives on the interface with the interface's own MAC address, probes
(RFC 5227) too.

`cache` is a switch's suppression (RFC 9161, but for probes, which it answers as well). The switch brings every question
to everybody to the interface instead of flooding it (chaos/lab/network/switch.py, `suppression`). One whose target is
in the cache is answered from there; any other goes back to the switch, which floods it. The cache learns the sender of
every ARP and NDP frame that leaves the switch by one of its ports, so never from a port that is cut off, and forgets it
after --age seconds.

Says `ready` on standard output, and runs until it is ended.
"""

import argparse
import select
import socket
import sys
import time
from pathlib import Path
from typing import Final

if __name__ == "__main__":
    # `python -I` looks for modules in no directory of ours.
    sys.path.append(str(Path(__file__).parents[3]))

from chaos.wires import ARP, NDP, Program, Said, attach, packet_socket, read, wire_of

_ETH_P_ALL: Final = 0x0003
# What leaves this machine (SKF_AD_PKTTYPE), and is ARP, or a solicitation or advertisement of NDP.
_LEAVING: Final[Program] = (
    (0x30, 0, 0, 0xFFFFF004),
    (0x15, 0, 9, socket.PACKET_OUTGOING),
    (0x28, 0, 0, 12),
    (0x15, 6, 0, ARP.protocol),
    (0x15, 0, 6, NDP.protocol),
    (0x30, 0, 0, 20),
    (0x15, 0, 4, 58),
    (0x30, 0, 0, 54),
    (0x15, 1, 0, 135),
    (0x15, 0, 1, 136),
    (0x06, 0, 0, 0xFFFF),
    (0x06, 0, 0, 0),
)


class Cache:
    """Which MAC address has which IP address, as a switch knows it. Times are monotonic seconds."""

    def __init__(self, age_s: float) -> None:
        self._age_s = age_s
        self._known: dict[bytes, tuple[bytes, float]] = {}

    def learn(self, said: Said, now: float) -> None:
        """Take note of who sent a frame."""
        if any(said.sender):
            self._known[said.sender] = said.mac, now

    def find(self, address: bytes, now: float) -> bytes | None:
        """The MAC address of an IP address, None where it is not known or was last seen too long ago."""
        mac, seen = self._known.get(address, (b"", now))
        return mac if mac and now - seen < self._age_s else None

    def treat(self, said: Said, own_mac: bytes, now: float) -> bytes | None:
        """The answer to a frame, None where it has to be flooded."""
        mac = self.find(said.target, now) if said.asks_everybody else None
        return wire_of(said.target).answer(said, own_mac, mac) if mac not in (None, said.mac) else None


def _tap() -> socket.socket:
    """A socket that gets every ARP and NDP frame that leaves by any interface."""
    found = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(_ETH_P_ALL))
    attach(found, _LEAVING)
    return found


def _say_ready() -> None:
    print("ready", flush=True)


def answer_all(interface: str) -> None:
    """Answer every question to everybody."""
    ports = [packet_socket(interface, wire) for wire in (ARP, NDP)]
    mac: bytes = ports[0].getsockname()[4]
    _say_ready()
    while True:
        for port in select.select(ports, [], [])[0]:
            frame, (_, _, packet_type, _, _) = port.recvfrom(2048)
            said = read(frame) if packet_type != socket.PACKET_OUTGOING else None
            if said is not None and said.asks_everybody:
                port.send(wire_of(said.target).answer(said, mac, mac))


def answer_from_cache(interface: str, ports: str, age_s: float) -> None:
    """Answer what the cache knows, hand back what it does not."""
    tap = _tap()
    asked = [packet_socket(interface, wire) for wire in (ARP, NDP)]
    own_mac: bytes = asked[0].getsockname()[4]
    cache = Cache(age_s)
    _say_ready()
    while True:
        readable, _, _ = select.select([tap, *asked], [], [])
        # What left the switch before a question came is learned before that is treated.
        found = readable[0]
        frame, (name, _, packet_type, _, _) = found.recvfrom(2048)
        said = read(frame)
        leaves = packet_type == socket.PACKET_OUTGOING
        if said is None:
            continue
        if found is not tap and not leaves:
            found.send(cache.treat(said, own_mac, time.monotonic()) or frame)
        # Some may have come to the tap before the filter was there.
        elif found is tap and leaves and said.source != own_mac and name.startswith(ports):
            cache.learn(said, time.monotonic())


def main(argv: list[str] | None = None) -> int:
    """Answer until ended."""
    parser = argparse.ArgumentParser(prog="proxy", description="Answer ARP and NDP questions for others.")
    parser.add_argument("mode", choices=["all", "cache"])
    parser.add_argument("interface")
    parser.add_argument("--ports", default="", help="cache: how the names of the switch's ports begin")
    parser.add_argument(
        "--age", type=float, default=300.0, help="cache: seconds after which an entry is forgotten"
    )
    args = parser.parse_args(argv)
    if args.mode == "all":
        answer_all(args.interface)
    else:
        answer_from_cache(args.interface, args.ports, args.age)
    return 0


if __name__ == "__main__":
    sys.exit(main())
