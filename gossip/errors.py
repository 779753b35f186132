"""The ring's exceptions, and the reasons for rejecting data from a peer."""

from enum import StrEnum


class RejectReason(StrEnum):
    """Why something that a peer sent was not acted upon; the value is the metric label."""

    UNDECRYPTABLE = "undecryptable"
    """None of this node's keys decrypts the data: the sender has another secret or key size, or is another program."""
    UNENCRYPTED = "unencrypted"
    """Plain text, while this ring is encrypted."""
    ENCRYPTED = "encrypted"
    """The data looks encrypted, but this ring uses plain text."""
    LABELLED = "labelled"
    """The data carries a different memberlist label than this ring's. MetalLB uses none."""
    CHECKSUM = "checksum"
    """The packet's CRC does not match."""
    MALFORMED = "malformed"
    """Not a message of this protocol, or a field out of its range."""
    TRUNCATED = "truncated"
    """The data ended before its declared length."""
    UNSUPPORTED = "unsupported"
    """The message type is unknown, or not allowed on this transport."""
    TOO_LARGE = "tooLarge"
    """The data exceeds a size limit, such as those of SwimConfig."""
    WRONG_NODE = "wrongNode"
    """A ping meant for another name: an address was reused, or NAT is in the way."""
    CONFLICT = "conflict"
    """A known member's name was advertised with a different address."""
    INCOMPATIBLE = "incompatible"
    """Protocol versions that do not fit together (memberlist state.go, verifyProtocol)."""
    TABLE_FULL = "tableFull"
    """More members than SwimConfig.max_members."""
    BUSY = "busy"
    """More streams at once than SwimConfig.max_streams."""
    REMOTE_ERROR = "remoteError"
    """The peer refused our stream and said why."""


class GossipError(Exception):
    """Base of everything this package raises."""


class UsageError(GossipError):
    """The application made an invalid call. Nothing was changed."""


class ConfigError(GossipError):
    """A setting out of its range; the message names the field and what is allowed."""


class DecodeError(GossipError):
    """Peer bytes that cannot be used. Raised inside the package only: a node turns it into `PeerRejected`."""

    def __init__(self, reason: RejectReason, detail: str) -> None:
        super().__init__(detail)
        self.reason = reason
        self.detail = detail
