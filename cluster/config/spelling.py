"""Recognises a misspelt word."""

from collections.abc import Iterable

# Most valid configurations never need difflib.
lazy from difflib import get_close_matches


def resembles(word: str, known: Iterable[str], *, cutoff: float = 0.6) -> bool:
    """Whether the word is close to a known one. `cutoff` is the least similarity, from 0 to 1."""
    return bool(get_close_matches(word, known, n=1, cutoff=cutoff))
