"""The table of a JSON document's fields, from the attribute docstrings of the Struct that defines it.

The argument is the dotted name of the class. The fields of a nested Struct follow the field that holds it, as
`ring.alive`, `peers[].state` or, in a mapping, `owners.*.node`. Paths after the word `except` are not opened,
because another table has their fields:

    structs speaker.status.SpeakerStatus except ring peers[]

A docstring is Markdown, and its links start from docs/reference.
"""

import dataclasses
import pkgutil
from collections.abc import Iterator, Mapping
from types import UnionType
from typing import Annotated, Any, TypeAliasType, Union, get_args, get_origin, get_type_hints

import msgspec

from tools.generate import docstrings
from tools.generate.chart import SourceError
from tools.generate.tables import table


def text(argument: str) -> str:
    """Return the table of one class. Raises SourceError if a field has no docstring."""
    name, _, closed = argument.partition(" except ")
    rows = _rows(pkgutil.resolve_name(name), "", frozenset(closed.split()), {})
    return table(("Field", "Content"), ((f"`{path}`", content) for path, content in rows))


def _rows(
    owner: type, prefix: str, closed: frozenset[str], seen: dict[type, str]
) -> Iterator[tuple[str, str]]:
    """Yield the path and the text of each field. `seen` has the path under which a class was first opened."""
    for name, content, annotation in _fields(owner):
        suffix, inner = _nested(annotation) or ("", None)
        path = prefix + name + suffix
        shown = path.removesuffix(".*")
        if inner is None or shown in closed:
            yield shown, content
        elif inner in seen:
            yield shown, f"{content} It has the fields of `{seen[inner]}`."
        else:
            seen[inner] = path
            yield shown, content
            yield from _rows(inner, f"{path}.", closed, seen)


def _fields(owner: type[Any]) -> Iterator[tuple[str, str, object]]:
    """Yield the JSON name, the docstring and the type of each public field."""
    if issubclass(owner, msgspec.Struct):
        fields = [(each.name, each.encode_name, each.type) for each in msgspec.structs.fields(owner)]
    else:
        hints = get_type_hints(owner)
        fields = [(each.name, each.name, hints[each.name]) for each in dataclasses.fields(owner)]
    written: dict[str, str] = {}
    for base in filter(_is_object, reversed(owner.__mro__)):
        written |= docstrings.of_attributes(base)
    public = [field for field in fields if not field[0].startswith("_")]
    if missing := [name for name, _, _ in public if name not in written]:
        raise SourceError(
            f"{owner.__module__}.{owner.__name__}: write a docstring below {', '.join(missing)}"
        )
    return ((encoded, written[name], annotation) for name, encoded, annotation in public)


def _nested(annotation: object) -> tuple[str, type] | None:
    """Return the class of the objects that a field of this type holds, after the path's suffix that leads to them."""
    origin, arguments = get_origin(annotation), get_args(annotation)
    if isinstance(annotation, TypeAliasType):
        return _nested(annotation.__value__)
    if isinstance(plain := origin or annotation, type) and _is_object(plain):
        return "", plain
    if origin is Annotated:
        return _nested(arguments[0])
    found = next(filter(None, map(_nested, arguments)), None)
    if found is None or origin in (Union, UnionType):
        return found
    step = ".*" if isinstance(origin, type) and issubclass(origin, Mapping) else "[]"
    return step + found[0], found[1]


def _is_object(kind: type) -> bool:
    """Whether msgspec encodes this class as an object with named fields."""
    if issubclass(kind, msgspec.Struct):
        return kind is not msgspec.Struct and not kind.__struct_config__.array_like
    return dataclasses.is_dataclass(kind)
