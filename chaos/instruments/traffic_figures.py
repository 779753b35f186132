"""The record of traffic.py."""

import itertools
from collections.abc import Iterable
from dataclasses import dataclass, field

import msgspec

from chaos.instruments.records import End, events


class Ready(msgspec.Struct, frozen=True, tag="ready", array_like=True):
    """The client has opened its connections, or has begun to send."""

    at: float


class Request(msgspec.Struct, frozen=True, order=True, tag="request", array_like=True):
    """One new connection with one exchange. `pod` has answered."""

    number: int
    started: float
    port: int
    pod: str
    error: str


class Connection(msgspec.Struct, frozen=True, tag="connection", array_like=True):
    """One connection that was kept open. `peer` is the source address that its Pod sees."""

    port: int
    busy: bool
    pod: str
    peer: str
    longest_wait_s: float
    error: str
    ended: float = 0.0
    """When it failed or was closed."""


class Flow(msgspec.Struct, frozen=True, tag="flow", array_like=True):
    """One UDP flow: the Pods that answered, and the number of answers."""

    started: float
    pods: tuple[str, ...]
    answers: int


class Transfer(msgspec.Struct, frozen=True, tag="transfer", array_like=True):
    """A download or an upload. `size` counts the bytes after the fault."""

    size: int
    longest_wait_s: float
    error: str


_Line = Ready | Request | Connection | Flow | Transfer | End
_LINE: msgspec.json.Decoder[_Line] = msgspec.json.Decoder(_Line)


@dataclass(slots=True)
class TrafficRecord:
    """What one client has seen so far."""

    ready: bool = False
    requests: list[Request] = field(default_factory=list)
    connections: list[Connection] = field(default_factory=list)
    flows: list[Flow] = field(default_factory=list)
    transfers: list[Transfer] = field(default_factory=list)

    def failed(self, since: float) -> list[Request]:
        """The failed requests that started at `since` or later."""
        return [one for one in self.requests if one.error and one.started >= since]

    def clean_s(self, since: float) -> float:
        """Return the seconds for which all requests have succeeded, from `since` at the earliest.

        The period ends before the first request that is still pending.
        """
        decided = itertools.takewhile(
            lambda pair: pair[0] == pair[1].number, enumerate(sorted(self.requests))
        )
        until = max((one.started for _, one in decided), default=since)
        return until - max((one.started for one in self.failed(since)), default=since)


def parse(lines: Iterable[str]) -> TrafficRecord:
    """Read a record. Raises MeasurementError."""
    record = TrafficRecord()
    for event in events(lines, _LINE, "traffic"):
        match event:
            case Ready():
                record.ready = True
            case Request():
                record.requests.append(event)
            case Connection():
                record.connections.append(event)
            case Flow():
                record.flows.append(event)
            case Transfer():
                record.transfers.append(event)
            case End():
                pass
    return record
