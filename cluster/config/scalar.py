"""The leaf type of the YAML tree in document.py. It is separate, so that importing it does not load PyYAML."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Scalar:
    """A YAML scalar in its original spelling. `plain` is true if it is unquoted."""

    text: str
    plain: bool
