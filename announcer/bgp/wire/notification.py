"""NOTIFICATION messages (RFC 4271 section 4.5): what ended a session, as codes and in words."""

from dataclasses import dataclass
from enum import IntEnum
from typing import Final, override

from announcer.errors import AnnouncerError

MAX_TEXT_BYTES: Final = 255
"""The maximum length of an administrator's shutdown message (RFC 9003)."""


class Code(IntEnum):
    """The error codes of a BGP NOTIFICATION."""

    HEADER = 1
    OPEN = 2
    UPDATE = 3
    HOLD_TIMER = 4
    STATE = 5
    CEASE = 6
    REFRESH = 7


class Cease(IntEnum):
    """Subcodes of CEASE (RFC 4486, RFC 8538, RFC 9384)."""

    TOO_MANY_PREFIXES = 1
    SHUTDOWN = 2
    PEER_REMOVED = 3
    RESET = 4
    REJECTED = 5
    CONFIGURATION_CHANGED = 6
    COLLISION = 7
    OUT_OF_RESOURCES = 8
    HARD_RESET = 9
    BFD_DOWN = 10


_CODES: Final = {
    Code.HEADER: "message header error",
    Code.OPEN: "OPEN refused",
    Code.UPDATE: "UPDATE refused",
    Code.HOLD_TIMER: "hold time expired",
    Code.STATE: "unexpected message",
    Code.CEASE: "closed",
    Code.REFRESH: "ROUTE-REFRESH refused",
}
_SUBCODES: Final = {
    (Code.HEADER, 1): "marker is not all ones",
    (Code.HEADER, 2): "bad message length",
    (Code.HEADER, 3): "unknown message type",
    (Code.OPEN, 1): "BGP version not supported",
    (Code.OPEN, 2): "wrong AS number",
    (Code.OPEN, 3): "bad router ID",
    (Code.OPEN, 4): "optional parameter not supported",
    (Code.OPEN, 6): "hold time not accepted",
    (Code.OPEN, 7): "capability missing",
    (Code.OPEN, 11): "BGP roles do not fit together",
    (Code.UPDATE, 1): "malformed attribute list",
    (Code.UPDATE, 2): "unknown well-known attribute",
    (Code.UPDATE, 3): "missing well-known attribute",
    (Code.UPDATE, 4): "wrong attribute flags",
    (Code.UPDATE, 5): "wrong attribute length",
    (Code.UPDATE, 6): "invalid ORIGIN",
    (Code.UPDATE, 8): "invalid next hop",
    (Code.UPDATE, 9): "optional attribute error",
    (Code.UPDATE, 10): "invalid prefix",
    (Code.UPDATE, 11): "malformed AS path",
    (Code.STATE, 1): "in OpenSent",
    (Code.STATE, 2): "in OpenConfirm",
    (Code.STATE, 3): "in Established",
    (Code.CEASE, Cease.TOO_MANY_PREFIXES): "more prefixes than the peer accepts",
    (Code.CEASE, Cease.SHUTDOWN): "shut down by its administrator",
    (Code.CEASE, Cease.PEER_REMOVED): "removed from the peer's configuration",
    (Code.CEASE, Cease.RESET): "reset by its administrator",
    (Code.CEASE, Cease.REJECTED): "connection rejected",
    (Code.CEASE, Cease.CONFIGURATION_CHANGED): "configuration changed",
    (Code.CEASE, Cease.COLLISION): "another connection between the two was kept",
    (Code.CEASE, Cease.OUT_OF_RESOURCES): "out of resources",
    (Code.CEASE, Cease.HARD_RESET): "hard reset",
    (Code.CEASE, Cease.BFD_DOWN): "BFD session down",
    (Code.REFRESH, 1): "bad message length",
}


@dataclass(frozen=True, slots=True)
class Notification:
    """Why the sender ends the session. Codes are plain numbers, since a peer may send any."""

    code: int
    subcode: int = 0
    data: bytes = b""

    @override
    def __str__(self) -> str:
        """Describe the error, including the administrator's shutdown message if there is one."""
        encoded = _CODES[Code(self.code)] if self.code in _CODES else f"error {self.code}"
        detail = _SUBCODES.get((Code(self.code), self.subcode)) if self.code in _CODES else None
        if detail is None and self.subcode:
            detail = f"subcode {self.subcode}"
        text = self.text
        return encoded + (f": {detail}" if detail else "") + (f" ({text!r})" if text else "")

    @property
    def text(self) -> str:
        """The message that an administrator attached to a shutdown or a reset (RFC 9003), or ""."""
        if self.code != Code.CEASE or self.subcode not in (Cease.SHUTDOWN, Cease.RESET) or not self.data:
            return ""
        return self.data[1 : 1 + self.data[0]].decode("utf-8", "replace")


def cease(subcode: Cease, text: str = "") -> Notification:
    """Build a Cease NOTIFICATION. `text` is included only for a shutdown or a reset, and is truncated to fit."""
    encoded = text.encode()[:MAX_TEXT_BYTES].decode("utf-8", "ignore").encode()
    data = bytes([len(encoded)]) + encoded if encoded and subcode in (Cease.SHUTDOWN, Cease.RESET) else b""
    return Notification(Code.CEASE, subcode, data)


class PeerError(AnnouncerError):
    """A peer's message breaks the protocol, so that the session has to end: raised inside the package only."""

    def __init__(self, code: Code, subcode: int, detail: str, data: bytes = b"") -> None:
        super().__init__(detail)
        self.notification: Final = Notification(code, subcode, data)
        """The NOTIFICATION to send to the peer."""
