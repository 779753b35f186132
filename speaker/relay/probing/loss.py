"""Notices packet loss on the way to a neighbour, so that lost probes are not taken for a failure. Pure.

See docs/internals/relay.md#packet-loss.
"""

import math
from typing import Final, NamedTuple

LOSSY_S: Final = 30.0
"""How long a neighbour counts as lossy after a lost probe. This spans several routine probes.

With a higher value, clients wait longer for their reset if the lossy neighbour then really dies.
"""
LOSSY_MISSES: Final = 20
"""A lossy neighbour is taken to be unable to relay only after this many relay or path probes are missed in a row.

A miss counts only if another probe of the same round was answered. Under random loss, such a miss is less likely than a
reply. So loss alone causes this many in a row less than once in a million times.
"""
_SEQUENCES: Final = 2**16


class Loss(NamedTuple):
    """Detects packet loss to one address, by gaps in the sequence numbers of its replies. Late replies are ignored."""

    sequence: int = 0
    """The sequence number of the latest probe that was answered."""
    until: float = -math.inf
    """Until when the address counts as lossy, in monotonic seconds."""

    def after_reply(self, sequence: int, now: float, *, counts: bool) -> Loss:
        """Return the state after a reply.

        Skipped sequence numbers mark the address as lossy only if `counts` is true.
        """
        step = (sequence - self.sequence) % _SEQUENCES
        if counts and step > _SEQUENCES // 2:
            return self
        return Loss(sequence, now + LOSSY_S if counts and step > 1 else self.until)
