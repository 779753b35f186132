"""The events that simulated members emit."""

from dataclasses import dataclass

from gossip.outputs import Output


@dataclass(frozen=True, slots=True)
class Happening:
    """An event that a member emitted, with its time in simulated seconds since the start."""

    at: float
    member: str
    what: Output
