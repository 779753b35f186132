"""Sends gratuitous ARP and unsolicited neighbour advertisements on each interface, and reports them. Sans-IO."""

from collections.abc import Callable, Iterable, Mapping
from collections.abc import Set as AbstractSet

from announcer.layer2.gratuitous import Due, GratuitousSchedule
from announcer.layer2.messages import Announced
from announcer.layer2.priority import ELSEWHERE, Priorities
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.segment.requesters import Requester, Requesters
from announcer.layer2.wire.frame import Said, directed, gratuitous, unpacked
from announcer.layer2.wire.signed import FLAG_PERIODIC, Kind


class Announcements:
    """Schedules and encodes gratuitous frames, and tracks on which interfaces each address has been announced.

    On an address's own segment, unicast frames also update the neighbour caches of the gateway and of `requesters`,
    the hosts that have sent ARP or NDP requests for it. The callback `flush_requests` adds the latest such hosts to
    `requesters`. Times are monotonic seconds, addresses are packed, and interfaces are indexes.
    """

    def __init__(
        self,
        schedule: GratuitousSchedule,
        *,
        neighbours: Neighbours,
        requesters: Requesters,
        flush_requests: Callable[[float], None],
        priorities: Priorities,
    ) -> None:
        self._schedule = schedule
        self._neighbours = neighbours
        self._requesters = requesters
        self._flush_requests = flush_requests
        self._priorities = priorities
        self._interfaces: Mapping[int, InterfaceView] = {}
        self._unannounced: dict[int, set[bytes]] = {}

    def set_interfaces(
        self, interfaces: Mapping[int, InterfaceView], table: AbstractSet[bytes], now: float
    ) -> list[Announced]:
        """Announce all addresses of `table` on each interface that came up or changed its MAC.

        For a renamed interface, return events that report its announced addresses under the new name.
        """
        before = self._interfaces
        self._interfaces = interfaces
        for index, view in before.items():
            if index not in interfaces or interfaces[index].mac != view.mac:
                self._schedule.stop_interface(index)
                self._unannounced.pop(index, None)
        told = []
        for index, view in interfaces.items():
            if index not in before or before[index].mac != view.mac:
                self._unannounced[index] = set(table)
                for address in table:
                    self._start_burst(address, index, now)
            elif before[index].name != view.name:
                known = table - self._unannounced.get(index, set())
                told += [
                    Announced(unpacked(address), view.name, now)
                    for address in sorted(known - self._neighbours.selection.confined.keys())
                ]
                for address in sorted(table & self._neighbours.selection.confined.keys()):
                    self.restart_bursts(address, now)
        return told

    def add(self, address: bytes, now: float) -> None:
        """Start a burst of gratuitous frames for the address on every allowed interface."""
        for index in self._interfaces:
            self._unannounced.setdefault(index, set()).add(address)
            self._start_burst(address, index, now)

    def restart_bursts(self, address: bytes, now: float) -> None:
        """Cancel the address's bursts and start new ones, because its allowed interfaces have changed."""
        self.remove(address)
        self.add(address, now)

    def repeat(self, address: bytes, now: float) -> None:
        """Announce the address again on every allowed interface."""
        for index in self._interfaces:
            if self._neighbours.selection.allows(index, address):
                self._schedule.repeat(
                    address, index, now=now, directed=self._refresh_unicast_targets(address, index, now)
                )

    def tell_members(self, address: bytes, now: float) -> None:
        """Send extra gratuitous frames for a newly announced address, to reach members whose link is briefly down."""
        for index in self._neighbours.selection.home(address):
            self._schedule.tell_members(address, index, now=now)

    def handle_answer(self, interface: int, heard: Said) -> None:
        """Stop repeating the unicast frame that updates a host's ARP or NDP cache, because the host has replied."""
        self._schedule.record_answer(heard.target_ip, interface, heard.sender_ip)

    def remove(self, address: bytes) -> None:
        """Cancel all scheduled announcements of the address."""
        self._schedule.stop_address(address)
        for unannounced in self._unannounced.values():
            unannounced.discard(address)

    def clear(self) -> None:
        """Cancel all scheduled announcements."""
        self._schedule.clear()
        self._unannounced.clear()

    def resume(self, now: float) -> None:
        """After a stall of this process, reschedule the addresses whose first gratuitous frame is still unsent.

        The frames that became overdue during the stall were discarded.
        """
        for index, addresses in self._unannounced.items():
            for address in addresses:
                self._start_burst(address, index, now)

    def take(self, now: float) -> list[tuple[Due, bytes]]:
        """Return the frames to send now, as many as the rate limit allows."""
        return self.encode(self._schedule.take(now))

    def encode(self, frames: Iterable[Due]) -> list[tuple[Due, bytes]]:
        """Encode the frames, except those whose interface no longer exists."""
        return [
            (due, frame)
            for due in frames
            if (view := self._interfaces.get(due.interface)) is not None
            for frame in self._frames(due, view)
        ]

    def record_sent(self, due: Due, now: float) -> Announced | None:
        """Record that a broadcast was sent. Return an event if it was the first for its address and interface."""
        unannounced = self._unannounced.get(due.interface, set())
        if due.address not in unannounced:
            return None
        unannounced.discard(due.address)
        if not unannounced:
            del self._unannounced[due.interface]
        return Announced(unpacked(due.address), self._interfaces[due.interface].name, now)

    def _start_burst(self, address: bytes, index: int, now: float) -> None:
        """Schedule broadcasts of the address on the interface, and unicast updates for the hosts that use it."""
        if not self._neighbours.selection.allows(index, address):
            return
        at_home = index in self._neighbours.selection.home(address)
        priority = self._priorities.of(address) if at_home else ELSEWHERE
        self._schedule.start(
            address,
            index,
            now=now,
            priority=priority,
            directed=self._refresh_unicast_targets(address, index, now),
        )

    def _refresh_unicast_targets(self, address: bytes, index: int, now: float) -> list[Requester]:
        """Return the gateway and the hosts that requested the address, if the interface is on its segment.

        The queued requests are recorded first, so that their senders are included.
        """
        if index not in self._neighbours.selection.home(address):
            return []
        self._flush_requests(now)
        hosts = self._requesters.of(index, address, now)
        gateway = self._neighbours.link_probes.gateway_at(index)
        if gateway is not None and all(host.address != gateway[1] for host in hosts):
            hosts.append(Requester(*gateway))
        return hosts

    def _frames(self, due: Due, view: InterfaceView) -> list[bytes]:
        """Encode a scheduled announcement, usually as one frame.

        If it is meant for other speakers (`due.for_members`), return a copy for each signing key in use. With
        --arp-limit, only one copy is returned, to save frames.
        """
        wire = self._neighbours.sender.wire
        if due.to is not None:
            host, address = due.to
            told = directed(
                wire.unicast_operation, mac=view.mac, address=due.address, to_mac=host, to_address=address
            )
            return [wire.encode(told)]
        frame = gratuitous(due.operation, mac=view.mac, address=due.address)
        signer = self._neighbours.sender.signer
        if signer is None:
            return [wire.encode(frame)]
        listeners = self._neighbours.hellos.listeners
        if due.for_members and not self._neighbours.sender.limit.frames_per_s:
            return signer.sign_for_all(frame, Kind.ANNOUNCEMENT, to=listeners)
        flags = FLAG_PERIODIC if due.periodic else 0
        # While the ring's secret is rotated, successive frames are signed with alternating keys. A member that has only
        # one of the two keys can thus verify every second frame.
        return [signer.sign_rotating(frame, Kind.ANNOUNCEMENT, due.step, to=listeners, flags=flags)]
