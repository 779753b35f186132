"""A responder under --arp-limit, with two members whose kernels answer its probes."""

from announcer.layer2.messages import (
    Add,
    Introduce,
    LimitArp,
    Members,
)
from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import Kind, Signer
from tests.unit.announcer.bench import HOME, VIP, Bench

LIMIT = 15
NODE = HOME.addresses[0].packed
N2 = Signer("n2", [b"key"])
N2_MAC = bytes([2, 0, 0, 0, 1, 2])
N2_ADDRESS = bytes([198, 18, 0, 12])


def request(sender, target, mac=N2_MAC):
    return Said(arp.BROADCAST, mac, arp.REQUEST, mac, sender, bytes(6), target)


class Limited(Bench):
    """n1 owns VIP, and the kernels of n2 and n3 answer. `load` is an address that clients ask for 20 times a second."""

    def __init__(self):
        self.load = None
        self.kernels = {}
        self.control = []
        super().__init__(interfaces=(HOME,))
        self.tell(LimitArp, LIMIT)
        self.tell(Introduce, "n1", (b"key",))
        for number in (2, 3):
            signer = Signer(f"n{number}", [b"key"])
            address = bytes([198, 18, 0, 10 + number])
            mac = bytes([2, 0, 0, 0, 1, number])
            self.kernels[address] = mac
            self.say(signer.sign(request(address, address, mac), Kind.HELLO))
            self.tell(Members, True, (signer.hash,), False)
        self.tell(Add, (VIP,))
        self.run(8.0)

    def tell(self, command, *fields):
        self.core.receive_command(command(0, self.now, *fields), now=self.now)

    def step(self, seconds):
        for at in (self.now + seconds / 2, self.now + seconds):
            super().step(at - self.now)
            for _, frame in self.core.take_control_frames():
                said = arp.parse(frame)
                self.control.append(said)
                if mac := self.kernels.get(said.target_ip):
                    self.say(arp.answer(frame, mac, self.kernels))
            if self.load:
                self.ask(self.load)

    def fill(self, address=NODE):
        self.load = address
        self.run(1.0)
        return self

    def announced(self, address):
        return any(frame.sender_ip == address for frame in self.sent)
