"""A stand-in for the NDP responder, whose process is not started until IPv6 is needed.

Until then, this speaker sends no NDP. Other speakers may still elect it for an IPv6 address from a pool that it has
not loaded. The address's old owner then waits 75 s for it to take over, and stops answering.
"""


class IdleResponder:
    """Discards all commands. `Claims.wake` later sends the whole state to the real responder."""

    def _discard(self, *_args: object, **_kwargs: object) -> None:
        """Do nothing."""

    introduce = _discard
    set_members = introduce
    set_able = introduce
    locate = introduce
    lose = introduce
    own = introduce
    hand_over = introduce
    drop = introduce
    ask = introduce
    repeat = introduce
    forget_members = _discard

    def name_of(self, hashed: bytes) -> str:
        """Return a node name's hash in hexadecimal. This stand-in stores no members, so it cannot look up the name."""
        return hashed.hex()
