"""The flags in a container's command line, as vipring's processes and Go programs read them. Pure."""

from collections.abc import Container, Iterable, Mapping
from typing import Final

_TRUE: Final = frozenset({"1", "t", "true"})
_SECRET: Final = "ml-secret-key"  # noqa: S105 - a flag's name


def flags_of(words: Iterable[str], switches: Container[str] = ()) -> dict[str, str | None]:
    """Return the last value of each flag, keyed by its name without leading dashes. A flag without a value has None.

    `switches` names a Go program's boolean flags, which accept a value only as `--flag=value`. Other flags, including
    vipring's boolean ones, also accept `--flag value`.
    """
    found: dict[str, str | None] = {}
    awaiting = ""
    for word in words:
        # The value of --ml-secret-key may begin with a dash. It must not be taken for a flag and shown in messages.
        if word.startswith("-") and awaiting != _SECRET:
            name, equals, value = word.lstrip("-").partition("=")
            found[name] = value if equals else None
            awaiting = "" if equals or name in switches else name
        elif awaiting:
            found[awaiting] = word
            awaiting = ""
    return found


def is_on(flags: Mapping[str, str | None], name: str, *, default: bool = False) -> bool:
    """Whether a boolean flag is true. A flag without a value is true."""
    if name not in flags:
        return default
    return (value := flags[name]) is None or value.lower() in _TRUE
