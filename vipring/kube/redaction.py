"""Finds keys and passwords in objects, so that no output shows them. Pure."""

import json
import re
from collections.abc import Collection, Iterable, Iterator
from functools import lru_cache
from itertools import pairwise
from typing import Final

from vipring.kube.objects import CRD, LAST_APPLIED, Tree

_WORD: Final = r"(?:(?<![a-z])(?:api)?key|secret|passw(?:or)?d|(?<![a-z])pass|token|credentials?)"
_NAME: Final = re.compile(rf"{_WORD}$", re.IGNORECASE)
"""Names of variables and flags whose value is secret. Those that end in `path` or `name` only refer to one."""
_NAMES_A_SECRET: Final = ("--webhook-secret",)
_FLAG: Final = re.compile(r"(-[\w.-]+)=(.*)", re.DOTALL)
_IN_TEXT: Final = re.compile(
    rf"((?<!-webhook-)(?:secret.)?{_WORD}(?==)|-secret-key(?=\s)|(?:^|\s)password(?=\s)|://[^/\s:@]*(?=:[^/\s@]+@))"
    r"""(?:[=:]|\s+)(?:"([^"\n]+)"|'([^'\n]+)'|["']?([^\s"']+))""",
    re.IGNORECASE,
)
_MAY_BE_FILE: Final = re.compile(r"(?<!secret.)(?<!api)(?<!api.)key$|credentials?$", re.IGNORECASE)
_PATH: Final = re.compile(r"/[a-z._-]{3,}/[\w./-]+")
"""Matches a file path. The pattern is strict, because a base64 key can also begin with a slash."""
_VARIABLE: Final = re.compile(r"\$\(([\w.-]+)\)")


def secrets_in(tree: Tree) -> set[str]:
    """The keys and passwords of an object, also in `last-applied-configuration`."""
    return set() if tree["kind"] == CRD else set(filter(None, _walk(tree)))


def redacted(text: str, secrets: Collection[str]) -> str:
    """Replace each of `secrets` in `text` by "(hidden)". API server messages, for example, may quote an object."""
    forms = {
        form for secret in secrets for form in (secret, secret.strip(), json.dumps(secret)[1:-1]) if form
    }
    for form in sorted(forms, key=len, reverse=True):
        text = text.replace(form, "(hidden)")
    return text


def _walk(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield from _in_text(value)
    elif isinstance(value, list):
        for name, word in pairwise(value):
            if isinstance(name, str) and _is_secret_flag(name):
                yield _unless_path(name, str(word))
        for item in value:
            yield from _walk(item)
    elif isinstance(value, dict):
        if value.get("value") and _NAME.search(name := str(value.get("name"))):
            yield _unless_path(name, str(value["value"]))
        if password := value.get("password"):
            yield str(password)
        for key, inner in value.items():
            found = _walk(_decoded(inner) if key == LAST_APPLIED else inner)
            yield from _resolved(found, value.get("env")) if key in ("command", "args", "env") else found


@lru_cache(maxsize=1024)
def _in_text(text: str) -> tuple[str, ...]:
    """Return the secrets in one string. The search is slow, and objects of one kind share most of their strings."""
    if (flag := _FLAG.fullmatch(text)) and _is_secret_flag(flag[1]):
        return (_unless_path(flag[1], flag[2]),)
    return tuple(_unless_path(name, "".join(forms)) for name, *forms in _IN_TEXT.findall(text))


def _is_secret_flag(word: str) -> bool:
    return (
        word.startswith("-") and "=" not in word and bool(_NAME.search(word)) and word not in _NAMES_A_SECRET
    )


def _unless_path(name: str, value: str) -> str:
    return "" if _MAY_BE_FILE.search(name) and _PATH.fullmatch(value) else value


def _resolved(secrets: Iterable[str], env: object) -> Iterator[str]:
    """Yield the secrets, following each `$(NAME)` reference to its value in the container's `env`."""
    variables = [variable for variable in env if isinstance(variable, dict)] if isinstance(env, list) else []
    values = {str(variable.get("name")): str(variable.get("value") or "") for variable in variables}
    left = list(secrets)
    while left:
        secret = left.pop()
        for name in _VARIABLE.findall(secret):
            # Each variable is followed only once, because references can form a loop.
            left.append(values.get(name, ""))
            values.pop(name, None)
        if _VARIABLE.sub("", secret):
            yield secret


def _decoded(text: str) -> object:
    try:
        return json.loads(text)
    except ValueError:
        return text
