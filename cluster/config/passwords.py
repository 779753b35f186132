"""From a BGP password as it is written to the key of TCP MD5 (docs/decisions/041-passwords-and-line-breaks.md)."""

from __future__ import annotations

from typing import Final

MAX_KEY_BYTES: Final = 80
"""The longest key that Linux takes for TCP MD5."""
_WHITE_SPACE: Final = " \t\r\n"


def key_of(password: str) -> str:
    """The password without the white space at its ends, if a line break is among that. Spaces alone are part of the key."""
    bare = password.strip(_WHITE_SPACE)
    return password if password.strip(" \t") == bare else bare


def differs_in_frr(key: str) -> bool:
    """Whether MetalLB's FRR modes used another key for this one: FRR drops the spaces around a word."""
    return key != key.strip(_WHITE_SPACE)


def password_remark(password: str) -> str | None:
    """What to tell of a password whose ends the router may not have. Never shows a part of it."""
    if key_of(password) != password:
        return "the line break at its start or end is not part of the key"
    if differs_in_frr(password):
        return "the space at its start or end is part of the key: delete it, unless the router has it too"
    return None
