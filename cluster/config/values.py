"""Parsers and validators for common configuration values: numbers, BGP communities, durations and labels."""

import re
from typing import Final

from cluster.errors import ConfigError
from cluster.text import quoted
from cluster.times import exact_duration


def bounded(value: int | None, path: str, low: int, high: int) -> int | None:
    """Return `value` if it is None or within `low` to `high`. Otherwise raise ConfigError, without quoting it."""
    if value is not None and not low <= value <= high:
        raise ConfigError(f"could not parse config: {path}: must be {low} to {high}")
    return None if value is None else int(value)


_FIRST: Final = re.compile(r"\s*[^\s]*(?:\s+-\s*[^\s]+|(?<=-)\s+[^\s]+)?\s*")


def one_word(text: str) -> str:
    """Quote only the first word or address range of a value, for an error message.

    The rest is hidden, because YAML joins wrongly indented lines to a value, and one of them may contain a password.
    """
    found = _FIRST.match(text)
    first = found[0] if found is not None else ""
    if len(first) == len(text):
        return quoted(text, only_ascii=True)
    return f"{quoted(first.rstrip(), only_ascii=True)} with more text after it"


def community(text: str) -> int:
    """Parse the BGP community `asn:value` into its 32-bit number (RFC 1997). Raises ConfigError."""
    halves = text.split(":")
    if len(halves) != 2:
        raise ConfigError(
            f"invalid community string {one_word(text)}: must be two numbers such as 65535:65281"
        )
    numbers: list[int] = []
    for half, which in zip(halves, ("first", "second"), strict=True):
        if not re.fullmatch(r"0{0,250}[0-9]{1,5}", half, re.ASCII) or int(half) > 65535:
            raise ConfigError(
                f"invalid {which} section {one_word(half)} of community {one_word(text)}: must be 0 to 65535"
            )
        numbers.append(int(half))
    return numbers[0] << 16 | numbers[1]


def community_text(value: int) -> str:
    """Format a 32-bit BGP community as `asn:value`."""
    return f"{value >> 16}:{value & 0xFFFF}"


def duration(text: str) -> int | None:
    """Parse a Go duration such as `1m30s` into whole seconds, rounded down. Returns None for any other text."""
    seconds = exact_duration(text)
    return None if seconds is None else int(seconds)


_LABEL_NAME = re.compile(r"[A-Za-z0-9](?:[-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?", re.ASCII)
_SUBDOMAIN = re.compile(r"[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*", re.ASCII)


def is_subdomain(text: str) -> bool:
    """Whether the text is an RFC 1123 subdomain, as Kubernetes requires of object names and label prefixes."""
    return len(text) <= 253 and _SUBDOMAIN.fullmatch(text) is not None


def is_label_name(key: str) -> bool:
    """Whether Kubernetes takes the text as the name of a label."""
    prefix, slash, name = key.rpartition("/")
    if slash and not is_subdomain(prefix):
        return False
    return _LABEL_NAME.fullmatch(name) is not None


def is_label_value(value: str) -> bool:
    """Whether Kubernetes takes the text as the value of a label."""
    return not value or _LABEL_NAME.fullmatch(value) is not None
