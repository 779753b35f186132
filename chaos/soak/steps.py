"""What a schedule consists of. It is stored as JSON, one round a line."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Literal

import msgspec

from chaos.soak.site import Site


class Step(msgspec.Struct, frozen=True, omit_defaults=True):
    """An action that begins `at` seconds into its round, and undoes its fault after `seconds`."""

    at: float
    action: str
    kind: str = ""
    target: str = ""
    """A node, a Service, or nodes with commas between them."""
    seconds: float = 0.0


class Round(msgspec.Struct, frozen=True):
    """Overlapping steps, and the planned move that follows when the cluster has recovered."""

    number: int
    routed: bool
    """Whether it needs BGP and the reporter."""
    steps: tuple[Step, ...]
    move: Literal["maintenance", "restart"]
    moved_node: str


@dataclass(frozen=True, slots=True)
class Action:
    """How to play a step, and how to draw one. A `mortal` target is any node but the spared one."""

    play: Callable[[Site, Step], Awaitable[None]]
    weight: int
    target: Literal["", "node", "mortal", "nodes", "service"] = ""
    kinds: tuple[str, ...] = ("",)
    lasts: bool = True
    routed: bool = False
