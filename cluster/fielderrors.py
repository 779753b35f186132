"""Rewrites msgspec's validation errors as messages for users. Pure."""

import re
from typing import Final

from cluster.text import quoted, shown

_PLACED: Final = re.compile(r"(.*?)(?: - at (?:`key` in )?`\$\.?(.*)`)?", re.DOTALL)
_EXPECTED: Final = re.compile(r"Expected `(\w+)[^`]*`, got `(\w+)[^`]*`")
_BOUND: Final = re.compile(r"Expected `(int|str|array)`(?: of length)? ([<>])= (-?\d+)")
_FIELD: Final = re.compile(r"Object (contains unknown|missing required) field `(.*)`", re.DOTALL)
_BOUNDS: Final = {"int": "be {} {}", "str": "have {} {} characters", "array": "list {} {}"}
_KINDS: Final = {
    "int": "a whole number",
    "float": "a number with a point",
    "str": "text",
    "bool": "true or false",
    "array": "a list",
    "object": "a mapping",
}


def in_words(error: str, below: str = "") -> str:
    """Rewrite a msgspec validation error as `field.path: problem`.

    `below` is the path's prefix if only a part of an object was decoded.
    """
    placed = _PLACED.fullmatch(error)
    assert placed is not None
    what = placed[1]
    path = ".".join(filter(None, (below, placed[2]))) or "the object"
    if found := _EXPECTED.fullmatch(what):
        allowed, given = (_KINDS.get(word, word) for word in found.groups())
        return f"{path}: must be {allowed}, is {given}"
    if found := _BOUND.fullmatch(what):
        return f"{path}: must " + _BOUNDS[found[1]].format(
            "at most" if found[2] == "<" else "at least", found[3]
        )
    if found := _FIELD.fullmatch(what):
        if found[1] == "missing required":
            return f"{path}.{found[2]}: is missing"
        name = quoted(found[2], only_ascii=True)
        return f"{path}: unknown field {name}: docs/reference/resources-fields.md lists all fields"
    return shown(error)
