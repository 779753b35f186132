"""Pings dead members. One that answers gets a state exchange at once, which merges the halves of a partitioned ring."""

from collections import OrderedDict
from typing import Final

from gossip.context import Context
from gossip.exchange import Exchanges
from gossip.fastlane.probes import PendingProbes, Way
from gossip.member import Member
from gossip.outputs import StreamPurpose
from gossip.state import Membership
from gossip.timers import TimerKind
from gossip.transmit import Transmitter
from gossip.wire.address import Endpoint
from gossip.wire.messages import Ping, encode

_OFTEN_S: Final = 0.25
_OFTEN_FOR_S: Final = 600.0
"""For this long after its death, a member is pinged every _OFTEN_S instead of every _SELDOM_S.

The value is a generous margin, and need not be exact.
"""
_SELDOM_S: Final = 2.0
_SELDOM_FOR_S: Final = 86_400.0
"""How long a dead member keeps being pinged to notice its return. If it returns later, it must rejoin by itself."""

_MAX: Final = 256
"""The most dead members that are pinged. The oldest are dropped first."""

_SYNC_PAUSE_S: Final = 1.0
"""The minimum time between two state exchanges with one returning member. A safety margin."""


class _Dead:
    """One member that died."""

    __slots__ = ("at", "due", "endpoint", "meta", "synced_at")

    def __init__(self, endpoint: Endpoint, meta: bytes, now: float) -> None:
        self.endpoint = endpoint
        self.meta = meta
        self.at = now
        self.due = now + _OFTEN_S
        self.synced_at = now - _SYNC_PAUSE_S


class Healing:
    """Pings members that died, but not those that left, until they return or are given up."""

    def __init__(
        self,
        context: Context,
        transmitter: Transmitter,
        membership: Membership,
        exchanges: Exchanges,
        probes: PendingProbes,
    ) -> None:
        self._context = context
        self._transmitter = transmitter
        self._membership = membership
        self._exchanges = exchanges
        self._probes = probes
        self._dead: OrderedDict[str, _Dead] = OrderedDict()

    def __contains__(self, name: object) -> bool:
        return name in self._dead

    def __len__(self) -> int:
        return len(self._dead)

    def add(self, member: Member, now: float) -> None:
        """Begin to ping a member that has just died."""
        self._dead[member.name] = _Dead(member.endpoint, member.meta, now)
        self._dead.move_to_end(member.name)
        if len(self._dead) > _MAX:
            self._dead.popitem(last=False)
        self.begin(now)

    def begin(self, now: float) -> None:
        """Set the deadline of the next ping, if any member is dead."""
        if self._dead:
            soonest = min(dead.due for dead in self._dead.values())
            self._context.timers.set((TimerKind.HEAL, 0), max(now, soonest))

    def remove(self, name: str) -> tuple[float, bytes] | None:
        """Stop pinging a dead member.

        Return its time of death and last metadata, or None if it was not being pinged.
        """
        dead = self._dead.pop(name, None)
        return None if dead is None else (dead.at, dead.meta)

    def release_endpoint(self, endpoint: Endpoint, by: str) -> None:
        """Stop pinging other dead members at `endpoint`, because the live member `by` now uses it."""
        for name in [name for name, dead in self._dead.items() if dead.endpoint == endpoint and name != by]:
            del self._dead[name]

    def send_due(self, now: float) -> None:
        """Send the pings that are due."""
        for name in [name for name, dead in self._dead.items() if now - dead.at > _SELDOM_FOR_S]:
            del self._dead[name]
        me = self._membership.me
        for name, dead in self._dead.items():
            if dead.due > now:
                continue
            dead.due = now + (_OFTEN_S if now - dead.at < _OFTEN_FOR_S else _SELDOM_S)
            sequence = self._probes.ask(name, Way.HEAL, now)
            ping = Ping(sequence, name, me.addr, me.port, me.name)
            self._transmitter.send_alone(dead.endpoint, encode(ping))
        self.begin(now)

    def handle_ack(self, name: str, now: float) -> None:
        """Exchange state with a member that was considered dead, but has answered a ping.

        Each of the two nodes thereby learns whether the other considers it dead, and can refute that.
        """
        dead = self._dead.get(name)
        if dead is None or now - dead.synced_at < _SYNC_PAUSE_S:
            return
        dead.synced_at = now
        timeout_s = self._context.config.tcp_timeout_s
        self._exchanges.open(StreamPurpose.SYNC, dead.endpoint, now, timeout_s=timeout_s)
