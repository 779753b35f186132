"""Recognises a misspelt word."""

from collections.abc import Iterable


def resembles(word: str, known: Iterable[str], *, cutoff: float = 0.6) -> bool:
    """Whether the word is close to a known one. `cutoff` is the least similarity, from 0 to 1."""
    # Imported late, because most valid configurations never need difflib.
    from difflib import get_close_matches

    return bool(get_close_matches(word, known, n=1, cutoff=cutoff))
