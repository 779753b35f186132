"""Copies of nested values with single parts changed, for tables of cases."""

import dataclasses

import msgspec

GONE = object()
"""As a new value, it removes the item from its tuple, list or dictionary."""


def edited(value, *changes):
    """Apply dictionaries that map a path to a new value, or to a function of the old value.

    The steps of a path are separated by spaces. Each is a field, a key, an index, `*` for all items, or
    `FIELD=A,B` for the items with one of these values. A path that leads through None changes nothing.
    """
    for each in changes:
        for path, new in each.items():
            value = _changed(value, path.split(), new)
    return value


def plus(*items):
    """A new value that appends items to a tuple or list."""
    return lambda old: type(old or ())([*(old or ()), *items])


def _changed(value, steps, new):
    if not steps:
        return new(value) if callable(new) else new
    step, *rest = steps
    if value is None:
        return None
    if isinstance(value, dict):
        keys = list(value) if step == "*" else [step]
        found = value | {key: _changed(value.get(key, {} if rest else None), rest, new) for key in keys}
        return {key: each for key, each in found.items() if each is not GONE}
    if type(value) in (tuple, list):
        items = (
            _changed(each, rest, new) if _is_meant(step, at, each) else each for at, each in enumerate(value)
        )
        return type(value)(each for each in items if each is not GONE)
    replace = msgspec.structs.replace if isinstance(value, msgspec.Struct) else dataclasses.replace
    return replace(value, **{step: _changed(getattr(value, step), rest, new)})


def _is_meant(step, index, item):
    field, equals, values = step.partition("=")
    if not equals:
        return step == "*" or int(step) == index
    return (item.get(field) if isinstance(item, dict) else getattr(item, field)) in values.split(",")
