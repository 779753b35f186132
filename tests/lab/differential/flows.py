"""Clients under a virtual clock. TCP is written by hand, so that it retransmits by that clock. The Pods' TCP is real."""

import socket
import struct
from contextlib import suppress

from tests.lab.differential.situations import Outcome
from tests.lab.support.relay.relay_hosts import CLIENTS, VIP, address, packed

PATIENCE_S = 10.0
"""A flow hangs if it has no answer after this time."""
EPOCHS = 4
"""In each, the stand-in for kube-proxy picks the next Pod for a port."""
_SYN, _RST, _ACK = 0x02, 0x04, 0x10
_SEGMENT = struct.Struct("!HHIIBBHHH")


class Flow:
    """`outcome` is the worst so far. `due` is the time of the next retransmission while an answer is awaited."""

    def __init__(self, clients: "Clients", name: str, port: int) -> None:
        self.clients, self.name, self.port = clients, name, port
        self.outcome = Outcome.GOES_ON
        self.due = None
        self._wait_s = self._deadline = 0.0

    def use(self, now: float) -> None:
        if self.due is None and self.outcome is Outcome.GOES_ON:
            self.due, self._wait_s, self._deadline = now, 0.0, now + PATIENCE_S

    def transmit(self, now: float) -> None:
        if now >= self._deadline:
            self.end(Outcome.HANGS)
        else:
            self._wait_s = self.send(self._wait_s)
            self.due = min(now + self._wait_s, self._deadline)

    def end(self, outcome: Outcome) -> None:
        self.due, self.outcome = None, min(self.outcome, outcome)


class Tcp(Flow):
    seq = 1000
    ack = None

    def send(self, waited_s: float) -> float:
        """Returns how long Linux would wait for an answer."""
        if self.ack is None:
            self._segment(_SYN)
            return 2 * waited_s or 1.0
        # A duplicate is acknowledged without delay.
        for _ in range(2):
            self._segment(_ACK, b"?")
        return 2 * waited_s or 0.2

    def receive(self, seq: int, ack: int, flags: int) -> None:
        if flags & _RST:
            if self.ack in (None, seq):
                self.end(Outcome.RESET)
        elif flags & _SYN:
            if self.ack is None and self.due is not None:
                # A new connection counts only once its first byte has arrived too.
                self.seq, self.ack, self._wait_s, self.due = self.seq + 1, (seq + 1) % 2**32, 0.0, 0.0
        elif ack == self.seq + 1 and self.due is not None:
            self.seq = ack
            self.end(Outcome.GOES_ON)

    def _segment(self, flags: int, data: bytes = b"") -> None:
        version = self.clients.version
        segment = _SEGMENT.pack(self.port, 80, self.seq, self.ack or 0, 5 << 4, flags, 1024, 0, 0) + data
        ends = packed(address(version, CLIENTS, 2)) + packed(VIP[version])
        summed = ends + struct.pack("!HH", 6, len(segment)) + segment + bytes(len(segment) % 2)
        checksum = -int.from_bytes(summed) % 0xFFFF
        self.clients.send(self.clients.raw, segment[:16] + checksum.to_bytes(2) + segment[18:], 0)


class Udp(Flow):
    pod = None

    def __init__(self, clients: "Clients", name: str, port: int) -> None:
        super().__init__(clients, name, port)
        self.socket = clients.host.socket(clients.version, socket.SOCK_DGRAM)
        self.socket.bind(("", port))
        self.socket.setblocking(False)

    def send(self, _waited_s: float) -> float:
        # kube-proxy picks again for each datagram that left no entry. The stand-in does so only after any short cut.
        left_s = self._deadline - self.due
        self.clients.send(self.socket, b"?", 80, later=round(left_s) % (EPOCHS - 1) if left_s < 4 else 0)
        return 1.0

    def receive(self) -> None:
        with suppress(BlockingIOError):
            while pod := self.socket.recv(16):
                self.pod = self.pod or pod
                self.end(Outcome.GOES_ON if pod == self.pod else Outcome.RESET)


class Clients:
    """The flows of one play. `epoch` goes into each packet's traffic class, and so into kube-proxy's choice.

    It changes once the flows are open, so that a new choice differs from the first.
    """

    def __init__(self, host, version: int, first_port: int) -> None:
        self.host, self.version, self.epoch = host, version, 0
        self.flows: dict[int, Flow] = {}
        self._first_port = first_port
        self.raw = host.socket(version, socket.SOCK_RAW, socket.IPPROTO_TCP)
        self.raw.setblocking(False)

    def add(self, kind: type[Flow], name: str, count: int) -> list[Flow]:
        first = self._first_port + len(self.flows)
        added = [kind(self, f"{name} {kind.__name__.upper()}", port) for port in range(first, first + count)]
        self.flows.update((each.port, each) for each in added)
        return added

    def send(self, sender: socket.socket, data: bytes, port: int, later: int = 0) -> None:
        option = (
            (socket.IPPROTO_IP, socket.IP_TOS)
            if self.version == 4
            else (socket.IPPROTO_IPV6, socket.IPV6_TCLASS)
        )
        sender.setsockopt(*option, self.epoch + later << 2)
        sender.sendto(data, (VIP[self.version], port))

    def receive(self) -> None:
        with suppress(BlockingIOError):
            while data := self.raw.recv(128):
                _, port, seq, ack, _, flags, *_ = _SEGMENT.unpack_from(data, 20 * (self.version == 4))
                if isinstance(flow := self.flows.get(port), Tcp):
                    flow.receive(seq, ack, flags)
        for flow in self.flows.values():
            if isinstance(flow, Udp):
                flow.receive()

    def close(self) -> None:
        self.raw.close()
        for flow in self.flows.values():
            if isinstance(flow, Udp):
                flow.socket.close()
