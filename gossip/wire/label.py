"""The label that prefixes datagrams and streams, to separate rings on one network (memberlist label.go)."""

from typing import Final, NamedTuple

from gossip.errors import DecodeError, RejectReason
from gossip.wire.messages import MessageType

_HEAD: Final = 2
"""The size of a label's header: one type byte and one length byte."""


class Labelled(NamedTuple):
    """A label parsed from the start of a datagram or stream."""

    text: bytes
    size: int
    """The size of the label including its header, or 0 if there is no label."""


_MARK: Final = bytes((MessageType.HAS_LABEL,))
_UNLABELLED: Final = Labelled(b"", 0)


def header(label: bytes) -> bytes:
    """Return the encoded label to prepend to outgoing data. It is empty for an empty label."""
    return bytes((MessageType.HAS_LABEL, len(label))) + label if label else b""


def take_label(data: bytes | bytearray) -> Labelled | None:
    """The label at the head of these bytes; None while it is incomplete.

    Raises:
        DecodeError: MALFORMED, an empty label.
    """
    if data[:1] != _MARK:
        return _UNLABELLED
    if len(data) < _HEAD:
        return None
    size = _HEAD + data[1]
    if size == _HEAD:
        raise DecodeError(RejectReason.MALFORMED, "carries an empty label")
    return Labelled(bytes(data[_HEAD:size]), size) if len(data) >= size else None


def check_label(found: bytes, wanted: bytes) -> None:
    """Reject data whose label differs from this ring's.

    Raises:
        DecodeError: LABELLED.
    """
    if found != wanted:
        raise DecodeError(RejectReason.LABELLED, f"carries {_quoted(found)}; this ring has {_quoted(wanted)}")


def _quoted(label: bytes) -> str:
    return f"label {label.decode(errors='replace')!r}" if label else "no label"
