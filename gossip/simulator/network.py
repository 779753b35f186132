"""The simulated network's model of delay, loss, loss bursts, duplication and reordering."""

import random
from collections.abc import Callable
from typing import Annotated, Literal

import msgspec

Share = Annotated[float, msgspec.Meta(ge=0.0, le=1.0)]
"""A probability."""

Seconds = Annotated[float, msgspec.Meta(ge=0.0, le=86_400.0)]
"""A time span or a moment after the start of a plan."""


class Latency(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """The one-way delay: `least_s` plus a random part."""

    least_s: Seconds = 0.0003
    spread_s: Seconds = 0.0004
    """The scale of the delay's random part: its width if uniform, its mean if exponential, or its median if lognormal.
    The lognormal sigma is 1, so one packet in 100 takes ten times as long.
    """
    shape: Literal["uniform", "exponential", "lognormal"] = "uniform"

    def sampler(self, rng: random.Random) -> Callable[[], float]:
        """A function that draws one delay."""
        least = self.least_s
        spread = self.spread_s
        draw = rng.random
        if not spread:
            return lambda: least
        match self.shape:
            case "uniform":
                return lambda: least + spread * draw()
            case "exponential":
                return lambda: least + rng.expovariate(1.0 / spread)
            case "lognormal":
                return lambda: least + spread * rng.lognormvariate(0.0, 1.0)


class Bursts(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """Loss bursts on a member's link (Gilbert model): good and bad periods of random length alternate."""

    every_s: Annotated[float, msgspec.Meta(gt=0.0, le=86_400.0)] = 60.0
    """The mean time between two loss bursts."""
    last_s: Annotated[float, msgspec.Meta(gt=0.0, le=86_400.0)] = 0.5
    """The mean duration of a loss burst."""
    loss: Share = 1.0
    """The fraction of datagrams lost during a burst, in each direction."""


class Network(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """The network's delay and loss. Delay and partitions also affect streams, but random loss does not."""

    latency: Latency = Latency()
    loss: Share = 0.0
    """Share of the datagrams that vanish."""
    bursts: Bursts | None = None
    duplicate: Share = 0.0
    """Share of the datagrams that arrive twice."""
    reorder: Share = 0.0
    """Share of the datagrams that take `reorder_s` longer, so that later ones overtake them."""
    reorder_s: Seconds = 0.005


class Link:
    """The network port of one host."""

    __slots__ = ("_bad", "_switches_at", "loss_in", "loss_out", "side")

    def __init__(self) -> None:
        self.side = 0
        """The number of the network partition that this link belongs to."""
        self.loss_in = 0.0
        """The fraction of incoming datagrams that this link drops. At 1, TCP streams fail too."""
        self.loss_out = 0.0
        self._bad = False
        self._switches_at = 0.0

    def draw_loss(self, bursts: Bursts, rng: random.Random, now: float) -> bool:
        """Advance the link's loss bursts to `now`, and decide at random whether one of them loses a datagram."""
        while self._switches_at <= now:
            begun = not self._switches_at
            start = now if begun else self._switches_at
            self._bad = not self._bad and not begun
            mean = bursts.last_s if self._bad else bursts.every_s
            self._switches_at = start + rng.expovariate(1.0 / mean)
        return self._bad and rng.random() < bursts.loss

    def carries_streams_to(self, other: Link) -> bool:
        """Whether TCP data can flow between this link and `other`."""
        deaf = max(self.loss_in, self.loss_out, other.loss_in, other.loss_out) >= 1.0
        return self.side == other.side and not deaf
