"""Users' text in lines that people and programs read: it can neither end a line nor make it endless."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

SHOWN: Final = 200
"""Characters of a user's text that are shown; more than any name in Kubernetes has, but for a few annotations."""
NAMED: Final = 3
"""Names that a sentence gives; of the others only the number is told."""


def shown(text: str, most: int = SHOWN, *, only_ascii: bool = False) -> str:
    """The text for a message, as it is where it is harmless.

    What could end the line, move the cursor or hide (control characters, line separators, marks of direction, zero-width
    and other invisible characters) is escaped as in Python's source; with `only_ascii` every other character too, for
    values in which a dash or a letter from elsewhere only looks right. Of a longer text the first `most` characters are
    shown, and how many there are.
    """
    if len(text) <= most and text.isascii() and text.isprintable():
        return text
    # Only what people can see is printable; ascii also escapes what is no text at all (lone surrogates).
    seen = "".join(
        char if char.isprintable() and (char.isascii() or not only_ascii) else ascii(char)[1:-1]
        for char in text[:most]
    )
    return seen if len(text) <= most else f"{seen}… ({len(text)} characters)"


def quoted(text: str, most: int = SHOWN, *, only_ascii: bool = False) -> str:
    """`shown` in quotes, for a value that is not what it should be, with what nobody sees there: a blank at an end."""
    return f'"{shown(text, most, only_ascii=only_ascii)}"{unseen(text) if text.isprintable() else ""}'


def unseen(text: str) -> str:
    """What makes a text another one than people see, in brackets after a blank; empty where all is seen. No word of the text."""
    if text != text.strip(" "):
        return " (with a blank at its end)" if text[-1:] == " " else " (with a blank before it)"
    return "" if text.isprintable() else " (with a line break or an invisible character in it)"


def few(texts: Iterable[str]) -> str:
    """The first three texts, as `shown`, and how many more there are."""
    every = list(texts)
    more = f" and {len(every) - NAMED} more" if len(every) > NAMED else ""
    return ", ".join(map(shown, every[:NAMED])) + more
