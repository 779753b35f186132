"""A node's claims on a virtual clock, and what tests of them ask of it."""

import random
from ipaddress import IPv4Interface
from typing import NamedTuple

from announcer.layer2.claims.book import ClaimBook
from announcer.layer2.claims.states import (
    ANSWERING,
    Announce,
    Changed,
    ClaimOutput,
    Reannounce,
    Silence,
    State,
)
from announcer.layer2.priority import Priorities
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.wire import arp, signed
from announcer.layer2.wire.frame import REPLY, Said
from announcer.layer2.wire.signed import Kind, Signer, Trailer, name_hash

VIP = bytes([198, 18, 1, 0])
ETH0 = InterfaceView(2, "eth0", bytes.fromhex("020000000001"), (IPv4Interface("198.18.0.11/16"),))
ETH1 = InterfaceView(3, "eth1", bytes.fromhex("020000000003"), ETH0.addresses)
"""A second interface on the segment."""
OTHER_MAC = bytes.fromhex("020000000002")
STRANGER_MAC = bytes.fromhex("0200000000aa")
OTHER = name_hash("n2")
THIRD = name_hash("n3")
"""A member that is never heard."""
STEP_S = 0.005
SECOND = bytes([198, 18, 1, 1])


class Bench:
    """Claims of n1 with n2 heard on eth0; `witness` tells whether n2 answers when asked where it is."""

    def __init__(self, *, witness: bool = True) -> None:
        self.now = 100.0
        self.witness = witness
        self.neighbours = Neighbours()
        self.turns = Priorities()
        self.neighbours.hellos.introduce(Signer("n1", [b"key"]), self.now)
        self.neighbours.set_interfaces({2: ETH0}, self.now)
        self.book = ClaimBook(self.neighbours, self.turns, random.Random(1).randbytes, now=self.now)
        self.asked: list[tuple[float, bytes]] = []
        self.order: list[bytes] = []
        """Addresses in the order in which everybody was asked for them."""
        self.offers = 0
        self.outputs: list[ClaimOutput] = []

    def meet(self, interface: int = 2) -> None:
        frame = Said(
            arp.BROADCAST, OTHER_MAC, arp.REQUEST, OTHER_MAC, bytes([198, 18, 0, 12]), bytes(6), bytes(4)
        )
        self.neighbours.hellos.receive(interface, OTHER, frame, welcome=False, now=self.now)
        self.neighbours.ring.set_alive([OTHER], alive=True)

    def run(self, seconds: float) -> None:
        end = self.now + seconds
        while self.now < end:
            self.now += STEP_S
            self.book.handle_timer(self.now)
            self.take()

    def take(self) -> None:
        self.outputs += self.book.take_outputs()
        frames = self.neighbours.sender.frames
        self.neighbours.sender.frames = []
        for _, frame in frames:
            heard = arp.parse(frame)
            trailer = signed.read(arp.trailer(frame))
            assert isinstance(heard, Said)
            if trailer is not None and trailer.kind is Kind.QUESTION and heard.destination == arp.BROADCAST:
                self.order.append(heard.target_ip)
            if trailer is None or trailer.kind is Kind.OFFER:
                self.offers += trailer is not None
            elif heard.target_ip == VIP:
                self.asked.append((self.now, heard.destination))
            elif self.witness and heard.destination == OTHER_MAC:
                self.neighbours.link_probes.hear(2, self.reply(OTHER_MAC, heard.target_ip), self.now)

    def reply(self, mac: bytes, address: bytes = VIP) -> Said:
        return Said(ETH0.mac, mac, REPLY, mac, address, ETH0.mac, bytes(4))

    def want(self, *, known: bool = True) -> None:
        self.book.want(VIP, self.now, known=known)
        self.take()

    def own(self) -> None:
        """Announce the address."""
        self.want()
        self.run(0.2)
        assert self.states()[-1] is State.ANNOUNCING

    def reannounced(self) -> int:
        return sum(isinstance(output, Reannounce) for output in self.outputs)

    def states(self) -> list[State]:
        return [output.state for output in self.outputs if isinstance(output, Changed)]

    def last(self) -> Changed:
        return [output for output in self.outputs if isinstance(output, Changed)][-1]

    def answering(self) -> bool:
        said = [output for output in self.outputs if isinstance(output, Announce | Silence)]
        return bool(said) and isinstance(said[-1], Announce)


class Sent(NamedTuple):
    at: float
    interface: int
    kind: Kind
    frame: Said


class TwoLinks(Bench):
    """Claims with two interfaces on the segment, which are woken only at their deadlines.

    n2 replies on the interfaces in `working`, for its own address and for those in `held`.
    """

    def __init__(self) -> None:
        super().__init__()
        self.working = {2, 3}
        self.held: set[bytes] = set()
        self.sent: list[Sent] = []
        self.plug(ETH0, ETH1)
        self.meet(2)
        self.meet(3)
        self.run(1.0)

    def plug(self, *views: InterfaceView) -> None:
        self.neighbours.set_interfaces({view.index: view for view in views}, self.now)
        self.book.interfaces_changed(self.now)

    def run(self, seconds: float) -> None:
        end = self.now + seconds
        for _ in range(2_000):
            self.take()
            due = self.book.next_deadline()
            if due is None or due > end:
                self.now = end
                return
            self.now = max(self.now, due)
            self.book.handle_timer(self.now)
        raise AssertionError("the timer spins")

    def take(self) -> None:
        frames = self.neighbours.sender.frames
        self.neighbours.sender.frames = []
        for index, raw in frames:
            frame = arp.parse(raw)
            signature = signed.read(arp.trailer(raw))
            assert isinstance(frame, Said)
            assert signature is not None
            self.sent.append(Sent(self.now, index, signature.kind, frame))
            if signature.kind is Kind.QUESTION and index in self.working:
                self.neighbours.link_probes.hear(index, self.reply(OTHER_MAC, frame.target_ip), self.now)
                if frame.target_ip in self.held and any(self.book.nonces(frame.target_ip, OTHER)):
                    self.book.handle_answer(frame.target_ip, OTHER, self.now, go=False)
        self.outputs += self.book.take_outputs()

    def watch(self, seconds: float = 0.0) -> list[type]:
        """Forget the outputs and frames taken so far, run, and return the types of the new outputs.

        The outputs themselves are tuples, so an Announce equals a Silence.
        """
        self.outputs = []
        self.sent = []
        self.run(seconds)
        return [type(output) for output in self.outputs]

    def probes(self, address: bytes = VIP) -> list[Sent]:
        return [sent for sent in self.sent if sent.frame.target_ip == address]

    def enter(self, state: State, addresses: tuple[bytes, ...] = (VIP,)) -> TwoLinks:
        """Bring new claims into a state. n2 is the holder or the successor."""
        for address in addresses if state is not State.IDLE else ():
            self.book.want(address, self.now, known=False)
            if state is State.CONFLICTED:
                self.book.handle_unsigned_answer(self.reply(STRANGER_MAC, address), self.now)
            elif state is State.HELD:
                self.held.add(address)
        self.run(0.1 if state in ANSWERING else 0.0)
        for address in addresses if state is State.HANDING_OVER else ():
            self.book.hand_over(address, OTHER, self.now)
        self.run(0.0)
        return self


def trailer(kind: Kind, *, first: bool = False) -> Trailer:
    """What n2 says; `first`: it ranks before us."""
    return Trailer(kind, 0, OTHER, bytes(3) if first else b"\xff" * 3, bytes(8))
