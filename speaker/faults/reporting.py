"""Describes this node's faults for /status and the log. Pure."""

from collections.abc import Iterable
from typing import Final

from speaker.faults.ledger import Entry
from speaker.logevents import Fields, Line
from speaker.lognames import NodeLog
from speaker.ring.memberfaults import FaultKind
from speaker.status import FaultStatus

_MESSAGES: Final = frozendict(
    {
        FaultKind.FORWARDING_OFF.code: "IPv{} forwarding is off, so this node cannot pass packets to the Pods",
        FaultKind.NO_DEFAULT_ROUTE.code: "the IPv{} default route has gone, so clients behind a router get no reply",
        FaultKind.PODS_UNREACHABLE.code: "no Pod on another node answers this node by IPv{}, but they answer others",
    }
)
"""The faults that this log reports. The other detectors have log events of their own."""


def fault_statuses(entries: Iterable[Entry]) -> tuple[FaultStatus, ...]:
    """Return one status for each kind of fault, IP version and state."""
    yields: dict[tuple[str, int, bool, bool], bool] = {}
    for entry in entries:
        versions = {prefix.version for prefix in entry.fault.scope}
        version = versions.pop() if len(versions) == 1 else 0
        key = entry.fault.kind.code, version, entry.fault.certain, entry.recovering
        yields[key] = yields.get(key, False) or entry.outcome.yields
    return tuple(FaultStatus(*key, yields=value) for key, value in sorted(yields.items()))


class FaultLog:
    """Logs the beginning and the end of each certain fault of the path between the clients and the Pods."""

    def __init__(self) -> None:
        self._logged: set[tuple[str, int]] = set()

    def update(self, faults: Iterable[FaultStatus]) -> list[Line]:
        """Record the present faults, and return the lines for what has changed."""
        present = {
            (fault.reason, fault.version)
            for fault in faults
            if fault.reason in _MESSAGES and fault.certain and not fault.recovering
        }
        lines = []
        for reason, version in sorted(present ^ self._logged):
            fields: Fields = {"reason": reason, "version": version}
            if (reason, version) in present:
                lines.append(
                    Line("warning", NodeLog.NODE_FAULT, fields | {"msg": _MESSAGES[reason].format(version)})
                )
            else:
                lines.append(Line("info", NodeLog.NODE_FAULT_ENDED, fields))
        self._logged = present
        return lines
