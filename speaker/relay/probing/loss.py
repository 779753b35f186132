"""Notices packet loss on the way to a neighbour, so that lost probes are not taken for a failure. Pure.

See docs/decisions/114-lossy-and-frozen-neighbours.md.
"""

from __future__ import annotations

import math
from typing import Final, NamedTuple

LOSSY_S: Final = 30.0
"""How long a neighbour counts as lossy after a lost probe.

It spans several routine probes. With a higher value, clients wait longer for their reset if the link then fails.
"""
LOSSY_MISSES: Final = 20
"""A lossy neighbour fails a relay probe or a path probe after this many misses in a row.

A miss counts only if another probe of the same round was answered. At any rate of random loss, that is less likely than
an answer to the probe itself. So loss causes this many misses less than once in a million times.
"""
_SEQUENCES: Final = 2**16


class Loss(NamedTuple):
    """Finds gaps in the sequence numbers of one address's replies. A late reply leaves no gap."""

    sequence: int = 0
    """The latest round of probes that was answered."""
    until: float = -math.inf
    """Until when the address counts as lossy, in monotonic seconds."""

    def after_reply(self, sequence: int, now: float, *, counts: bool) -> Loss:
        """Return the state after a reply. A gap before it is ignored unless it `counts`."""
        step = (sequence - self.sequence) % _SEQUENCES
        if counts and step > _SEQUENCES // 2:
            return self
        return Loss(sequence, now + LOSSY_S if counts and step > 1 else self.until)
