"""The probes for a healed partition on a virtual clock."""

import random
from ipaddress import IPv4Interface

from announcer.layer2.claims.healprobes import HealProbes
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.wire import arp, signed
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import Signer, name_hash

ETH0 = InterfaceView(2, "eth0", bytes.fromhex("020000000001"), (IPv4Interface("198.18.0.11/16"),))
NAMES = [name_hash(f"n{number}") for number in range(2, 12)]


def mac(number: int) -> bytes:
    return bytes([2, 0, 0, 0, 0, number])


class Bench:
    def __init__(self) -> None:
        self.now = 100.0
        self.neighbours = Neighbours()
        self.neighbours.hellos.introduce(Signer("n1", [b"key"]), self.now)
        self.neighbours.set_interfaces({2: ETH0}, self.now)
        for number, name in enumerate(NAMES, 2):
            frame = Said(
                arp.BROADCAST,
                mac(number),
                arp.REQUEST,
                mac(number),
                bytes([198, 18, 0, number]),
                bytes(6),
                bytes(4),
            )
            self.neighbours.hellos.receive(2, name, frame, welcome=False, now=self.now)
        self.neighbours.sender.frames.clear()
        self.reunion = HealProbes(
            self.neighbours.ring, self.neighbours.members, self.neighbours.sender, random.Random(1).randbytes
        )

    def run_rounds(self, count: int) -> list[bytes]:
        """Where the questions of so many rounds go."""
        for _ in range(count):
            due = self.reunion.next_deadline()
            if due is None:
                break
            self.now = max(self.now, due)
            self.reunion.handle_timer(self.now)
        frames = self.neighbours.sender.frames
        self.neighbours.sender.frames = []
        assert all(signed.read(arp.trailer(frame)) is not None for _, frame in frames)
        return [frame[:6] for _, frame in frames]
