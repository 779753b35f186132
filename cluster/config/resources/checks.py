"""Checks that several kinds share: a spec's fields, lists without repeats, label selectors. All raise ConfigError."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from typing import TypeVar

import msgspec

from cluster.config.model import LabelRequirement, Selector
from cluster.config.resources.fields import VALUES, Expression, LabelSelector
from cluster.config.resources.kinds import Resource
from cluster.config.values import is_label_name, is_label_value
from cluster.errors import ConfigError
from cluster.fielderrors import in_words
from cluster.text import quoted

T = TypeVar("T")
H = TypeVar("H", bound=Hashable)


def spec_of(resource: Resource, model: type[T]) -> T:
    """The object's `spec`, if it has the fields and bounds of the Struct."""
    try:
        return msgspec.convert(resource.spec, model)
    except msgspec.ValidationError as error:
        raise ConfigError(in_words(str(error), "spec")) from None


def unique(entries: Iterable[H], path: str) -> tuple[H, ...]:
    """The entries of a list, if none comes twice."""
    seen: dict[H, int] = {}
    for number, entry in enumerate(entries):
        if seen.setdefault(entry, number) != number:
            raise ConfigError(f"{path}[{number}]: is a duplicate of entry {seen[entry]}: must be listed once")
    return tuple(seen)


def selectors(raw: Iterable[LabelSelector], path: str) -> tuple[Selector, ...]:
    """A list of selectors. As in MetalLB, two with the same conditions in another order are no duplicates; they count once."""
    found = [
        (
            selector(each, f"{path}[{number}]"),
            tuple((one.key, one.operator, frozenset(one.values)) for one in each.match_expressions),
        )
        for number, each in enumerate(raw)
    ]
    return tuple(dict.fromkeys(each for each, _ in unique(found, path)))


def selector(raw: LabelSelector, path: str) -> Selector:
    """One selector. Two that say the same in another order are equal."""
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
