"""Escapes and truncates user-supplied text, so that it is safe in log lines and messages."""

from collections.abc import Callable, Iterable
from typing import Final

SHOWN: Final = 200
"""The most characters of user-supplied text that a message shows.

It is enough for the usual Kubernetes names, though not for every annotation.
"""
NAMED: Final = 3
"""The most names that a message lists. The rest are summarized as "and N more"."""
_DELIMITERS: Final = str.maketrans({"\\": r"\\", '"': r"\"", "`": r"\x60"})


def shown(text: str, most: int = SHOWN, *, only_ascii: bool = False) -> str:
    """Escape and truncate user-supplied text for a message.

    Control characters, line separators, direction marks and other invisible characters are escaped as in Python
    source. `only_ascii` escapes all non-ASCII characters too, which exposes look-alike dashes and letters. A longer
    text is cut to `most` characters, followed by its full length.
    """
    if len(text) <= most and text.isascii() and text.isprintable():
        return text
    # Escape invisible characters with `ascii`, which also handles lone surrogates.
    seen = "".join(
        char if char.isprintable() and (char.isascii() or not only_ascii) else ascii(char)[1:-1]
        for char in text[:most]
    )
    return seen if len(text) <= most else f"{seen}… ({len(text)} characters)"


def in_quotes(text: str, most: int = SHOWN, *, only_ascii: bool = False) -> str:
    """Escape, truncate and quote user-supplied text.

    Quotes, backslashes and backticks are escaped too. So the text can neither end its quotes, nor pass for one of the
    commands that vipring's messages put in backticks.
    """
    escaped = text[:most].translate(_DELIMITERS)
    length = f"… ({len(text)} characters)" if len(text) > most else ""
    return f'"{shown(escaped, len(escaped), only_ascii=only_ascii)}{length}"'


def quoted(text: str, most: int = SHOWN, *, only_ascii: bool = False) -> str:
    """Escape and quote an invalid value for a message, with a note if it has a leading or trailing space."""
    return in_quotes(text, most, only_ascii=only_ascii) + (unseen(text) if text.isprintable() else "")


def unseen(text: str) -> str:
    """Return a note in parentheses if the text has surrounding spaces or invisible characters, else "".

    The note begins with a space, and never quotes the text.
    """
    if text != text.strip(" "):
        return " (with a blank at its end)" if text[-1:] == " " else " (with a blank before it)"
    return "" if text.isprintable() else " (with a line break or an invisible character in it)"


def few(texts: Iterable[str], escape: Callable[[str], str] = shown) -> str:
    """Join the first three texts, escaped for a message, and append how many more there are."""
    every = list(texts)
    more = f" and {len(every) - NAMED} more" if len(every) > NAMED else ""
    return ", ".join(map(escape, every[:NAMED])) + more
