"""Phrases and forms that several findings share. Pure."""

from collections.abc import Iterable, Sequence
from typing import Final

from cluster.text import few
from vipring.health.catalog import Finding, finding
from vipring.health.catalog.kinds import Severity

WAIT: Final = "wait with `vipring status --wait`"
"""The remedy text for transient states."""


def grouped(pairs: Iterable[tuple[str, str]]) -> list[tuple[str, list[str]]]:
    """Group (cause, name) pairs by cause, with the largest group first."""
    names: dict[str, list[str]] = {}
    for cause, name in pairs:
        names.setdefault(cause, []).append(name)
    return sorted(names.items(), key=lambda each: -len(each[1]))


def plural(noun: str, count: int) -> str:
    """Return the noun in the plural, unless `count` is 1."""
    return noun if count == 1 else noun + ("es" if noun.endswith("s") else "s")


def counted(count: int, noun: str) -> str:
    """Format a count with its noun, such as `1 node` or `2 addresses`."""
    return f"{count} {plural(noun, count)}"


def named(noun: str, names: Sequence[str]) -> str:
    """Format a noun with a short list of names, such as `node n1` or `nodes n1, n2, n3 and 4 more`."""
    return f"{plural(noun, len(names))} {few(names)}"


def of_nodes(
    kind: str, nodes: Sequence[str], cause: str, remedy: str, severity: Severity | None = None
) -> Finding:
    """A finding about these nodes, which are at fault."""
    return finding(kind, named("node", nodes), cause, remedy, nodes=nodes, severity=severity)


def of_services(
    kind: str, keys: Sequence[str], cause: str, remedy: str, severity: Severity | None = None
) -> Finding:
    """A finding about these Services, which are affected."""
    return finding(kind, named("Service", keys), cause, remedy, services=keys, severity=severity)
