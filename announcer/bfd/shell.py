"""The BFD process: it runs the sessions of announcer/bfd/table.py with real sockets and the clock.

It has one thread and one poll loop, and imports few modules. It exits when the speaker closes the channel or dies.
"""

import _socket as socket
import errno
import os
import select
import struct
import sys
from collections.abc import Iterable
from contextlib import closing, suppress
from random import SystemRandom
from time import monotonic
from typing import Final

from announcer.bfd import config
from announcer.bfd.config import Key, SessionConfig, port_of
from announcer.bfd.protocol import COMMANDS, REPORTS, Commit, Wanted
from announcer.bfd.table import DIRECT_TTL, Datagram, Ended, SessionReport, Table, Transmit
from announcer.child import start
from announcer.child.channel import Channel, Link
from announcer.child.setup import inherited_link, setup

DIRECT_PORT: Final = config.DIRECT_PORT
MULTIHOP_PORT: Final = config.MULTIHOP_PORT
RESTARTED: Final = start.RESTARTED
LINGER_S: Final = 0.3
"""How long BFD sessions stay up after the speaker was killed, so that routers see the BGP connection end first.

TCP retransmits a lost FIN after 0.2 s.
"""
SOURCE_PORTS: Final = range(49152, 65536)
"""The source ports that BFD control packets must use (RFC 5881 section 4)."""
_PORT_TRIES: Final = 20
_DATAGRAM_BYTES: Final = 256
_DATAGRAMS_PER_ITERATION: Final = 1_000
"""The most datagrams that are read from one socket in one loop iteration.

It exceeds a default socket buffer, so a backlog is read completely, but a flood cannot block sending.
"""
_UNREAD_REPORTS: Final = 1_000
"""The most batches of session reports queued while the speaker does not read. Beyond that the oldest are dropped."""
_NETWORK_CONTROL: Final = 0xC0
"""The traffic class CS6, so that a full link drops other packets first."""
_EXTRA_BYTES: Final = 128
"""The size of the ancillary data buffer of `recvmsg`, for a datagram's TTL and destination address."""


def main() -> None:
    """Run until the channel to the speaker ends."""
    with suppress(OSError):
        os.setpriority(os.PRIO_PROCESS, 0, -20)
    link = inherited_link()
    # Keep NET_RAW, which binding a socket to a VRF needs before Linux 5.7. Pass no `parent`, so that the kernel does
    # not kill this process together with the speaker.
    setup(link, name="vipring-bfd", capabilities={"NET_RAW"})
    _Shell(link).run()


class _Shell:
    def __init__(self, link: Link) -> None:
        self._table = Table(SystemRandom(), restarted=RESTARTED in sys.argv)
        self._channel = Channel(link, REPORTS, COMMANDS, backlog=_UNREAD_REPORTS)
        self._connected = True
        self._poll = select.poll()
        self._poll.register(self._channel, select.POLLIN)
        self._staged: dict[Key, SessionConfig] = {}
        """The desired sessions received from the speaker, which take effect with its next `Commit` message."""
        self._receivers: dict[tuple[int, int, str], socket.socket] = {}
        """The listening sockets, by address family, UDP port and VRF."""
        self._check_receivers = False
        """Whether listening sockets may have to be opened or closed: one failed to open, or a session has changed."""
        self._senders: dict[Key, socket.socket] = {}

    def run(self) -> None:
        """Run until the speaker has closed its end, then send AdminDown to the peers."""
        while self._connected:
            self._run_iteration()
        end = monotonic() + LINGER_S
        while self._table.ports() and monotonic() < end:
            self._run_iteration(until=end)
        self._table.want({}, monotonic())
        self._perform()

    def _run_iteration(self, until: float | None = None) -> None:
        deadline = min((at for at in (self._table.next_deadline(), until) if at is not None), default=None)
        ready = self._poll.poll(None if deadline is None else max(0.0, deadline - monotonic()) * 1000)
        # Read the clock before the sockets, and run the timers with that time. Otherwise a stall of this process could
        # time out a peer whose packets are waiting in a socket.
        now = monotonic()
        for (_, port, vrf), receiver in self._receivers.items():
            for _ in range(_DATAGRAMS_PER_ITERATION):
                datagram = _receive(receiver, vrf, multihop=port == MULTIHOP_PORT)
                if datagram is None:
                    break
                self._table.receive(datagram, now)
        if any(descriptor == self._channel.fileno() for descriptor, _ in ready):
            self._read_commands(now)
        if self._check_receivers:
            self._open_receivers()
        self._table.handle_timer(now)
        self._perform()

    def _read_commands(self, now: float) -> None:
        """Apply the latest complete set of sessions that the speaker has sent."""
        latest = None
        try:
            while commands := self._channel.read():
                for command in commands:
                    match command:
                        case Wanted(key, session):
                            self._staged[key] = session
                        case Commit(count):
                            latest = self._staged
                            self._staged = {}
                            assert len(latest) == count
        except EOFError:
            self._connected = False
            self._poll.unregister(self._channel)
        if latest is not None:
            self._table.want(latest, now)
            self._check_receivers = True

    def _open_receivers(self) -> None:
        """Open the listening sockets that the sessions need, and close the others."""
        self._check_receivers = False
        places = set()
        for key, port, needed in self._table.ports():
            place = _family(key.peer), port, key.vrf
            places.add(place)
            if place not in self._receivers:
                beside = [receiver for other, receiver in self._receivers.items() if other[:2] == place[:2]]
                try:
                    opened = _receiver(*place, beside)
                    self._receivers[place] = opened
                    self._poll.register(opened, select.POLLIN)
                except OSError as error:
                    if needed:
                        self._check_receivers = True
                        self._table.report_failure(key, f"UDP port {port} cannot be opened: {error.strerror}")
        self._close_receivers(self._receivers.keys() - places)

    def _close_receivers(self, places: Iterable[tuple[int, int, str]]) -> None:
        for place in places:
            self._poll.unregister(self._receivers[place])
            self._receivers.pop(place).close()

    def _perform(self) -> None:
        reports = []
        while outputs := self._table.take_outputs():
            for output in outputs:
                match output:
                    case Transmit():
                        self._send(output)
                    case Ended(key):
                        if key in self._senders:
                            self._senders.pop(key).close()
                    case SessionReport():
                        self._check_receivers = True
                        reports.append(output)
        if self._connected and (reports or self._channel.congested):
            self._channel.send(*reports)
            self._poll.modify(
                self._channel, select.POLLIN | (select.POLLOUT if self._channel.congested else 0)
            )

    def _send(self, output: Transmit) -> None:
        key = output.key
        try:
            if key not in self._senders:
                self._senders[key] = _sender(key)
            self._senders[key].sendto(output.data, _endpoint(key.peer, port_of(multihop=output.multihop)))
        except OSError as error:
            self._table.report_failure(key, f"a packet could not be sent: {error.strerror or error}")
            if (key.vrf or "%" in key.peer) and key in self._senders:
                self._reopen(key)

    def _reopen(self, key: Key) -> None:
        """Reopen a session's sockets: they stay bound to the old device when a VRF or link is recreated."""
        self._senders.pop(key).close()
        self._close_receivers([place for place in self._receivers if key.vrf and place[2] == key.vrf])
        self._open_receivers()


def _family(address: str) -> int:
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def _endpoint(address: str, port: int) -> tuple[str, int] | tuple[str, int, int, int]:
    """Build a socket address tuple. The `%interface` of a link-local address becomes a numeric scope ID."""
    host, _, interface = address.partition("%")
    return (host, port, 0, socket.if_nametoindex(interface)) if interface else (host, port)


def _receiver(family: int, port: int, vrf: str, beside: list[socket.socket]) -> socket.socket:
    """Open a UDP socket that listens on `port`, and reports each datagram's destination address and TTL.

    `beside` are this process's sockets on the same port in other VRFs.
    """
    opened = socket.socket(family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    try:
        if family == socket.AF_INET6:
            opened.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
            opened.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVHOPLIMIT, 1)
            opened.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
        else:
            opened.setsockopt(socket.IPPROTO_IP, socket.IP_RECVTTL, 1)
            opened.setsockopt(socket.IPPROTO_IP, socket.IP_PKTINFO, 1)
        _enter(opened, vrf)
        _bind_beside(opened, port, beside)
    except OSError:
        opened.close()
        raise
    return opened


def _enter(opened: socket.socket, vrf: str) -> None:
    if vrf:
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, vrf.encode())


def _bind_beside(opened: socket.socket, port: int, beside: list[socket.socket]) -> None:
    """Bind `opened` to a port that the sockets `beside` already use in other VRFs.

    SO_REUSEADDR is set only during the bind. Otherwise another BFD daemon could bind the port and steal packets
    unnoticed.
    """
    sharing = [opened, *beside] if beside else []
    for receiver in sharing:
        receiver.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        opened.bind(("", port))
    finally:
        for receiver in sharing:
            receiver.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 0)


def _sender(key: Key) -> socket.socket:
    """Open the UDP socket that sends one session's packets, bound to a random source port."""
    family = _family(key.peer)
    opened = socket.socket(family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    try:
        if family == socket.AF_INET6:
            opened.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_UNICAST_HOPS, DIRECT_TTL)
            opened.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_TCLASS, _NETWORK_CONTROL)
        else:
            opened.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, DIRECT_TTL)
            opened.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, _NETWORK_CONTROL)
        _enter(opened, key.vrf)
        _bind_source(opened, key.local)
    except OSError:
        opened.close()
        raise
    return opened


def _bind_source(opened: socket.socket, local: str) -> None:
    ports = SystemRandom().sample(SOURCE_PORTS, _PORT_TRIES)
    for port in ports:
        try:
            opened.bind(_endpoint(local, port))
        except OSError as error:
            if error.errno != errno.EADDRINUSE or port == ports[-1]:
                raise
        else:
            return


def source_towards(peer: str, vrf: str = "") -> str:
    """The source address that the kernel would choose to reach `peer`, or "" without a route.

    It is formatted like `Key.local`. No packet is sent.
    """
    try:
        with closing(socket.socket(_family(peer), socket.SOCK_DGRAM)) as asker:
            _enter(asker, vrf)
            asker.connect(_endpoint(peer, DIRECT_PORT))
            host, *others = asker.getsockname()
            return _with_interface(host, others[-1])
    except OSError:
        return ""


def _receive(receiver: socket.socket, vrf: str, *, multihop: bool) -> Datagram | None:
    """Read one datagram; None where there is none."""
    try:
        data, extras, _, source = receiver.recvmsg(_DATAGRAM_BYTES, _EXTRA_BYTES)
    except OSError:
        return None
    # The ancillary data holds the TTL and the destination address, as the socket's options have requested.
    values = {(level, kind): value for level, kind, value in extras}
    if len(source) == 2:
        (ttl,) = struct.unpack("=i", values[socket.IPPROTO_IP, socket.IP_TTL])
        local = socket.inet_ntop(socket.AF_INET, values[socket.IPPROTO_IP, socket.IP_PKTINFO][8:12])
        return Datagram(data, source[0], local, ttl, multihop, vrf)
    (ttl,) = struct.unpack("=i", values[socket.IPPROTO_IPV6, socket.IPV6_HOPLIMIT])
    address, interface = struct.unpack("=16si", values[socket.IPPROTO_IPV6, socket.IPV6_PKTINFO])
    try:
        local = _with_interface(socket.inet_ntop(socket.AF_INET6, address), interface)
        return Datagram(data, _with_interface(source[0], source[3]), local, ttl, multihop, vrf)
    except OSError:  # The interface is gone.
        return None


def _with_interface(address: str, interface: int) -> str:
    return f"{address}%{socket.if_indextoname(interface)}" if address.startswith("fe80:") else address
