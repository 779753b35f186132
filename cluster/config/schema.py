"""The fields and types of the ConfigMap's YAML. Their values are validated elsewhere.

The names are those of MetalLB v0.9 to v0.12. A pool's `priority` is vipring's addition.
"""

import re
from functools import partial
from typing import Final

import msgspec

from cluster.config.scalar import Scalar
from cluster.config.spelling import resembles
from cluster.config.values import one_word
from cluster.errors import ConfigError
from cluster.text import shown

# A cluster that is configured by resources never needs the YAML library.
lazy from cluster.config.document import load_document


class Text(str):
    """A YAML scalar of any type, kept as a string in its original spelling."""

    __slots__ = ()


class Number(int):
    """An unquoted whole number."""


class Flag(int):
    """An unquoted YAML 1.1 truth value."""


class _Strict(msgspec.Struct, frozen=True, forbid_unknown_fields=True, rename="kebab"):
    pass


class RawExpression(_Strict, frozen=True):
    """One entry of a selector's match-expressions."""

    key: Text | None = None
    operator: Text | None = None
    values: list[Text] | None = None


class RawSelector(_Strict, frozen=True):
    """One entry of a peer's node-selectors."""

    match_labels: dict[str, Text] | None = None
    match_expressions: list[RawExpression] | None = None


class RawPeer(_Strict, frozen=True):
    """One unvalidated entry of the ConfigMap's `peers` list."""

    my_asn: Number | None = None
    peer_asn: Number | None = None
    peer_address: Text | None = None
    peer_port: Number | None = None
    hold_time: Text | None = None
    router_id: Text | None = None
    node_selectors: list[RawSelector] | None = None
    password: Text | None = None
    source_address: Text | None = None
    keepalive_time: Text | None = None
    ebgp_multihop: Flag | None = None
    bfd_profile: Text | None = None


class RawAdvertisement(_Strict, frozen=True):
    """One entry of a pool's bgp-advertisements."""

    aggregation_length: Number | None = None
    aggregation_length_v6: Number | None = None
    localpref: Number | None = None
    communities: list[Text] | None = None


class RawPool(_Strict, frozen=True):
    """One unvalidated entry of the ConfigMap's `address-pools` list."""

    name: Text | None = None
    protocol: Text | None = None
    addresses: list[Text] | None = None
    avoid_buggy_ips: Flag | None = None
    auto_assign: Flag | None = None
    bgp_advertisements: list[RawAdvertisement] | None = None
    priority: Number | None = None


class RawBfdProfile(_Strict, frozen=True):
    """One unvalidated entry of the ConfigMap's `bfd-profiles` list."""

    name: Text | None = None
    receive_interval: Number | None = None
    transmit_interval: Number | None = None
    detect_multiplier: Number | None = None
    echo_interval: Number | None = None
    echo_mode: Flag | None = None
    passive_mode: Flag | None = None
    minimum_ttl: Number | None = None


class RawConfig(_Strict, frozen=True):
    """The ConfigMap's whole YAML document, before its values are validated."""

    peers: list[RawPeer] | None = None
    bgp_communities: dict[str, Text] | None = None
    address_pools: list[RawPool] | None = None
    bfd_profiles: list[RawBfdProfile] | None = None


_STRUCT_AT: Final = {
    "": RawConfig,
    "peers[]": RawPeer,
    "peers[].node-selectors[]": RawSelector,
    "peers[].node-selectors[].match-expressions[]": RawExpression,
    "address-pools[]": RawPool,
    "address-pools[].bgp-advertisements[]": RawAdvertisement,
    "bfd-profiles[]": RawBfdProfile,
}
FIELDS: Final = frozenset(RawConfig.__struct_encode_fields__)
"""The top-level keys that the ConfigMap's YAML may have."""


def decode(text: str) -> RawConfig:
    """Decode the ConfigMap's YAML, and check its field names and types.

    Raises ConfigError, which names the field. It never quotes a value from `peers`, which might be a password.
    """
    secret = "password" in text
    tree = load_document(text, partial(_named, secret=secret))
    if tree is None:
        return RawConfig()
    strays = (
        [field for field in tree if not _may_be_named(field, secret=secret)] if isinstance(tree, dict) else []
    )
    if strays:
        lines = (
            number
            for number, line in enumerate(text.split("\n"), 1)
            if line.lstrip("\"'{").startswith(strays[0])
        )
        line = next(lines, None)
        raise ConfigError(f"{f'line {line}' if line else 'the document'}: {_HIDDEN} {_allowed('')}")
    try:
        return msgspec.convert(tree, RawConfig, dec_hook=_scalar)
    except msgspec.ValidationError as error:
        raise ConfigError(_explained(str(error))) from None


# The field names under `peers` that errors may quote. Any other name may be part of a password that lacks its quotes,
# or the space after its colon.
_PEER_FIELDS: Final = frozenset(
    field for struct in (RawPeer, RawSelector, RawExpression) for field in struct.__struct_encode_fields__
)
_PEER_WORDS: Final = frozenset(word for field in _PEER_FIELDS for word in field.split("-"))
_NAME: Final = re.compile(r"[\w.-]+")
_WORD: Final = re.compile(r"[A-Z]?[a-z]+|[A-Z]+|.", re.DOTALL)


def _may_be_named(field: str, *, secret: bool) -> bool:
    """Whether an error message may quote this top-level key.

    `secret` means that the document contains a password. YAML can read part of a line-wrapped password as a key, so a
    key is then quoted only if it resembles a known field.
    """
    if secret:
        return field in FIELDS or resembles(field[:100].lower(), FIELDS, cutoff=0.7)
    return _NAME.fullmatch(field) is not None


def _named(path: str, *, secret: bool = True) -> str:
    """Return a key's path for an error message, with any name that may be part of a password redacted."""
    if not re.match(r"peers\b", path):
        return shown(path) if _may_be_named(re.split(r"[.\[]", path)[0], secret=secret) else "…"
    known: list[str] = []
    for part in path.split("."):
        if re.sub(r"(\[[0-9]+\])+$", "", part) not in {"peers", *_PEER_FIELDS}:
            return ".".join([*known, "…"])
        known.append(part)
    return shown(path)


def _is_slip(field: str) -> bool:
    """Whether a peer's unknown field looks like a typo of known fields, and not like part of a password."""
    words = [word.lower() for word in _WORD.findall(field[:100]) if word not in "-_"]
    if any(word.startswith("password") and word != "password" for word in words):
        return False
    return all(resembles(word, _PEER_WORDS, cutoff=0.8) for word in words)


_MARK: Final = "\0"
"""Separates an error's text from the offending value, so that the value can be dropped if it may be a password."""
_DECIMAL: Final = re.compile(r"[-+]?[0-9]{1,20}", re.ASCII)
_FLOAT: Final = re.compile(r"[-+]?[0-9]{1,20}(?:\.[0-9]{0,20})?(?:[eE][-+]?[0-9]{1,2})?", re.ASCII)
"""Matches float notation, which integer fields accept because Helm prints a million or more like 4.2e+09."""
_TRUE: Final = frozenset({"y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"})
_FALSE: Final = frozenset({"n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"})


def _scalar(kind: type, value: object) -> object:
    """Convert a Scalar to Text, Number or Flag, as msgspec's `dec_hook`. msgspec adds the path to a ValueError."""
    if not isinstance(value, Scalar):
        what = "a mapping" if isinstance(value, dict) else "a list" if isinstance(value, list) else "empty"
        raise ValueError(f"must be a single value, is {what}")  # noqa: TRY004 - msgspec adds the path to this one
    if kind is Text:
        return Text(value.text)
    if kind is Number:
        if value.plain and _DECIMAL.fullmatch(value.text):
            return Number(value.text)
        if value.plain and _FLOAT.fullmatch(value.text) and float(value.text).is_integer():
            return Number(float(value.text))
        raise ValueError(f"must be a whole number without quotes{_MARK}{_describe(value)}")
    assert kind is Flag
    if not value.plain or value.text not in _TRUE | _FALSE:
        raise ValueError(f"must be true or false, without quotes{_MARK}{_describe(value)}")
    return Flag(value.text in _TRUE)


def _describe(value: Scalar) -> str:
    return one_word(value.text) if value.plain else f"{one_word(value.text)} in quotes"


_UNKNOWN: Final = re.compile(r"Object contains unknown field `(.*)`", re.DOTALL)
_EXPECTED: Final = re.compile(r"Expected `(\w+)[^`]*`, got `(\w+)[^`]*`")
_WORDS: Final = {
    "array": "a list",
    "object": "a mapping",
    "Scalar": "a single value",
    "null": "empty",
    "dict": "a mapping",
}


def _explained(error: str) -> str:
    """Rewrite a msgspec error for the ConfigMap's author: the field path first, then what is allowed."""
    problem, _, path = error.rpartition(" - at `$")
    path = path.removesuffix("`").removeprefix(".")
    place = re.sub(r"\[\d+\]", "[]", path)
    if not problem or (_UNKNOWN.fullmatch(problem) and place not in _STRUCT_AT):
        # msgspec appends " - at <path>" only to errors in nested fields. This error is at the top level, so undo the
        # split: any such text was part of an unknown field's name.
        problem = error
        path = ""
        place = ""
    if found := _UNKNOWN.fullmatch(problem):
        return _unknown(found[1], path, place)
    if found := _EXPECTED.fullmatch(problem):
        problem = f"must be {_WORDS.get(found[1], found[1])}, is {_WORDS.get(found[2], found[2])}"
    problem, _, value = problem.partition(_MARK)
    if value and not place.startswith("peers"):
        problem = f"{problem}, is {value}"
    return f"{path or 'the document'}: {problem}"


_HIDDEN: Final = (
    "unknown field, not shown as it may be a part of a password: "
    "does a value lack its quotes, or a colon the blank after it?"
)


def _unknown(field: str, path: str, place: str) -> str:
    if place.startswith("peers") and not _is_slip(field):
        return f"{path}: {_HIDDEN} {_allowed(place)}"
    return f"{path}.{shown(field)}".lstrip(".") + f": unknown field, {_allowed(place)}"


def _allowed(place: str) -> str:
    return f"allowed are {', '.join(_STRUCT_AT[place].__struct_encode_fields__)}"
