"""Clients under a virtual clock.

TCP is written by hand, so that it retransmits by that clock. The Pods' TCP is real.
"""

import itertools
import math
import socket
import struct
from contextlib import suppress

from tests.lab.differential.situations import Outcome
from tests.lab.support.relay.relay_hosts import CLIENTS, VIP, Node, address, packed

PATIENCE_S = 10.0
"""A flow hangs if it has no answer after this time."""
EPOCHS = 4
"""In each, the stand-in for kube-proxy picks the next Pod for a port."""
NODE_PORT = 30080
CONTROLS = 0x8000
"""A control's port is its flow's plus this."""
_PROBE_GAP_S = 0.5
"""Linux acknowledges at most one segment outside its window in this time."""
_SO_RCVBUFFORCE = 33
_SYN = 0x02
_RST = 0x04
_ACK = 0x10
_SEGMENT = struct.Struct("!HHIIBBHHH")


class Flow:
    """`outcome` is the worst so far. `due` is the time of the next retransmission while an answer is awaited.

    `epoch` goes into each packet's traffic class, and so into kube-proxy's choice.
    """

    def __init__(self, clients: Clients, name: str, port: int, patience_s: float) -> None:
        self.clients = clients
        self.name = name
        self.port = port
        self.patience_s = patience_s
        self.server = (VIP[clients.version], 80)
        self.epoch = clients.epoch
        self.outcome = Outcome.GOES_ON
        self.due = None
        self.ended_at = None
        self._wait_s = 0.0
        self._deadline = 0.0

    def use(self, now: float) -> None:
        if self.due is None and self.outcome is Outcome.GOES_ON:
            self.due = now
            self._wait_s = 0.0
            self._deadline = now + self.patience_s

    def use_last(self, now: float) -> None:
        """Send now, however long the backoff has become, and hang without an answer."""
        self.due = None
        self.patience_s = PATIENCE_S
        self.use(now)

    def transmit(self, now: float) -> None:
        if now >= self._deadline:
            self.end(Outcome.HANGS, now)
        else:
            self._wait_s = self.send(self._wait_s)
            self.due = min(now + self._wait_s, self._deadline)

    def end(self, outcome: Outcome, now: float) -> None:
        if outcome < self.outcome:
            self.outcome = outcome
            self.ended_at = now
        self.due = None


class Tcp(Flow):
    seq = 1000
    ack = None
    _probed_at = -math.inf

    def send(self, waited_s: float) -> float:
        """Returns how long Linux would wait for an answer."""
        if self.ack is None:
            self._send_segment(_SYN)
            return 2 * waited_s or 1.0
        # A duplicate is acknowledged without delay.
        for _ in range(2):
            self._send_segment(_ACK, b"?")
        return 2 * waited_s or 0.2

    def receive(self, seq: int, ack: int, flags: int, now: float) -> None:
        if flags & _RST:
            if self.ack in (None, seq):
                self.end(Outcome.RESET, now)
        elif self.ack is None:
            if flags & _SYN and self.due is not None:
                # A new connection counts only once its first byte has arrived too.
                self.seq = self.seq + 1
                self.ack = (seq + 1) % 2**32
                self._wait_s = 0.0
                self.due = now
        elif flags & _SYN or seq != self.ack:
            # The Pods send no data, so this is a probe.
            if self.outcome is not Outcome.RESET and now >= self._probed_at + _PROBE_GAP_S:
                self._probed_at = now
                self._send_segment(_ACK, sent=self.due is not None)
        elif ack == self.seq + 1 and self.due is not None:
            self.seq = ack
            self.end(Outcome.GOES_ON, now)

    def _send_segment(self, flags: int, data: bytes = b"", *, sent: int = 0) -> None:
        """`sent` is the number of bytes that await their acknowledgement."""
        host, port = self.server
        segment = (
            _SEGMENT.pack(self.port, port, self.seq + sent, self.ack or 0, 5 << 4, flags, 1024, 0, 0) + data
        )
        ends = self.clients.address + socket.inet_pton(self.clients.raw.family, host)
        summed = ends + struct.pack("!HH", 6, len(segment)) + segment + bytes(len(segment) % 2)
        checksum = -int.from_bytes(summed) % 0xFFFF
        self.clients.send(
            self.clients.raw, segment[:16] + checksum.to_bytes(2) + segment[18:], (host, 0), self.epoch
        )


class Udp(Flow):
    pod = None

    def __init__(self, clients: Clients, name: str, port: int, patience_s: float) -> None:
        super().__init__(clients, name, port, patience_s)
        self.socket = clients.host.socket(clients.version, socket.SOCK_DGRAM)
        self.socket.bind(("", port))
        self.socket.setblocking(False)

    def send(self, _waited_s: float) -> float:
        # kube-proxy picks again for each datagram that left no entry. The stand-in does so only after any short cut.
        left_s = self._deadline - self.due
        later = round(left_s) % (EPOCHS - 1) if left_s < 4 else 0
        self.clients.send(self.socket, b"?", self.server, self.epoch + later)
        return 1.0

    def receive(self, now: float) -> None:
        with suppress(BlockingIOError):
            while pod := self.socket.recv(16):
                self.pod = self.pod or pod
                self.end(Outcome.GOES_ON if pod == self.pod else Outcome.RESET, now)


class Clients:
    """The flows of one play."""

    def __init__(self, host, version: int, first_port: int) -> None:
        self.host = host
        self.version = version
        self.epoch = 0
        self.address = packed(address(version, CLIENTS, 2))
        self.flows: dict[int, Flow] = {}
        self._ports = itertools.count(first_port)
        self._has_sent = False
        self.raw = host.socket(version, socket.SOCK_RAW, socket.IPPROTO_TCP)
        self.raw.setblocking(False)
        self.raw.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, 2**22)

    def add(self, kind: type[Flow], name: str, count: int, patience_s: float = PATIENCE_S) -> list[Flow]:
        name = f"{name} {kind.__name__.upper()}"
        added = [kind(self, name, next(self._ports), patience_s) for _ in range(count)]
        self.flows.update((each.port, each) for each in added)
        return added

    def add_control(self, flow: Tcp, entry: Node, pod: Node) -> Tcp:
        """A connection to the NodePort of `entry`. Its traffic class names the Pod."""
        control = Tcp(self, "control", flow.port + CONTROLS, flow.patience_s)
        self.flows[flow.port + CONTROLS] = control
        control.server = (entry.address[self.version], NODE_PORT)
        control.epoch = pod.number
        return control

    def set_epoch(self, epoch: int) -> None:
        """Call it once the flows are open, so that a new choice of kube-proxy differs from the first."""
        for each in (self, *self.flows.values()):
            each.epoch = epoch

    def transmit(self, now: float) -> bool:
        """Send what is due. Returns whether a flow has sent anything since the last call."""
        for flow in self.flows.values():
            if flow.due is not None and flow.due <= now + 1e-6:
                flow.transmit(now + 2e-6)
        has_sent = self._has_sent
        self._has_sent = False
        return has_sent

    def send(self, sender: socket.socket, data: bytes, to: tuple[str, int], epoch: int) -> None:
        option = (
            (socket.IPPROTO_IP, socket.IP_TOS)
            if self.version == 4
            else (socket.IPPROTO_IPV6, socket.IPV6_TCLASS)
        )
        sender.setsockopt(*option, epoch << 2)
        sender.sendto(data, to)
        self._has_sent = True

    def receive(self, now: float) -> None:
        with suppress(BlockingIOError):
            while data := self.raw.recv(128):
                _, port, seq, ack, _, flags, *_ = _SEGMENT.unpack_from(data, 20 * (self.version == 4))
                if isinstance(flow := self.flows.get(port), Tcp):
                    flow.receive(seq, ack, flags, now)
        for flow in self.flows.values():
            if isinstance(flow, Udp):
                flow.receive(now)

    def close(self) -> None:
        self.raw.close()
        for flow in self.flows.values():
            if isinstance(flow, Udp):
                flow.socket.close()
