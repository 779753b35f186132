"""Which versions of the protocol a member speaks."""

from functools import lru_cache
from typing import NamedTuple


class Versions(NamedTuple):
    """The six version bytes of a member, in wire order (memberlist state.go: protocol, then delegate)."""

    protocol_min: int
    protocol_max: int
    protocol: int
    delegate_min: int
    delegate_max: int
    delegate: int

    def encode(self) -> bytes:
        """Encode the versions as the six bytes of memberlist's message field `Vsn`."""
        return bytes(self)

    @staticmethod
    @lru_cache(maxsize=256)
    def decode(data: bytes) -> Versions:
        """Decode memberlist's version field `Vsn`. Any length but six bytes gives all zeros, as in memberlist."""
        return Versions(*data) if len(data) == 6 else Versions(0, 0, 0, 0, 0, 0)
