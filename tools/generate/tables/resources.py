"""The fields of a resource in docs/reference/resources-fields.md. The argument is a class of `specs.py`.

A row has the description that `kubectl explain` shows, followed by the field's docstring, if it has one.
A sentence of either that begins with "Left out:" moves to the column Default.
Inherited fields are left to the table of their own class.
"""

import re
from collections.abc import Iterator
from typing import Any, Final, cast

import msgspec
from msgspec import inspect

from cluster.config.resources import specs
from tools.generate import docstrings
from tools.generate.chart import SourceError
from tools.generate.tables import table

TABLES: Final = tuple(name for name in vars(specs) if name.endswith("Spec"))
_LEFT_OUT: Final = re.compile(r"Left out: (.+?)\.(?:\s|$)", re.DOTALL)


def text(name: str) -> str:
    """Return the table of one class. Raises SourceError if a field has neither a description nor a docstring."""
    return table(("Field", "Default", "Allowed", "Meaning"), _rows(getattr(specs, name), ""))


def _rows(owner: type, prefix: str) -> Iterator[tuple[str, str, str, str]]:
    written = docstrings.of_attributes(owner)
    info = cast("inspect.StructType", inspect.type_info(owner))
    for field in info.fields:
        if field.name not in owner.__annotations__:
            continue
        kind, keywords = _unwrapped(field.type)
        is_list = isinstance(kind, inspect.VarTupleType)
        inner = _own_class(kind)
        own = " ".join(filter(None, (keywords.get("description"), written.get(field.name))))
        meaning = own or (inner.__doc__ if inner else None)
        if not meaning:
            raise SourceError(f"{specs.__name__}.{owner.__name__}: describe {field.name}")
        path = prefix + field.encode_name
        default, meaning = _split_default(field, meaning)
        yield f"`{path}`", default, _allowed(kind, keywords), meaning
        if inner:
            yield from _rows(inner, f"{path}[]." if is_list else f"{path}.")


def _unwrapped(kind: inspect.Type) -> tuple[inspect.Type, dict[str, Any]]:
    """Return a type without its None and its metadata, and the metadata's OpenAPI keywords."""
    match kind:
        case inspect.Metadata():
            inner, keywords = _unwrapped(kind.type)
            return inner, keywords | (kind.extra_json_schema or {})
        case inspect.UnionType():
            return _unwrapped(next(each for each in kind.types if not isinstance(each, inspect.NoneType)))
        case _:
            return kind, {}


def _own_class(kind: inspect.Type) -> type | None:
    """Return the class of `specs.py` that a field or its entries have. The page explains selectors once, in words."""
    if isinstance(kind, inspect.VarTupleType):
        kind, _ = _unwrapped(kind.item_type)
    if isinstance(kind, inspect.StructType) and kind.cls.__module__ == specs.__name__:
        return kind.cls
    return None


def _split_default(field: inspect.Field, meaning: str) -> tuple[str, str]:
    """Return a field's default, and its meaning without that."""
    if field.required:
        return "required", meaning
    if stated := _LEFT_OUT.search(meaning):
        return stated[1], meaning.replace(stated[0], "")
    if isinstance(field.default, int):
        value = msgspec.json.encode(field.default).decode()
        return f"`{value}`", meaning.replace(f"; {value} if left out", "")
    return "", meaning


def _allowed(kind: inspect.Type, keywords: dict[str, Any]) -> str:
    match kind:
        case inspect.IntType(ge=int(least), le=int(most)):
            return f"{least:,} to {most:,}"
        case inspect.VarTupleType(max_length=int(most)):
            return f"up to {most:,} entries"
        case _:
            return " or ".join(f"`{value}`" for value in keywords.get("enum", ()))
