"""Validation that several resource kinds share: spec fields, duplicates in lists, and label selectors.

A failed check raises ConfigError.
"""

import re
from collections.abc import Hashable, Iterable
from functools import cache
from typing import Final, get_args

import msgspec
from msgspec import inspect

from cluster.config.resources.fields import VALUES, Expression, LabelSelector
from cluster.config.resources.kinds import Resource
from cluster.config.resources.specs import PeerSpec
from cluster.config.selectors import LabelRequirement, Selector
from cluster.config.spelling import resembles
from cluster.config.values import is_label_name, is_label_value
from cluster.errors import ConfigError
from cluster.fielderrors import in_words
from cluster.text import quoted

_UNKNOWN: Final = re.compile(r"Object contains unknown field `(.*?)`(?: - at `\$([^`]*)`)?", re.DOTALL)
_AROUND_PEER: Final = ("apiVersion", "kind", "metadata", "spec", "name", "namespace", "labels", "annotations")
_PEER_FIELDS: Final = [each.lower() for each in (*PeerSpec.__struct_encode_fields__, *_AROUND_PEER)]


def spec_of[T](resource: Resource, model: type[T]) -> T:
    """Convert the resource's `spec` to the Struct `model`. Raises ConfigError for an unknown or invalid field."""
    try:
        return msgspec.convert(resource.spec, model)
    except msgspec.ValidationError as error:
        if found := _UNKNOWN.fullmatch(str(error)):
            raise _unknown(found[1], f"spec{found[2] or ''}", model) from None
        raise ConfigError(in_words(str(error), "spec")) from None


def check_nulls(spec: object, model: object) -> None:
    """Raise ConfigError for an unknown field with a null value, which client-side apply would silently drop.

    YAML reads the typo `{password:x}` as such a field.
    """

    def walk(value: object, known: inspect.Type, path: str) -> None:
        match known, value:
            case inspect.Metadata(type=inner), _:
                walk(value, inner, path)
            case inspect.UnionType(types=choices), _:
                for each in choices:
                    walk(value, each, path)
            case inspect.CollectionType(item_type=inner), list(entries):
                for number, entry in enumerate(entries):
                    walk(entry, inner, f"{path}[{number}]")
            case inspect.StructType(fields=fields), dict(written):
                types = {each.encode_name: each.type for each in fields}
                for key, entry in written.items():
                    if key in types:
                        walk(entry, types[key], f"{path}.{key}")
                    elif entry is None:
                        raise _unknown(str(key), path, model)
            case _:
                pass

    walk(spec, _described(model), "spec")


_described: Final = cache(inspect.type_info)


def unknown_field(name: str, model: object) -> str:
    """Return the error text for the unknown field `name` in a resource whose spec has the type `model`.

    For a BGPPeer, the name may contain a password. It is therefore quoted only if it resembles a known field.
    """
    word = name[:100].lower()
    slip = word.isalpha() and not word.startswith("password") and resembles(word, _PEER_FIELDS, cutoff=0.8)
    if PeerSpec not in (model, *get_args(model)) or slip or word in _PEER_FIELDS:
        return f"unknown field {quoted(name, only_ascii=True)}"
    return "unknown field, not shown as it may hold a password (is a blank after a colon missing, or quotes?)"


def _unknown(name: str, path: str, model: object) -> ConfigError:
    return ConfigError(
        f"{path}: {unknown_field(name, model)}: docs/reference/resources-fields.md lists all fields"
    )


def unique[H: Hashable](entries: Iterable[H], path: str) -> tuple[H, ...]:
    """Return the entries as a tuple. Raises ConfigError if one is a duplicate."""
    seen: dict[H, int] = {}
    for number, entry in enumerate(entries):
        first = seen.setdefault(entry, number)
        if first != number:
            raise ConfigError(f"{path}[{number}]: is a duplicate of entry {seen[entry]}: must be listed once")
    return tuple(seen)


def selectors(raw: Iterable[LabelSelector], path: str) -> tuple[Selector, ...]:
    """Validate and convert a list of label selectors. A duplicate raises ConfigError.

    As in MetalLB, two selectors that differ only in the order of their expressions are accepted. They are returned
    once.
    """
    found = [
        (
            selector(each, f"{path}[{number}]"),
            tuple((one.key, one.operator, frozenset(one.values)) for one in each.match_expressions),
        )
        for number, each in enumerate(raw)
    ]
    return tuple(dict.fromkeys(each for each, _ in unique(found, path)))


def selector(raw: LabelSelector, path: str) -> Selector:
    """Validate and convert a label selector, sorting its conditions so that order does not affect equality."""
    for key, value in raw.match_labels.items():
        _label(key, [value], f"{path}.matchLabels")
    found = (
        _requirement(each, f"{path}.matchExpressions[{number}]")
        for number, each in enumerate(raw.match_expressions)
    )
    expressions = sorted(found, key=lambda each: (each.key, each.operator, sorted(each.values)))
    return Selector(tuple(sorted(raw.match_labels.items())), tuple(expressions))


def _requirement(raw: Expression, path: str) -> LabelRequirement:
    _label(raw.key, raw.values, path)
    match raw.operator:
        case ("In" | "NotIn" | "Exists" | "DoesNotExist") as operator:
            if (operator in ("In", "NotIn")) != bool(raw.values):
                raise ConfigError(f"{path}: {VALUES}")
            return LabelRequirement(raw.key, operator, frozenset(unique(raw.values, f"{path}.values")))
        case _:
            raise ConfigError(f"{path}.operator: must be In, NotIn, Exists or DoesNotExist")


def _label(key: str, values: Iterable[str], path: str) -> None:
    if not is_label_name(key):
        raise ConfigError(f"{path}: {quoted(key)} must be a label name, such as example.org/rack")
    for value in values:
        if not is_label_value(value):
            raise ConfigError(
                f"{path}: {quoted(value)} must be a label value: at most 63 letters, digits and -_."
            )
