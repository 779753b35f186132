"""The sockets on which the speaker sends probes and receives their answers. Needs NET_RAW only."""

import contextlib
import errno
import os
import select
import socket
import struct
from typing import Final

from announcer.echo import echo_filter
from announcer.layer2.process.filters import attach_filter
from announcer.relay import probes
from announcer.relay.probes import EndpointAddress, Kind, Probe
from announcer.relay.probettl import PROBE_TTL, TTL_OPTIONS

_READS_A_CALL: Final = 256
_RECEIVE_BYTES: Final = 128
_MAX_SOURCES: Final = 1_024
"""The most neighbours whose source address is remembered. The one that was probed longest ago is forgotten first."""
MAX_OPEN_SYNS: Final = 128
"""The most SYN probes in flight. Beyond it, the oldest is abandoned.

Each holds a file descriptor. With a lower value, a slow Pod's reply is missed sooner.
"""
_SYN_TIMEOUT_MS: Final = 900
"""The TCP_USER_TIMEOUT of a SYN probe. It is below 1 s, so that the kernel never retransmits the SYN."""


class ProbeSocket:
    """Sends ICMP and TCP SYN probes for one IP version without blocking. Raises OSError if it cannot be opened.

    With `refusals`, a SYN that gets a reset counts as answered.
    """

    def __init__(self, version: int, *, refusals: bool = True) -> None:
        self._version = version
        self._answers = {0, errno.ECONNREFUSED} if refusals else {0}
        self._family = socket.AF_INET if version == 4 else socket.AF_INET6
        self._identifier = int.from_bytes(os.urandom(2))
        self._token = os.urandom(8)
        protocol = socket.IPPROTO_ICMP if version == 4 else socket.IPPROTO_ICMPV6
        self._socket = socket.socket(self._family, socket.SOCK_RAW | socket.SOCK_NONBLOCK, protocol)
        attach_filter(self._socket, echo_filter(version, self._identifier))
        self._packets = socket.socket(
            self._family, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_RAW
        )
        self._syns: dict[int, tuple[socket.socket, Probe]] = {}
        self._sources: dict[tuple[str, int], bytes] = {}
        self._poll = select.epoll()
        self._poll.register(self._socket, select.EPOLLIN)

    def fileno(self) -> int:
        """The descriptor that is readable while answers wait."""
        return self._poll.fileno()

    def send(self, probe: Probe) -> None:
        """Send a probe. Never raises: one that cannot be sent stays unanswered."""
        if probe.endpoint is not None:
            with contextlib.suppress(OSError):
                self._send_syn(probe, probe.endpoint)
            return
        target = socket.inet_ntop(self._family, probe.address), 0
        if probe.kind is Kind.PATH:
            with contextlib.suppress(OSError):
                source = self._look_up_source(target)
                packet = probes.path_probe(probe, source, self._identifier, self._token)
                self._packets.sendto(packet, target)
            return
        sends = [(self._socket, request) for request in probes.requests(probe, self._identifier, self._token)]
        if probe.kind is Kind.PROOF:
            _, request = sends.pop()
            with contextlib.suppress(OSError):
                source = self._look_up_source(target)
                sends.append((self._packets, probes.relay_probe(probe, source, request)))
            sends.insert(0, (self._packets, probes.firewall_test(probe.service or probe.address)))
        for sender, data in sends:
            # Ignore send errors. EPERM is normal here, when the relay's nftables rules drop or replace the packet.
            with contextlib.suppress(OSError):
                sender.sendto(data, target)

    def receive(self) -> list[Probe]:
        """The probes that were answered since the last call. Never raises."""
        answered = []
        for descriptor, _ in self._poll.poll(0):
            if descriptor in self._syns:
                connection, sent = self._syns.pop(descriptor)
                with connection:
                    if (error := connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)) in self._answers:
                        answered.append(sent._replace(refused=bool(error)))
        with contextlib.suppress(OSError):
            for _ in range(_READS_A_CALL):
                data = self._socket.recv(_RECEIVE_BYTES)
                message = data[(data[0] & 0xF) * 4 :] if self._version == 4 else data
                if probe := probes.decode(message, self._version, self._token):
                    answered.append(probe)
        return answered

    def close(self) -> None:
        """Close the sockets."""
        for connection, _ in self._syns.values():
            connection.close()
        self._poll.close()
        self._packets.close()
        self._socket.close()

    def _look_up_source(self, target: tuple[str, int]) -> bytes:
        """Return and remember the source address that the kernel chooses. Connecting a UDP socket sends nothing.

        Without a free file descriptor, it is the kernel's last choice. An unsent relay probe would end the relaying to
        a working neighbour.
        """
        try:
            unused = socket.socket(self._family, socket.SOCK_DGRAM)
        except OSError:
            if target not in self._sources:
                raise
            return self._sources[target]
        with unused:
            unused.connect(target)
            source = socket.inet_pton(self._family, unused.getsockname()[0])
        self._sources.pop(target, None)
        self._sources[target] = source
        if len(self._sources) > _MAX_SOURCES:
            del self._sources[next(iter(self._sources))]
        return source

    def _send_syn(self, probe: Probe, endpoint: EndpointAddress) -> None:
        if len(self._syns) >= MAX_OPEN_SYNS:
            self._syns.pop(next(iter(self._syns)))[0].close()
        family = socket.AF_INET if probes.version_of(endpoint.address) == 4 else socket.AF_INET6
        with contextlib.ExitStack() as stack:
            connection = stack.enter_context(socket.socket(family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK))
            # Hide the probe from the Pod's application by not completing the handshake: TCP_DEFER_ACCEPT delays the
            # last ACK, and a zero SO_LINGER makes closing send a reset.
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, 1)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, _SYN_TIMEOUT_MS)
            connection.setsockopt(*TTL_OPTIONS[family], PROBE_TTL)
            target = socket.inet_ntop(family, endpoint.address), endpoint.port
            if connection.connect_ex(target) == errno.EINPROGRESS:
                self._poll.register(connection, select.EPOLLOUT)
                self._syns[connection.fileno()] = connection, probe
                stack.pop_all()
