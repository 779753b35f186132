"""Tracks when this node's own link last worked. A monitor whose link may be down must not accuse anyone."""

_NEVER = float("-inf")


class LinkProof:
    """Records when other hosts last answered this node, as evidence that its own link works.

    It keeps the monotonic times of the latest acks from two different members, and of the latest ARP or NDP reply.
    """

    __slots__ = ("_last", "_other", "_wire_at", "has_wire")

    def __init__(self) -> None:
        self._last = ("", _NEVER)
        self._other = ("", _NEVER)
        self._wire_at = _NEVER
        self.has_wire = False
        """Whether the application has ever reported the result of an ARP or NDP probe."""

    def record_answer(self, name: str, now: float) -> None:
        """Record a member's direct ack, which shows that this node's link works."""
        if self._last[0] != name:
            self._other = self._last
        self._last = name, now

    def record_probe_result(self, now: float, *, proven: bool) -> None:
        """Record the end of an ARP or NDP probe of a silent member.

        `proven`: the gateway or a neighbour replied during the probe, which shows that this node's link works.
        """
        self.has_wire = True
        if proven:
            self._wire_at = now

    def latest(self, *, but: str) -> float:
        """Return when any host except the member `but` last answered this node."""
        return max((self._other if self._last[0] == but else self._last)[1], self._wire_at)
