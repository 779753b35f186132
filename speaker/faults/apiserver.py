"""Detects that this node's own API server is not ready, which concerns only the API servers' address.

apicheck.py asks the server. No speaker needs an API server to agree on the address's new owner
(docs/internals/controller.md#the-api-address).
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from ipaddress import ip_network
from typing import Final, override

from msgspec import structs

from cluster.address import Address, parsed
from election.model import Level
from speaker.faults.model import Detector, Fault, Hold, Outcome
from speaker.logevents import Fields, Line
from speaker.lognames import NodeLog
from speaker.ring.memberfaults import FaultKind
from speaker.state import SpeakerState
from speaker.status import ApiServerState, ApiServerStatus

SETTLE_S: Final = 2.0
"""It must exceed the time between the first and the last speaker's notice of a fault that all servers have.

That is one interval of the check, plus the second for which a server repeats the last result of its own check of etcd.
"""
HOLD: Final = Hold(first_s=30.0, longest_s=600.0, relapse_s=600.0)
"""How long a server must be ready before its node takes the address back."""
_LEVELS: Final[frozendict[str, Level]] = frozendict(
    {ApiServerState.UNCHECKED: Level.DEGRADED, ApiServerState.NOT_READY: Level.UNABLE}
)
"""A server that cannot be checked ranks between a ready one and one that is not ready."""
UNCHECKED_AFTER_S: Final = 5.0
"""How long the check must prove nothing before that replaces its former result.

A starting API server answers with HTTP 403 until it has read its roles.
"""


class ApiServerDetector(Detector):
    """Turns the results of the check into a fault, and logs them.

    `service` is the `namespace/name` of the Service of the API servers' address.
    """

    def __init__(self, service: str, state: SpeakerState, write: Callable[[Line], None]) -> None:
        self._service = service
        self._state = state
        self._write = write
        self._yields = False
        self._latest: ApiServerStatus | None = None
        self._found: ApiServerStatus | None = None
        self._unchecked_since: float | None = None

    def server(self) -> str:
        """The URL of this node's API server as the Service's EndpointSlice has it, or "" if the node has none."""
        decider = self._state.decider
        if (service := decider.services.get(self._service)) is None or self._address() is None:
            return ""
        # The Service's first port leads to the servers' port. Each further one has the same number on the servers.
        further = Counter(port.port for port in service.spec.ports[1:])
        for piece in decider.slices(self._service):
            ports = list(Counter(port.port for port in piece.ports or () if port.port) - further)
            own = (endpoint for endpoint in piece.endpoints or () if endpoint.node_name == decider.node)
            address = next((parsed(text) for endpoint in own for text in endpoint.addresses), None)
            if address is not None and ports:
                host = f"[{address}]" if address.version == 6 else address
                return f"https://{host}:{ports[0]}"
        return ""

    def record_check(self, found: ApiServerStatus | None) -> None:
        """Store the latest result of the check. None means that this node has no API server."""
        self._latest = found

    @override
    def find_faults(self, now: float, *, tick: bool) -> Iterable[Fault]:
        self._adopt_latest(now)
        address = self._address()
        level = _LEVELS.get(self._ranked_state())
        if address is None or level is None:
            return ()
        scope = (ip_network(address),)
        return [
            Fault(
                kind=FaultKind.API_SERVER, level=level, scope=scope, settle_s=SETTLE_S, hold=HOLD, exact=True
            )
        ]

    @override
    def record_outcomes(self, outcomes: Mapping[FaultKind, Outcome]) -> None:
        yields = outcomes.get(FaultKind.API_SERVER, Outcome()).yields
        self._state.api_server = self._found and structs.replace(self._found, yields=yields)
        if yields and not self._yields:
            self._write(Line("info", NodeLog.API_YIELD_STARTED, {}))
        elif self._yields and not yields:
            self._write(Line("info", NodeLog.API_YIELD_ENDED, {}))
        self._yields = yields

    def _address(self) -> Address | None:
        """The API servers' address, if it is announced on layer 2."""
        decider = self._state.decider
        return next(filter(decider.is_elected, decider.announced_for(self._service)), None)

    def _own_state(self) -> str:
        return self._found.state if self._found is not None else ApiServerState.READY

    def _ranked_state(self) -> str:
        """The state by which this node's server competes. A server without a result has not proved to be ready."""
        if self._found is None and self.server():
            return ApiServerState.UNCHECKED
        return self._own_state()

    def _adopt_latest(self, now: float) -> None:
        """Let the check's latest result count, and log a change. One that proves nothing must last first."""
        latest = self._latest
        if latest is None or latest.state != ApiServerState.UNCHECKED:
            self._unchecked_since = None
        elif self._unchecked_since is None:
            self._unchecked_since = now
        if self._unchecked_since is not None and now - self._unchecked_since < UNCHECKED_AFTER_S:
            return
        if latest is not None and latest.state != self._own_state():
            self._write(_result_line(latest))
        self._found = latest


def _result_line(found: ApiServerStatus) -> Line:
    fields: Fields = {"server": found.server, "reason": found.reason}
    if found.state == ApiServerState.NOT_READY:
        return Line("warning", NodeLog.API_SERVER_NOT_READY, fields)
    if found.state == ApiServerState.UNCHECKED:
        return Line("warning", NodeLog.API_SERVER_UNCHECKED, fields)
    return Line("info", NodeLog.API_SERVER_READY, fields)
