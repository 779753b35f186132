"""Every kind of finding. Pure.

Commands, page and alerts share the ids. An id is the name of a `Kind` in one of the `MODULES`. The docstring below it
is its entry in docs/reference/trouble.md, which `make generate` writes. That text is Markdown, and its links start
from that page. A table's row or a list's item continues on indented lines.
"""

from collections.abc import Iterable
from typing import Final

import msgspec

from vipring.health.catalog import addresses, advice, caveats, cluster, environment, processes, relay
from vipring.health.catalog.kinds import Kind, Severity

MANUAL: Final = "docs/reference/trouble.md"
MODULES: Final = (cluster, environment, processes, addresses, caveats, relay, advice)
CATALOG: Final[frozendict[str, Kind]] = frozendict(
    (name, kind) for module in MODULES for name, kind in vars(module).items() if isinstance(kind, Kind)
)
"""The kinds by id, in the order of `MODULES` and of their definitions.

Causes stand before their consequences. Findings of equal severity are shown in this order.
"""


class Finding(msgspec.Struct, frozen=True, kw_only=True):
    """One diagnosed problem. Its texts may contain user input, so they must never be rendered as markup."""

    id: str
    """The finding's name, which is a heading of [Messages and findings](trouble.md)."""
    severity: Severity
    """`error`, `warning` or `note`."""
    object: str
    """What is at fault, such as `node n3` or `pool default`."""
    node: str = ""
    """The node at fault, if there is exactly one."""
    cause: str
    """What is wrong, in words."""
    remedy: str
    """What to do about it."""
    manual: str
    """The link to the finding's entry."""
    nodes: tuple[str, ...] = ()
    """All nodes at fault."""
    services: tuple[str, ...] = ()
    """The affected Services."""
    passing: bool = False
    """True for a state that ends by itself or with planned work. `status --wait` waits for its end."""

    @property
    def may_hide_faults(self) -> bool:
        """Whether this says that a check which can find a warning or an error lacked its data."""
        return CATALOG[self.id].blind and self.severity != "note"


def manual(kind: str) -> str:
    """Return the link to the manual's section for a finding id."""
    return f"{MANUAL}#{kind.lower()}"


def finding(
    kind: str,
    what: str,
    cause: str,
    remedy: str,
    *,
    nodes: Iterable[str] = (),
    services: Iterable[str] = (),
    severity: Severity | None = None,
) -> Finding:
    """A finding of a kind in the catalog, about the object `what`. `severity` replaces the usual one."""
    at_fault = tuple(sorted(set(nodes)))
    return Finding(
        id=kind,
        severity=severity or CATALOG[kind].severity,
        object=what,
        node=at_fault[0] if len(at_fault) == 1 else "",
        cause=cause,
        remedy=remedy,
        manual=manual(kind),
        nodes=at_fault,
        services=tuple(sorted(set(services))),
        passing=CATALOG[kind].passing,
    )
