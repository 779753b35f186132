"""Posts Kubernetes Events about BGP sessions that stay down. Sans-IO."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from speaker.bgp.readiness import OwnSession
from speaker.debounce import Debouncer

DOWN_S: Final = 30.0
"""How long a BGP session must stay down before an Event is posted. A restarting router is usually back sooner."""
RECOVERED_S: Final = 5.0
"""How long a BGP session must stay up to count as recovered. A flapping session counts as continuously down."""


class SessionEvents:
    """Posts a Kubernetes Event when a BGP session stays down, and another when it recovers.

    `record` posts an Event, given its type, reason and message. It returns False if the call must be repeated.
    """

    def __init__(self, record: Callable[[str, str, str], bool]) -> None:
        self._record = record
        self._down: Debouncer[str] = Debouncer(settled_s=DOWN_S)
        self._warned: set[str] = set()

    def tick(self, sessions: Iterable[OwnSession], now: float) -> None:
        """Post the Events that are due. Call it a few times a second with all sessions. `now` is monotonic seconds."""
        every = {each.peer: each for each in sessions}
        down = {peer: each for peer, each in every.items() if each.up_s is None or each.up_s < RECOVERED_S}

        def warn(peer: str) -> bool:
            error = down[peer].error or "no answer"
            posted = self._record(
                "Warning", "bgpSessionDown", f"the BGP session with {peer} stays down: {error}"
            )
            if posted:
                self._warned.add(peer)
            return posted

        self._down.tick(down, now, warn)
        for peer in sorted(self._warned - down.keys()):
            self._warned.remove(peer)
            if peer in every:
                self._record("Normal", "bgpSessionUp", f"the BGP session with {peer} is established")
