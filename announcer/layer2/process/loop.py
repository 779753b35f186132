"""The responder process: sockets and clock around the core in announcer/layer2/responder.py.

One thread, one poll loop, the standard library only. It exits when the speaker hangs up or dies.
"""

import _socket as socket
import errno
import math
import os
import re
import select
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from time import monotonic

from announcer.child.channel import Channel
from announcer.child.heap import Heap
from announcer.layer2.messages import Exited
from announcer.layer2.process.netlink import RouteSocket
from announcer.layer2.process.pingsockets import PingSockets
from announcer.layer2.process.protocol import COMMANDS, EVENTS, fit
from announcer.layer2.process.routetable import RouteCache, read_assessment
from announcer.layer2.process.sockets import FRAME_BYTES, is_deleted, open_socket
from announcer.layer2.responder import ResponderCore
from announcer.layer2.segment.gateways import read_gateways
from announcer.layer2.segment.interfaces import DEFAULT_EXCLUDE, InterfaceView, compile_exclude, has_ipv6
from announcer.layer2.segment.ports import PortState
from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import Wire
lazy from announcer.layer2.wire import ndp

_MAX_SLEEP_S = 0.11
"""The longest time that the event loop sleeps in `poll`.
It is well below GAP_S, so that sleep is not mistaken for a process stall. It is over a third of the 0.3 s between the
speaker's watchdog renewals, so that an idle loop times out only twice between them.
"""
_RETRY_S = 1.0
"""The delay before a retry, after a socket has failed or the interfaces could not be listed.
A higher value leaves an interface unused for longer.
"""
_ROUTES_S = 5.0
"""The interval between reads of the routing table, while routes affect an interface's usability or subnets.

The routes are polled, because a routing daemon's frequent changes must not wake the responder. A lower value costs CPU
time.
"""
_COMMANDS_A_PASS = 4
"""The most reads of the speaker's commands per loop iteration. With a higher value, requests wait longer."""
_FRAMES_A_PASS = 32
"""The most frames that are read from one interface per loop iteration.
With a higher value, a flood delays the timers and the lease's renewals more.
"""
_FRAMES_A_DRAIN = 4_096
"""The most frames that are discarded per socket after a stall.
If a socket held more, stale requests would be answered.
"""
_NOTHING: frozenset[int] = frozenset()


def run(link: socket.socket, *, exclude: Sequence[str] | None, version: int) -> int:
    """Run the commands that arrive on `link` until it closes. Returns the exit status; failures go to the speaker.

    `version` 4 answers by ARP, 6 by NDP. `exclude` is as for `launch`.
    """
    try:
        loop = _Loop(link, compile_exclude(DEFAULT_EXCLUDE if exclude is None else exclude), version)
        loop.run()
    except Exception as error:  # noqa: BLE001 - the speaker logs it, whatever it is
        # Try to send the error to the speaker. If the socket is full, the speaker sees only the exit status.
        last = Exited(f"the responder process failed: {type(error).__name__}: {error}")
        Channel(link, EVENTS, COMMANDS).send(*fit([last]))
        return 1
    return 0


class _Loop:
    """The responder's event loop, which connects the sockets to the sans-IO core."""

    def __init__(self, link: socket.socket, exclude: re.Pattern[str] | None, version: int = 4) -> None:
        self._channel = Channel(link, EVENTS, COMMANDS)
        self._exclude = exclude
        self._version = version
        self._core = ResponderCore(now=monotonic(), entropy=os.urandom, wire=_wire(version))
        self._poll = select.poll()
        self._poll.register(link, select.POLLIN)
        self._has_command = link.fileno(), select.POLLIN
        self._only_commands = frozenset({link.fileno()})
        self._pings = PingSockets(self._poll, self._core, version)
        self._routes: RouteSocket | None = None
        self._sockets: dict[int, socket.socket] = {}
        self._receivers: dict[int, tuple[int, socket.socket]] = {}
        self._failed: dict[str, str] = {}
        self._had_bursts = False
        self._heap = Heap()
        self._wake_at = monotonic()
        """The latest time for the next loop iteration, so that the core does not take idle time for a stall."""
        self._due_at = self._wake_at
        """When the next timer is due."""
        self._route_cache = RouteCache()
        self._retry_at: float | None = self._wake_at

    def run(self) -> None:
        """Run until the speaker closes its end."""
        while self._iterate(self._answer()):
            pass

    def _answer(self) -> AbstractSet[int]:
        """Answer ARP, NDP and ping requests until other work is due. Return the descriptors that are ready then.

        This is the hot path. Its code drops out of the CPU caches between requests, so each line adds latency. Pending
        commands and timers take precedence over a request, because they may withdraw the requested address.
        """
        poll = self._poll.poll
        receivers = self._receivers
        core = self._core
        wake_at = self._wake_at
        now = wake_at if core.stalled else monotonic()
        while True:
            ready = poll((wake_at - now) * 1000 if now < wake_at else 0)
            now = monotonic()
            if not ready:
                return _NOTHING
            if len(ready) != 1 or now >= wake_at:
                break
            if ready[0][0] in receivers:
                self._read_frame(*receivers[ready[0][0]])
            elif ready[0] == self._has_command:
                return self._only_commands
            elif not self._pings.read({ready[0][0]}):
                break
            if core.busy or core.stalled:
                break
        return {descriptor for descriptor, _ in ready}

    def _iterate(self, ready: AbstractSet[int]) -> bool:
        """Run one loop iteration: read input, run timers, send output.

        Return False once the speaker has disconnected.
        """
        now = monotonic()
        self._core.observe(now)
        idle = now < self._due_at and not self._core.waits
        done = idle and not ready
        if idle and ready is self._only_commands:
            done = self._read_renewal(now)
        if done:
            self._wake_at = min(self._due_at, now + _MAX_SLEEP_S)
            return True
        # Back pressure: read no commands while the speaker is not reading this process's events. If that lasts, the
        # unread renewals let the watchdog timer expire.
        listen = not self._channel.congested and (self._core.stalled or self._channel.fileno() in ready)
        if listen:
            connected = self._read_commands(now)
            if not connected:
                return False
        if self._routes is not None and self._routes.fileno() in ready:
            self._read_routes(now)
        if self._retry_at is not None and now >= self._retry_at:
            self._retry(now)
        if self._core.stalled:
            for index in list(self._sockets):
                self._read_frames(index, _FRAMES_A_DRAIN)
            self._pings.drop()
            self._core.resume(monotonic())
        else:
            for descriptor in ready & self._receivers.keys():
                self._read_frames(self._receivers[descriptor][0], _FRAMES_A_PASS)
            self._pings.read(ready)
        now = monotonic()
        self._core.handle_timer(now)
        self._send_control_frames()
        self._send_gratuitous(now)
        self._send_events()
        self._pings.follow(self._sockets, now)
        had_bursts = self._had_bursts
        self._had_bursts = self._core.has_bursts()
        if had_bursts and not self._had_bursts:
            self._heap.trim(now)
        deadlines = (self._core.next_deadline(), self._retry_at, self._pings.pause_ends)
        self._due_at = min((deadline for deadline in deadlines if deadline is not None), default=math.inf)
        self._wake_at = min(self._due_at, now + _MAX_SLEEP_S)
        return True

    def _read_renewal(self, now: float) -> bool:
        """Read one message from the speaker, and run its commands.

        Return True if it only renewed the watchdog timer, and the rest of the loop iteration can be skipped.
        """
        try:
            commands = self._channel.read()
        except EOFError:
            return False  # `_read_commands` will get the EOF again, and end the loop.
        if len(commands) == 1:
            renewed = self._core.renew_quietly(commands[0], now)
            if renewed:
                return True
        for command in commands:
            self._core.receive_command(command, now=now)
        return False

    def _read_commands(self, now: float) -> bool:
        """Run a batch of the speaker's commands, or all after a process stall.

        False if the speaker has disconnected.
        """
        remaining = math.inf if self._core.stalled else _COMMANDS_A_PASS
        while remaining > 0:
            try:
                commands = self._channel.read()
            except EOFError:
                return False
            if not commands:
                break
            for command in commands:
                self._core.receive_command(command, now=now)
            remaining -= 1
        return True

    def _send_events(self) -> None:
        # Fetch new events only after all earlier ones were sent to the speaker.
        all_sent = self._channel.flush()
        if all_sent:
            events = self._core.take_outputs()
            if events:
                self._channel.send(*fit(events))
        self._poll.modify(self._channel, select.POLLOUT if self._channel.congested else select.POLLIN)

    def _read_routes(self, now: float) -> None:
        assert self._routes is not None
        try:
            self._routes.read()
        except OSError as error:
            self._close_routes()
            if error.errno == errno.ENOBUFS:
                # The netlink socket has overflowed. Open a new one at once, because the old one would drop
                # notifications until its backlog is read.
                self._retry(now)
                return
            self._report_failure("*", f"the list of interfaces cannot be read: {error}")
            self._retry_at = now + _RETRY_S
            return
        self._apply_interfaces(now)

    def _retry(self, now: float) -> None:
        self._retry_at = None
        self._route_cache.clear()
        if self._routes is None:
            try:
                self._routes = RouteSocket(self._exclude)
            except OSError as error:
                self._report_failure("*", f"the list of interfaces cannot be read: {error}")
                self._retry_at = now + _RETRY_S
                return
            self._poll.register(self._routes, select.POLLIN)
            self._failed.pop("*", None)
        self._apply_interfaces(now)

    def _close_routes(self) -> None:
        if self._routes is not None:
            self._poll.unregister(self._routes)
            self._routes.close()
            self._routes = None

    def _apply_interfaces(self, now: float) -> None:
        """Open and close sockets to match the kernel's interfaces, and pass the usable ones to the core."""
        if self._routes is None or not self._routes.monitor.settled:
            return
        table = self._routes.monitor.table
        found = read_assessment(table, self._version, self._route_cache)
        if found.by_routes and self._retry_at is None:
            self._retry_at = now + _ROUTES_S
        # If no interface is usable, fall back to those that rp_filter blocks. On an IPv6-only node, rp_filter blocks
        # IPv4 on every interface, and a node left without interfaces could own no address.
        views = found.usable or [
            view for view in table.views() if found.unusable[view.name] is PortState.FILTERED
        ]
        wanted = {view.index: view for view in views if self._version == 4 or has_ipv6(view)}
        for index, opened in list(self._sockets.items()):
            # Close the socket if its interface is no longer wanted, or was deleted (`getsockname` gives no name). A
            # deleted interface's socket stays unbound, even if a new interface gets the same index.
            if index not in wanted or not opened.getsockname()[0]:
                self._close_socket(index)
        for index, view in wanted.items():
            if index in self._sockets:
                continue
            if not self._open_socket(view):
                self._retry_at = now + _RETRY_S
        self._core.set_gateways(read_gateways(wanted.values(), self._version), now=now)
        used = [view for view in wanted.values() if view.index in self._sockets]
        self._core.set_down(found.down, now=now)
        successors = table.update_successors()
        self._core.set_interfaces(used, now=now, successors=successors)
        names = table.names()
        self._core.set_links(names, now=now, unusable=found.unusable)
        self._failed = {name: detail for name, detail in self._failed.items() if name in names}

    def _open_socket(self, view: InterfaceView) -> bool:
        try:
            opened = open_socket(view, self._version)
        except OSError as error:
            # Report no error if the interface has just been deleted, before netlink could notify this process.
            if not is_deleted(view.index):
                self._report_failure(view.name, f"no packet socket: {error}")
            return False
        self._failed.pop(view.name, None)
        self._sockets[view.index] = opened
        self._receivers[opened.fileno()] = view.index, opened
        self._poll.register(opened, select.POLLIN)
        return True

    def _close_socket(self, index: int) -> None:
        closed = self._sockets.pop(index)
        del self._receivers[closed.fileno()]
        self._poll.unregister(closed)
        closed.close()

    def _report_failure(self, interface: str, detail: str) -> None:
        if self._failed.get(interface) != detail:
            self._failed[interface] = detail
            self._core.interface_failed(interface, detail)

    def _read_frames(self, index: int, limit: int) -> None:
        receiver = self._sockets[index]
        for _ in range(limit):
            if not self._read_frame(index, receiver):
                return

    def _read_frame(self, index: int, receiver: socket.socket) -> bool:
        """Pass one frame to the core, and send its reply. False if no frame was waiting."""
        try:
            frame = receiver.recv(FRAME_BYTES)
        except OSError as error:
            self._reading_failed(index, error)
            return False
        reply = self._core.receive_frame(index, frame, monotonic())
        if reply is not None:
            self._core.reply_sent(index, frame, success=_send(receiver, reply))
        return True

    def _reading_failed(self, index: int, error: OSError) -> None:
        """Close the socket, unless it is only empty or its link is down. Netlink reports a link that is down."""
        if isinstance(error, (BlockingIOError, InterruptedError)) or error.errno == errno.ENETDOWN:
            return
        now = monotonic()
        self._core.read_failed(now)
        self._close_socket(index)
        self._retry_at = now + _RETRY_S
        self._due_at = min(self._due_at, self._retry_at)

    def _send_control_frames(self) -> None:
        for index, frame in self._core.take_control_frames():
            sender = self._sockets.get(index)
            if sender is not None:
                _send(sender, frame)

    def _send_gratuitous(self, now: float) -> None:
        for due, frame in self._core.take_frames(now):
            now = monotonic()
            if self._core.observe(now):
                return
            sender = self._sockets.get(due.interface)
            success = False
            if sender is not None:
                success = _send(sender, frame)
            self._core.frame_sent(due, success=success, now=now)


def _wire(version: int) -> Wire:
    """Return the module for ARP or NDP. NDP is imported lazily, to keep the ARP responder small."""
    if version == 4:
        return arp
    return ndp


def _send(sender: socket.socket, frame: bytes) -> bool:
    try:
        sender.send(frame)
    except OSError:
        return False
    return True
