"""Finds keys and passwords in objects, so that no output shows them. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterator
from itertools import pairwise
from typing import Final

from vipring.migrate.metallb import SAVED, unpacked
from vipring.migrate.objects import CRD, LAST_APPLIED, Tree

_WORD: Final = r"(?:(?<![a-z])(?:api)?key|secret|passw(?:or)?d|(?<![a-z])pass|token|credentials?)"
_NAME: Final = re.compile(rf"{_WORD}$", re.IGNORECASE)
"""Names of variables and flags whose value is secret. Those that end in `path` or `name` only refer to one."""
_NAMES_A_SECRET: Final = ("--webhook-secret",)
_IN_TEXT: Final = re.compile(
    rf"(?:(?<!-webhook-){_WORD}=|-secret-key\s+|(?:^|\s)password\s+|://[^/\s:@]*:(?=[^/\s@]+@))[\"']?([^\s\"']+)",
    re.IGNORECASE,
)


def secrets_in(tree: Tree) -> set[str]:
    """The keys and passwords of an object, also in `last-applied-configuration` and in what a move has saved."""
    if tree["kind"] == "Secret" and tree["metadata"]["name"] == SAVED:
        saved = unpacked(tree)
        trees = (saved.daemon_set, saved.deployment, *saved.leftovers, *saved.frr_daemons)
        return set().union(*map(secrets_in, trees))
    return set() if tree["kind"] == CRD else set(filter(None, _walk(tree)))


def redacted(text: str, secrets: Collection[str]) -> str:
    """A message of the API server, which may quote an object, without these secrets."""
    forms = {form for each in secrets for form in (each, each.strip(), json.dumps(each)[1:-1]) if form}
    for form in sorted(forms, key=len, reverse=True):
        text = text.replace(form, "(hidden)")
    return text


def _walk(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield from _IN_TEXT.findall(value)
    elif isinstance(value, list):
        for flag, word in pairwise(map(str, value)):
            if flag.startswith("-") and _NAME.search(flag) and flag not in _NAMES_A_SECRET:
                yield word
        for each in value:
            yield from _walk(each)
    elif isinstance(value, dict):
        if _NAME.search(str(value.get("name"))):
            yield str(value.get("value") or "")
        yield str(value.get("password") or "")
        for key, inner in value.items():
            yield from _walk(_decoded(inner) if key == LAST_APPLIED else inner)


def _decoded(text: str) -> object:
    try:
        return json.loads(text)
    except ValueError:
        return text
