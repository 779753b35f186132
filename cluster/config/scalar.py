"""A leaf of the tree that document.py builds. It stands apart, so that its users need not load the YAML library."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Scalar:
    """A scalar as written; `plain` means without quotes."""

    text: str
    plain: bool
