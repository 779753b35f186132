"""One BGP session (RFC 4271 section 8), always as the calling side. Sans-IO: a shell connects, sends and reads for it.

After every call the shell performs `take_outputs` in order, and calls `handle_timer` at `next_deadline`. What has arrived
goes in before a timer that is due, or a late shell takes a living peer for a silent one.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from ipaddress import IPv4Address
from random import Random
from typing import Final, TypeAlias

from announcer.bgp.outgoing import Outgoing, Terms
from announcer.bgp.ownaddresses import Missing
from announcer.bgp.wire.framing import KEEPALIVE, Framer, Kind, encode_notification, kind_of
from announcer.bgp.wire.notification import Cease, Code, Notification, PeerError, cease
from announcer.bgp.wire.opening import GracefulRestart, Open, decode_open
from announcer.bgp.wire.prefixes import Address, Family, Prefix, named
from announcer.bgp.wire.received import read_update

CONNECT_WAIT_S: Final = 10.0
"""A connection that is not there by then is given up."""
OPEN_WAIT_S: Final = 30.0
"""For the peer's OPEN. The RFC suggests four minutes; a router that is as slow as that is better asked again."""
RETRY_S: Final = (0.5, 0.5, 1.0, 1.0, 2.0, 2.0, 2.0, 4.0, 8.0, 15.0)
"""Pauses before one attempt after the other, `longest_pause_s` from then on. A router that restarts is back within ten seconds."""
STEADY_S: Final = 10.0
"""A session that stood for so long begins again with the shortest pause."""
BUSY_ATTEMPTS: Final = 6
"""So often a peer may turn this node away without a reason before that is an error: GoBGP does so for 5 s after each session."""
GATHER_S: Final = 0.01
"""Changes of the routes within this time go together."""
ADDRESS_GRACE_S: Final = 2.0
"""A session outlives its source address or router ID by this long: network managers remove an address and add it again."""

_UNSUPPORTED_CAPABILITY: Final = (Code.OPEN, 7)


class State(StrEnum):
    """The states of the RFC. IDLE also waits before the next attempt after an error, ACTIVE after a connection that failed."""

    IDLE = "idle"
    CONNECT = "connect"
    ACTIVE = "active"
    OPEN_SENT = "openSent"
    OPEN_CONFIRM = "openConfirm"
    ESTABLISHED = "established"


_CONNECTED: Final = frozenset({State.OPEN_SENT, State.OPEN_CONFIRM, State.ESTABLISHED})


@dataclass(frozen=True, slots=True)
class Connect:
    """Open a connection to the peer, then call `connected` or `refused`."""


@dataclass(frozen=True, slots=True)
class Send:
    """Write this to the connection."""

    data: bytes


@dataclass(frozen=True, slots=True)
class Close:
    """Close the connection, or give up opening it. Nothing of it is to be passed on any more."""


class Ending(StrEnum):
    """The kind of a reason for which a session or an attempt ended."""

    BFD_DOWN = "bfdDown"
    """BFD went down, on either side."""
    REFUSED = "refused"
    """The peer sent another Cease, or closed the connection before its OPEN."""
    OTHER = "other"


@dataclass(frozen=True, slots=True)
class Changed:
    """The session is in another state. `reason` says in words why it ended or failed, empty for progress."""

    state: State
    previous: State
    reason: str = ""
    ending: Ending = field(default=Ending.OTHER, compare=False)
    """The kind of `reason`."""


@dataclass(frozen=True, slots=True)
class Oddity:
    """The peer sent something that is broken, and the session goes on."""

    problem: str


@dataclass(frozen=True, slots=True)
class Told:
    """The peer has been told these prefixes, which it did not have, or (False) their withdrawal."""

    prefixes: Mapping[Prefix, bool]


Output: TypeAlias = Connect | Send | Close | Changed | Oddity | Told


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerConfig:
    """How to speak with one peer.

    `keepalive_s` None is a third of the hold time. `restart_s`: the peer is asked to keep the routes for so long while this
    side restarts (RFC 4724), None for not at all. `signed`: the connection has a password.
    `peer_as` None is any AS but `my_as`. `longest_pause_s`: the pauses between attempts grow up to this. `families` are those
    of its routes. All families are offered first: a peer that refuses them is offered one of these.
    """

    my_as: int
    peer_as: int | None
    hold_time_s: int = 90
    keepalive_s: float | None = None
    restart_s: int | None = None
    signed: bool = False
    longest_pause_s: float = RETRY_S[-1]
    families: frozenset[Family] = frozenset(Family)

    @property
    def internal(self) -> bool:
        """Whether both sides are of one AS."""
        return self.my_as == self.peer_as


class Session:
    """Speaks with one peer, and begins again after every failure until `stop`."""

    def __init__(
        self, config: PeerConfig, outgoing: Outgoing, *, rng: Random, restarted: bool = False
    ) -> None:
        self.config = config
        self.outgoing: Final = outgoing
        self.state = State.IDLE
        self.peer: Open | None = None
        """What the peer offered in this session."""
        self.last_error = ""
        """Why the last session or attempt ended."""
        self._verdict = ""
        """Why one side ended the last session by a NOTIFICATION: routers often close the next connections without one."""
        self._rng = rng
        self._restarted = restarted
        self.sent: Final[Counter[Kind]] = Counter()
        self.received: Final[Counter[Kind]] = Counter()
        """Messages since this session was made, by kind."""
        self._verdict_ending = Ending.OTHER
        self._framer = Framer()
        self._outputs: list[Output] = []
        self._own: Mapping[Family, Address] = {}
        self._router_id = IPv4Address(0)
        self._offers = _offers(config.families)
        self._refusals = 0
        """OPENs refused for their capabilities since the last session. Each moves the next of `_offers` to the front."""
        self._offered_again = False
        """Since the last session, the peer's OPEN named a wanted family that was left out, and the next attempt offered it."""
        self._missing: Missing | None = None
        self._failures = 0
        self._established_at = 0.0
        self._hold_s = 0.0
        self._attempt_at: float | None = None
        self._expires_at: float | None = None
        self._keepalive_at: float | None = None
        self._update_at: float | None = None
        self._missing_at: float | None = None

    # What the application wants

    def start(self, now: float) -> None:
        """Begin, unless it has begun."""
        if self.state is State.IDLE and self._attempt_at is None:
            self._connect(now)

    def stop(self, why: Notification | None, now: float) -> None:
        """End, and do not begin again. Without a notification the peer keeps the routes, where it agreed to."""
        self._end("", now, tell=why)
        self._attempt_at = None

    def set_timers(self, *, keepalive_s: float | None, longest_pause_s: float) -> None:
        """Change the timers that are not negotiated. Each applies from the next time that it is started."""
        self.config = replace(self.config, keepalive_s=keepalive_s, longest_pause_s=longest_pause_s)

    def routes_changed(self, now: float) -> None:
        """`outgoing` wants other routes."""
        if self.state is State.ESTABLISHED and self._update_at is None:
            self._update_at = now + GATHER_S

    def path_down(self, now: float) -> None:
        """BFD says that the peer cannot be reached."""
        if self.state in _CONNECTED:
            self._end("BFD session down", now, tell=cease(Cease.BFD_DOWN), ending=Ending.BFD_DOWN)

    # What the node's interfaces say

    def addresses_changed(self, own: Mapping[Family, Address], missing: Missing | None, now: float) -> None:
        """`own` has this node's present addresses in the peer's network. `missing` is one that the session uses, and has left."""
        if self.state not in _CONNECTED:
            return
        self._missing = missing
        if missing is None:
            self._missing_at = None
        elif self._missing_at is None:
            self._missing_at = now + ADDRESS_GRACE_S
        self._own = own
        self.outgoing.set_own(own)
        self.routes_changed(now)

    def source_changed(self, now: float) -> None:
        """A new connection would come from another address than the last attempt: try it without waiting."""
        if self.state is State.CONNECT:
            self._outputs.append(Close())
        elif self._attempt_at is None:
            return
        self._failures = 0
        self._connect(now)

    # What the connection says

    def connected(self, own: Mapping[Family, Address], router_id: IPv4Address, now: float) -> None:
        """The connection is there; `own` has this node's addresses in the peer's network."""
        if self.state is not State.CONNECT:
            return
        self._own, self._router_id = own, router_id
        self._framer = Framer()
        families = self._offers[0]
        restart = None
        if self.config.restart_s is not None:
            # The kernel of this node forwards whether or not a speaker runs.
            restart = GracefulRestart(restarting=self._restarted, time_s=self.config.restart_s, kept=families)
        ours = Open(
            asn=self.config.my_as,
            hold_time_s=self.config.hold_time_s,
            router_id=router_id,
            families=families,
            next_hops_v6=Family.IPV4 in families,
            graceful_restart=restart,
        )
        self._send([ours.encode()])
        self._expires_at = now + OPEN_WAIT_S
        self._enter(State.OPEN_SENT)

    def refused(self, reason: str, now: float) -> None:
        """There is no connection: `reason` in words."""
        if self.state is State.CONNECT:
            self._verdict = ""
            self._fail(reason, now, State.ACTIVE)

    def closed(self, reason: str, now: float) -> None:
        """The connection is gone, by the peer or the network."""
        ending = Ending.OTHER
        if self.state is State.OPEN_SENT:
            ending = self._verdict_ending if self._verdict else Ending.REFUSED
            stranger = "the peer closed the connection at once: it may not expect this node"
            reason = self._verdict or self._lasting(stranger)
        if self.state in _CONNECTED:
            self._end(reason, now, tell=None, ending=ending)

    def receive(self, data: bytes, now: float) -> None:
        """Bytes have come. Never raises for them."""
        if self.state not in _CONNECTED:
            return
        try:
            for kind, body in self._framer.feed(data):
                self.received[kind] += 1
                if self._take(kind, body, now):
                    return
        except PeerError as error:
            self._end(f"the peer sent {error}", now, tell=error.notification)

    # Time

    def next_deadline(self) -> float | None:
        """When `handle_timer` has to be called."""
        times = (self._attempt_at, self._expires_at, self._keepalive_at, self._update_at, self._missing_at)
        return min((time for time in times if time is not None), default=None)

    def handle_timer(self, now: float) -> None:
        """Do what is due."""
        if _due(self._attempt_at, now):
            self._connect(now)
        if _due(self._expires_at, now):
            self._expired(now)
        if _due(self._missing_at, now):
            self._renumber(now)
        if _due(self._update_at, now):
            self._update_at = None
            self._tell_routes(now)
        if _due(self._keepalive_at, now):
            self._tell([KEEPALIVE], now)

    def take_outputs(self) -> list[Output]:
        """What the shell has to do now, in this order."""
        outputs, self._outputs = self._outputs, []
        return outputs

    # Inside

    def _connect(self, now: float) -> None:
        self._attempt_at = None
        self._expires_at = now + CONNECT_WAIT_S
        self._outputs.append(Connect())
        self._enter(State.CONNECT)

    def _expired(self, now: float) -> None:
        self._expires_at = None
        if self.state is State.CONNECT:
            self._outputs.append(Close())
            # The kernel drops what has another signature than it expects, so that neither side hears of it.
            wants = "has another password or none" if self.config.signed else "wants a password"
            waited = f"no connection within {CONNECT_WAIT_S:.0f} s"
            self.refused(f"{waited}: packets are lost, or the peer {wants}", now)
            return
        waited = "OPEN" if self.state is State.OPEN_SENT else "message"
        seconds = OPEN_WAIT_S if self.state is State.OPEN_SENT else self._hold_s
        self._end(f"no {waited} from the peer for {seconds:.0f} s", now, tell=Notification(Code.HOLD_TIMER))

    def _renumber(self, now: float) -> None:
        """End a session whose source address or router ID has left the node; the next one has the present ones."""
        missing = self._missing
        assert missing is not None
        # A peer would keep the routes of another source address beside the new ones, with a dead next hop.
        keeps = self.config.restart_s is not None and not missing.source
        use = "source address" if missing.source else "router ID"
        self._failures = 0
        self._end(
            f"this node no longer has the address {missing.address}, the session's {use}",
            now,
            tell=None if keeps else cease(Cease.CONFIGURATION_CHANGED),
        )
        self._verdict = ""

    def _take(self, kind: Kind, body: bytes, now: float) -> bool:
        """Act on one message. True where it has ended the session, and what came with it counts no more."""
        if kind is Kind.NOTIFICATION:
            said = Notification(body[0], body[1], body[2:])
            reason, ending = f"the peer said: {said}", _ending_of(said)
            if (said.code, said.subcode) == (Code.CEASE, Cease.COLLISION):
                reason = self._lasting(reason)
            elif (said.code, said.subcode) == _UNSUPPORTED_CAPABILITY and self._offer_next():
                self._verdict, self._verdict_ending, reason = reason, ending, ""
            else:
                self._verdict, self._verdict_ending = reason, ending
            self._end(reason, now, tell=None, ending=ending)
            return True
        if self.state is State.OPEN_SENT and kind is Kind.OPEN:
            self._opened(decode_open(body), now)
            return self.peer is None
        if self.state is State.OPEN_CONFIRM and kind is Kind.KEEPALIVE:
            self._established(now)
        elif self.state is State.ESTABLISHED and kind is not Kind.OPEN:
            self._heard(kind, body, now)
        else:
            subcode = {State.OPEN_SENT: 1, State.OPEN_CONFIRM: 2, State.ESTABLISHED: 3}[self.state]
            raise PeerError(Code.STATE, subcode, f"{kind.name} in state {self.state}")
        return False

    def _offer_next(self) -> bool:
        """Offer other address families next time. False once the peer has refused them all.

        FRR's `strict-capability-match` wants exactly its own, and may refuse before it has named them.
        """
        self._offers.append(self._offers.pop(0))
        self._refusals += 1
        return self._refusals < len(self._offers)

    def _opened(self, peer: Open, now: float) -> None:
        config = self.config
        if config.peer_as is None:
            if peer.asn in (0, config.my_as):
                raise PeerError(Code.OPEN, 2, f"AS number {peer.asn}, and an external one is configured")
        elif peer.asn != config.peer_as:
            raise PeerError(Code.OPEN, 2, f"AS number {peer.asn}, and {config.peer_as} is configured")
        if config.internal and peer.router_id == self._router_id:
            raise PeerError(Code.OPEN, 3, f"the router ID {peer.router_id}, which is this node's own")
        # Neither NOTIFICATION is "Unsupported Capability": after that, a router may stop offering capabilities (RFC 5492).
        usable, offered = peer.families & config.families, self._offers[0]
        if not usable:
            raise PeerError(Code.OPEN, 0, "none of the address families whose routes it is to get")
        if not usable & offered or (usable - offered and not self._offered_again):
            self._offers.sort(key=lambda each: each != usable)
            self._offered_again = True
            self._end("", now, tell=cease(Cease.CONFIGURATION_CHANGED))
            return
        self.peer = peer
        self._hold_s = min(config.hold_time_s, peer.hold_time_s)
        self._renew(now)
        self._tell([KEEPALIVE], now)
        self._enter(State.OPEN_CONFIRM)

    def _established(self, now: float) -> None:
        peer, config = self.peer, self.config
        assert peer is not None
        self._established_at = now
        self._restarted = False
        self._refusals, self._offered_again = 0, False
        self._verdict = ""
        self._renew(now)
        terms = Terms(
            local_as=None if config.internal else config.my_as,
            four_byte_asn=peer.four_byte_asn,
            families=peer.families & self._offers[0],
            own=self._own,
            next_hops_v6=peer.next_hops_v6,
            my_as=config.my_as,
        )
        self.outgoing.begin(terms)
        self._enter(State.ESTABLISHED)
        self._tell_routes(now)

    def _heard(self, kind: Kind, body: bytes, now: float) -> None:
        self._renew(now)
        if kind is Kind.UPDATE:
            assert self.peer is not None
            update = read_update(body, internal=self.config.internal, four_byte_asn=self.peer.four_byte_asn)
            if update.problem:
                self._outputs.append(Oddity(update.problem))
        elif kind is Kind.ROUTE_REFRESH:
            family = named(int.from_bytes(body[:2]), body[3])
            # Another subtype than 0 only marks where the routes begin and end (RFC 7313).
            if family is not None and body[2] == 0:
                self.outgoing.again(family)
                self.routes_changed(now)

    def _tell_routes(self, now: float) -> None:
        self._tell(self.outgoing.messages(), now)
        if news := self.outgoing.take_news():
            self._outputs.append(Told(news))

    def _renew(self, now: float) -> None:
        self._expires_at = now + self._hold_s if self._hold_s else None

    def _tell(self, messages: Iterable[bytes], now: float) -> None:
        """Send messages; any of them is a sign of life, so the next KEEPALIVE is due a whole interval later."""
        if self._send(messages):
            third = self._hold_s / 3
            interval_s = min(self.config.keepalive_s or third, third)
            self._keepalive_at = now + interval_s * self._rng.uniform(0.75, 1.0) if self._hold_s else None

    def _send(self, messages: Iterable[bytes]) -> bool:
        """Send whole messages; whether there were any."""
        every = list(messages)
        if every:
            self.sent.update(kind_of(message) for message in every)
            self._outputs.append(Send(b"".join(every)))
        return bool(every)

    def _lasting(self, reason: str) -> str:
        """A reason that counts once it has come again and again: a peer may still be busy with the session before."""
        return reason if self._failures >= BUSY_ATTEMPTS or self.state is State.ESTABLISHED else ""

    def _end(
        self, reason: str, now: float, *, tell: Notification | None, ending: Ending = Ending.OTHER
    ) -> None:
        """Close what is there, and begin again after a pause."""
        if tell is not None:
            self._verdict, self._verdict_ending = reason, ending
        if self.state in _CONNECTED and tell is not None:
            self._send([encode_notification(tell)])
        if self.state not in (State.IDLE, State.ACTIVE):
            self._outputs.append(Close())
        if self.state is State.ESTABLISHED:
            self.outgoing.begin(None)
            if now - self._established_at >= STEADY_S:
                self._failures = 0
        self._fail(reason, now, State.IDLE, ending)

    def _fail(self, reason: str, now: float, state: State, ending: Ending = Ending.OTHER) -> None:
        self.peer = None
        self._expires_at = self._keepalive_at = self._update_at = self._missing_at = None
        pause = self.config.longest_pause_s
        if self._failures < len(RETRY_S):
            pause = min(pause, RETRY_S[self._failures])
        self._failures += 1
        self._attempt_at = now + pause * self._rng.uniform(0.75, 1.0)
        if reason:
            self.last_error = reason
        self._enter(state, reason, ending)

    def _enter(self, state: State, reason: str = "", ending: Ending = Ending.OTHER) -> None:
        if state is not self.state or reason:
            self._outputs.append(Changed(state, self.state, reason, ending))
        self.state = state


def _ending_of(said: Notification) -> Ending:
    if said.code != Code.CEASE:
        return Ending.OTHER
    return Ending.BFD_DOWN if said.subcode == Cease.BFD_DOWN else Ending.REFUSED


def _offers(wanted: frozenset[Family]) -> list[frozenset[Family]]:
    """The sets of families that carry some of the wanted routes, all families first."""
    every = (frozenset(Family), *(frozenset({family}) for family in sorted(wanted)))
    return list(dict.fromkeys(every))


def _due(time: float | None, now: float) -> bool:
    return time is not None and time <= now
