"""A stand-in for the NDP responder, which has no process until IPv6 is needed.

Until then, other speakers cannot discover this one by NDP. If it is elected for an IPv6 address whose pool it does not
know, the old owner stops answering after 75 s.
"""

from __future__ import annotations


class IdleResponder:
    """Discards all commands. `Claims.wake` later sends the whole state to the real responder."""

    def _discard(self, *_args: object, **_kwargs: object) -> None:
        """Do nothing."""

    introduce = set_members = set_able = locate = lose = own = hand_over = drop = ask = repeat = _discard
    forget_members = _discard

    def name_of(self, hashed: bytes) -> str:
        """The hash in hexadecimal, since no member is known."""
        return hashed.hex()
