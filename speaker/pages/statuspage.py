"""Builds the document of /status from the speaker's state. Pure."""

from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.address import Address, Network, by_number
from cluster.config.reading import MISSING
from gossip.member import MemberState, MemberView
from gossip.meta import Meta
from speaker.announcer import (
    NotReady,
)
from speaker.decide.anycast import Alike
from speaker.decide.diagnosis import is_unserved
from speaker.decide.protocols import ANYCAST
from speaker.decide.spreading import planned_shares
from speaker.pages.statusparts import (
    address_status,
    route_status,
    service_diagnosis,
    vip_status,
    with_neighbours,
)
from speaker.readiness import sentence
from speaker.relaystatus import SpreadStatus, UnprotectedStatus
from speaker.ring.memberfaults import FaultKind, lost_faults
from speaker.ring.secret import SecretKeeper
from speaker.ringstatus import (
    DoubtStatus,
    FailoverStatus,
    MemberStatus,
    OutsiderStatus,
    RingStatus,
    SecretStatus,
)
from speaker.state import SpeakerState
from speaker.status import (
    BRIEF,
    TABLE,
    AddressStatus,
    ApiStatus,
    ConfigStatus,
    ResponderStatus,
    RouteStatus,
    ServiceDiagnosis,
    SpeakerStatus,
    VipStatus,
    briefly,
)

MAX_OLDER_PODS: Final = 10
"""The most Pods that `prefix_keys_for` names. At the start of an upgrade, every node has one."""


class StatusPage:
    """Builds one /status response incrementally, so that other tasks can run between the steps.

    The query parameter `service` adds a diagnosis, and limits the addresses to that Service's. `view` selects a short
    form instead, and overrides `service`.
    """

    def __init__(self, state: SpeakerState, params: Mapping[str, str]) -> None:
        self._state = state
        self._view, self._key = _view_and_service(params)
        self._past_limits: dict[str, tuple[str, ...]] = {}
        self._vips: list[VipStatus] = []
        self._routes: list[RouteStatus] = []
        self._addresses: list[AddressStatus] = []
        self._node_sets: dict[frozenset[str], int] = {}
        self._unserved: list[ServiceDiagnosis] = []
        self._spread: dict[Hashable, tuple[SpreadStatus, Collection[str], list[str]]] = {}
        """Spread addresses grouped by equal status. Each value is (status, intended target nodes, addresses)."""
        self._gaps = state.relay.gaps()
        self._unprotected: dict[UnprotectedStatus, list[str]] = {}

    def fill(self) -> Iterator[None]:
        """Collect the status of each address. Yield after each one, so that the caller can let other tasks run."""
        if self._view == TABLE:
            yield from self._read_table()
        yield from self._read_shares()
        state = self._state
        decider = self._state.decider
        advertisers = state.advertisers()
        if self._view:
            advertisers = [advertiser for advertiser in advertisers if advertiser.protocol not in ANYCAST]
            addresses = set(decider.owned()).union(
                *(advertiser.announced.addresses() for advertiser in advertisers)
            )
        else:
            addresses = {*decider.in_use(), *decider.addresses()}
        for address in sorted(addresses, key=by_number):
            if self._key is None or self._key in decider.users(address):
                wires = [advertiser.status(address, state.wall) for advertiser in advertisers]
                if decider.is_elected(address):
                    vip = vip_status(address, decider, wires, state.wall)
                    self._vips.append(briefly(vip) if self._view else vip)
                    self._note_gaps(address, vip)
                if not self._view and (route := route_status(address, decider, wires)) is not None:
                    self._routes.append(route)
            yield

    def _note_gaps(self, address: Address, vip: VipStatus) -> None:
        if vip.announcing and vip.services:
            successor = next((node for node in vip.ranking if node != self._state.node), None)
            for gap in self._gaps.of_owned(address, vip.interfaces, successor):
                self._unprotected.setdefault(gap, []).append(vip.address)

    def _unprotected_statuses(self, document: SpeakerStatus) -> Iterator[UnprotectedStatus]:
        yield from (replace(gap, addresses=tuple(found)) for gap, found in self._unprotected.items())
        yield from self._gaps.of_routes(document.routed_versions or ())

    def _read_table(self) -> Iterator[None]:
        decider = self._state.decider
        known: Alike = {}
        for address in sorted({*decider.in_use(), *decider.addresses()}, key=by_number):
            if decider.is_elected(address) or address in decider.in_use():
                self._addresses.append(
                    address_status(address, decider, known, self._node_sets, self._state.wall)
                )
            yield
        for key in sorted(decider.services):
            if is_unserved(decider, key):
                self._unserved.append(service_diagnosis(decider.diagnose(key)))
            if limits := decider.past_limits(key):
                self._past_limits[key] = limits
            yield

    def _read_shares(self) -> Iterator[None]:
        decider = self._state.decider
        addresses = decider.spread_addresses() if self._key is None else decider.announced_for(self._key)
        if self._view == BRIEF:
            addresses = [address for address in addresses if decider.offers(address)]
        for address, planned in planned_shares(decider, addresses):
            shares, why = self._state.relay.shares(address)
            announced = bool(decider.offers(address))
            written = tuple((name, *by_node.items()) for name, by_node in shares.items())
            alike = address.version, announced, why, written, tuple(planned)
            if alike not in self._spread:
                copied = {name: dict(by_node) for name, by_node in shares.items()}
                self._spread[alike] = SpreadStatus((), announced, copied, why), planned, []
            self._spread[alike][2].append(str(address))
            yield

    def _spread_statuses(self, document: SpeakerStatus) -> Iterator[SpreadStatus]:
        """Yield the spreading status of each group of addresses.

        The brief view omits BGP-only addresses that are spread without problems, because every node would list them.
        """
        owned = {vip.address for vip in document.vips}
        for status, planned, addresses in self._spread.values():
            found = replace(status, addresses=tuple(addresses))
            if document.relay is not None:
                found = with_neighbours(found, planned, document.node, document.relay)
            if self._view == BRIEF and found.shares and not (found.not_spread or found.unreached):
                found = replace(found, addresses=tuple(address for address in addresses if address in owned))
            if found.addresses:
                yield found

    def document(self, not_ready: NotReady | None, now: float) -> SpeakerStatus:
        """Return the complete /status document. Exhaust `fill` first."""
        state = self._state
        decider = self._state.decider
        document = SpeakerStatus(
            node=state.node,
            version=state.version,
            since=state.wall(state.started),
            ready=not_ready is None,
            ring=ring_status(state, brief=self._view == BRIEF),
            vips=tuple(self._vips),
            config=config_status(state),
            api=api_status(state),
            responder=ResponderStatus(),
            service=service_diagnosis(decider.diagnose(self._key)) if self._key is not None else None,
            maintenance=decider.in_maintenance(),
            cordoned=decider.election.cordoned(state.node),
            routes=tuple(self._routes),
            not_ready=sentence(not_ready) or "",
            not_ready_code=not_ready.code if not_ready is not None else "",
            now=state.wall(now),
            last_move=state.wall(state.last_owner_change) if state.last_owner_change is not None else "",
            view=self._view,
            wait=state.wait,
            faults=state.faults,
            api_server=state.api_server,
            addresses=tuple(self._addresses),
            unserved=tuple(self._unserved),
            past_limits=self._past_limits,
            undone=state.undone(),
            node_sets=tuple(tuple(sorted(nodes)) for nodes in self._node_sets),
        )
        for announcer in state.announcers:
            document = announcer.add_status(document, state.wall)
        return replace(
            document,
            spread=tuple(self._spread_statuses(document)),
            unprotected=tuple(self._unprotected_statuses(document)),
        )


def _view_and_service(params: Mapping[str, str]) -> tuple[str, str | None]:
    return (params["view"], None) if params.get("view") in (BRIEF, TABLE) else ("", params.get("service"))


def ring_status(state: SpeakerState, *, brief: bool = False) -> RingStatus:
    """The ring's part of /status. `brief` leaves out the other members that are alive."""
    views = list(state.ring.gossip.members().values())
    alive = {view.name for view in views if view.state is MemberState.ALIVE}
    if brief:
        views = [view for view in views if view.name == state.node or view.name not in alive]
    expected = {pod.spec.node_name for pod in state.peers.pods() if state.ring.enabled}
    outsiders = state.outsiders()
    diagnostics = state.ring.gossip.diagnostics()
    keeper = state.ring.secret
    return RingStatus(
        encrypted=state.ring.encrypted,
        enabled=state.ring.enabled,
        members=tuple(member_status(state, view) for view in sorted(views, key=lambda view: view.name)),
        outsiders=tuple(
            OutsiderStatus(
                state.peers.node_at(outsider.address) or "",
                outsider.address,
                outsider.problem,
                state.wall(outsider.since),
            )
            for outsider in outsiders
        ),
        order=str(state.mode.order),
        order_reason=state.mode.because,
        alive=len(alive),
        missing=tuple(sorted(expected - alive - {""})),
        doubts=tuple(
            DoubtStatus(name, state.wall(at)) for name, at in sorted(diagnostics.silent_since.items())
        ),
        reboots=state.reboots.repeated(state.last_iteration),
        without_echoes=diagnostics.without_echoes,
        loss_percent=diagnostics.loss_percent,
        round_trip_ms=diagnostics.round_trip_ms,
        gateway=str(state.gateway_path(state.last_iteration) or ""),
        takeovers_wait=state.ring.own.unrelayed or (),
        only_local_waits=state.decider.takeovers.only_local,
        secret=secret_status(keeper, state.older_speakers.names(), state.wall)
        if keeper is not None
        else None,
        failovers=tuple(
            FailoverStatus(
                node,
                len(failures),
                tuple(sorted({str(failure.cause) for failure in failures})),
                str(failures[-1].address),
            )
            for node, failures in sorted(state.journal.failovers.by_node().items())
        ),
    )


def secret_status(
    keeper: SecretKeeper, older_pods: Sequence[str], wall: Callable[[float], str]
) -> SecretStatus:
    """The secret's part of /status. `wall` turns monotonic seconds into RFC 3339."""
    overlap = keeper.rotation.overlap
    changed, former_until = map(wall, overlap) if overlap is not None else ("", "")
    until = keeper.prefixes.accepted_until
    return SecretStatus(
        keeper.fingerprint,
        changed,
        former_until,
        prefix_keys_for=tuple(older_pods[:MAX_OLDER_PODS]) if keeper.prefixes.state == "used" else (),
        prefix_keys_until=wall(until) if until is not None else "",
    )


def config_status(state: SpeakerState) -> ConfigStatus:
    """The configuration's part of /status."""
    config = state.decider.config
    refusal = state.config.refusal
    return ConfigStatus(
        loaded=config is not None,
        stale=refusal is not None,
        error=state.config.error,
        source=state.config.source,
        unused=state.config.unused,
        bgp_only=refusal is not None and refusal.bgp_only,
        missing=refusal == MISSING,
        orphan=str(refusal.orphan) if refusal is not None and refusal.orphan is not None else "",
        held=state.config.held(),
        pools=tuple(pool.name for pool in config.pools) if config is not None else (),
    )


def api_status(state: SpeakerState) -> ApiStatus:
    """The API server's part of /status."""
    error = next((f"{kind}: {text}" for kind, text in sorted(state.api.troubles.errors.items())), None)
    return ApiStatus(
        connected=error is None and state.api.synced, error=error, error_code=state.api.troubles.fault
    )


def member_status(state: SpeakerState, view: MemberView) -> MemberStatus:
    """One member's entry in /status."""
    meta = Meta.decode(view.meta)
    given_up = lost_faults(meta) if meta is not None and view.state.present else ()

    def given_up_for(*kinds: FaultKind) -> list[Network]:
        return [prefix for fault in given_up if fault.kind in kinds for prefix in fault.prefixes]

    event, moment = state.last_events.get(view.name, ("", None))
    return MemberStatus(
        name=view.name,
        address=view.address,
        port=view.port,
        state=view.state.word,
        incarnation=view.incarnation,
        version=meta.version if meta is not None else "",
        since=state.wall(view.since),
        is_self=view.name == state.node,
        rtt_ms=round(view.rtt_s * 1000, 3) if view.rtt_s is not None else None,
        watchers=state.ring.gossip.watchers(view.name),
        last_event=event,
        last_event_at=state.wall(moment) if moment is not None else "",
        lost=tuple(map(str, dict.fromkeys(given_up_for(FaultKind.LINK, FaultKind.INTERFACE_UNUSABLE)))),
        without_interface=tuple(sorted(map(str, given_up_for(FaultKind.INTERFACE_MISSING)))),
        yields_for_loss=meta is not None and view.state.present and meta.lossy,
    )
