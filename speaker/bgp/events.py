"""Posts Kubernetes Events about BGP sessions that stay down: on the Node, the BGPPeer and the Services. Sans-IO.

A speaker knows only its own sessions, so each Event speaks only of its node.
"""

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple, Protocol

from cluster.address import Address
from cluster.config.model import Peer
from cluster.eventreasons import EventReason, OnNode, OnPeer, OnService
from cluster.remedies.advice import Advice
from cluster.remedies.sessions import Session, session_advice
from speaker.bgp.readiness import OwnSession
from speaker.decide.protocols import BGP
from speaker.decide.readonly import DecisionView
from speaker.events.debounce import AGAIN_S, REPEAT_S, Debouncer

DOWN_S: Final = 30.0
"""How long a BGP session must stay down before an Event is posted. A restarting router is usually back sooner."""
RECOVERED_S: Final = 5.0
"""How long a BGP session must stay up to count as recovered. A flapping session counts as continuously down."""
ADDRESSES_PER_TICK: Final = 20
"""How many addresses one tick examines. Choosing the speaker that posts an Event costs one hash for each node."""


class Recorder(Protocol):
    """Posts Events, given their type, reason and message. Each method returns False if the Event will not be posted."""

    def record(self, service: str, kind: str, reason: EventReason, message: str) -> bool:
        """Post an Event on a Service."""

    def record_on_node(self, kind: str, reason: EventReason, message: str) -> bool:
        """Post an Event on this speaker's Node."""

    def record_on_peer(self, name: str, kind: str, reason: EventReason, message: str) -> bool:
        """Post an Event on a BGPPeer."""


class _Fault(NamedTuple):
    """What tells two failures apart.

    After an edit of the peer, or with another error, the operator needs a new Event.
    """

    peer: str
    config: Peer | None
    code: str


class SessionEvents:
    """Posts Events when a BGP session stays down, and when it recovers.

    A session gets one on its Node and one on its BGPPeer. A Service gets one from a single speaker, and only if that
    speaker has no session left for its address. So the number of Events grows with the sum of sessions and Services.
    """

    def __init__(self, decider: DecisionView, recorder: Recorder) -> None:
        self._decider = decider
        self._recorder = recorder
        self._down_since: dict[tuple[str, Peer | None], float] = {}
        """When each session went down. An edit of its peer starts the time again."""
        self._faults: Debouncer[_Fault] = Debouncer(settled_s=0.0, repeat_s=REPEAT_S)
        self._warned: set[str] = set()
        self._scanned: object = None
        self._to_scan: list[Address] = []
        self._posted: dict[tuple[str, Address, _Fault], float] = {}
        """When each Service's address last got an Event about a fault, within the last REPEAT_S."""

    def tick(self, sessions: Iterable[OwnSession], now: float) -> None:
        """Post the Events that are due. Call it a few times a second with all sessions. `now` is monotonic seconds."""
        every = {each.peer: each for each in sessions}
        down = {peer: each for peer, each in every.items() if each.up_s is None or each.up_s < RECOVERED_S}
        keys = ((peer, each.config) for peer, each in down.items())
        self._down_since = {key: self._down_since.get(key, now) for key in keys}
        lasting = {
            peer: _Fault(peer, config, down[peer].error_code)
            for (peer, config), since in self._down_since.items()
            if now - since >= DOWN_S
        }
        self._faults.tick(dict.fromkeys(lasting.values()), now, lambda fault: self._warn(down[fault.peer]))
        for peer in sorted(self._warned - down.keys()):
            self._warned.remove(peer)
            if peer in every:
                self._note_recovery(every[peer])
        if self._posted or lasting:
            self._scan(every, lasting, now)

    def _stays_down(self, session: OwnSession) -> str:
        config = session.config
        advice = Advice(Session.OTHER)
        if config is not None:
            asns = config.shown_asn, config.peer_asn
            advice = session_advice(session.error_code, config.name, asns, [self._decider.node])
        return advice.after(f"the BGP session with {session.peer} stays down: {session.error or 'no answer'}")

    def _warn(self, session: OwnSession) -> bool:
        """Post a session's two Events, and return whether either is on its way.

        All sessions share the Node's rate limit, so the BGPPeer's Event must not wait for that one.
        """
        message = self._stays_down(session)
        on_node = self._recorder.record_on_node("Warning", OnNode.BGP_SESSION_DOWN, message)
        on_peer = self._post_on_peer(session, "Warning", OnPeer.SESSION_DOWN, message)
        if on_node or on_peer:
            self._warned.add(session.peer)
        return on_node or on_peer

    def _note_recovery(self, session: OwnSession) -> None:
        message = f"the BGP session with {session.peer} is established"
        self._recorder.record_on_node("Normal", OnNode.BGP_SESSION_UP, message)
        self._post_on_peer(session, "Normal", OnPeer.SESSION_UP, message)

    def _post_on_peer(self, session: OwnSession, kind: str, reason: EventReason, message: str) -> bool:
        name = session.config.name if session.config is not None else ""
        return self._recorder.record_on_peer(name, kind, reason, f'on node "{self._decider.node}", {message}')

    def _scan(self, sessions: Mapping[str, OwnSession], lasting: Mapping[str, _Fault], now: float) -> None:
        """Examine the next few addresses. A scan begins after each change, and every AGAIN_S to repeat its Events."""
        state = self._decider.batches if lasting else 0, frozenset(lasting.values()), now // AGAIN_S
        if not self._to_scan and state != self._scanned:
            self._scanned = state
            self._to_scan = list(self._decider.in_use()) if lasting else []
            kept_s = REPEAT_S - AGAIN_S if lasting else AGAIN_S
            self._posted = {key: at for key, at in self._posted.items() if now - at < kept_s}
        for _ in range(min(ADDRESSES_PER_TICK, len(self._to_scan))):
            self._examine(self._to_scan.pop(), sessions, lasting, now)

    def _examine(
        self, address: Address, sessions: Mapping[str, OwnSession], lasting: Mapping[str, _Fault], now: float
    ) -> None:
        decider = self._decider
        offers = [each for each in decider.offers(address) if each.protocol == BGP]
        if not offers or decider.owner(address) is not None:
            return
        needed = [each for each in sessions.values() if each.config and self._gets(each.config, address)]
        if not needed or any(each.peer not in lasting for each in needed):
            return
        for offer in offers:
            key = offer.service, address, lasting[needed[0].peer]
            if key in self._posted:
                continue
            self._posted[key] = now
            if decider.reports_sessions(offer):
                message = (
                    f'node "{decider.node}" has no BGP session for "{address}", and does not know whether other nodes '
                    f"have one: {self._stays_down(needed[0])}"
                )
                self._recorder.record(offer.service, "Warning", OnService.NO_BGP_SESSION, message)

    def _gets(self, peer: Peer, address: Address) -> bool:
        pool = self._decider.advertised(address, self._decider.node)
        advertisements = pool.bgp_advertisements if pool is not None else ()
        return peer.gets(address.version) and any(each.goes_to(peer) for each in advertisements)
