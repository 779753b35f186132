"""Serves `GET /members`: a request waits until the document changes, so that a reporter hears of a death at once."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Mapping

import anyio
import msgspec

from gossip.member import MemberView
from gossip.outputs import MembershipEvent
from speaker.liveness import PROBE_AGAIN_S, PROBE_GAP_S, WAIT_S, Liveness, Members
from speaker.ring.table import MemberTable


class MembersPage:
    """`table` has the ring's members. `probe` probes one by ARP or NDP, and the result comes to `probed`."""

    def __init__(
        self,
        liveness: Liveness,
        table: MemberTable,
        probe: Callable[[MemberView], None],
    ) -> None:
        self._liveness = liveness
        self._table = table
        self._probe = probe
        self._changed = anyio.Event()
        self._kept: tuple[Members, bytes] | None = None
        self._kept_until = -math.inf

    def heard(self, event: MembershipEvent) -> None:
        """Take in an event of the ring."""
        self._liveness.heard(event)
        self._wake()

    def probed(self, *, link_proven: bool) -> None:
        """A probe of any member has ended."""
        self._liveness.probed(link_proven=link_proven)
        self._wake()

    async def body(self, params: Mapping[str, str]) -> bytes:
        """With the parameter `after`, it waits for another revision, or for WAIT_S."""
        with anyio.move_on_after(WAIT_S):
            while True:
                found, _ = self._document()
                if found.revision != params.get("after"):
                    break
                with anyio.move_on_after(PROBE_AGAIN_S if found.dead and len(found.alive) == 1 else None):
                    await self._changed.wait()
        return self._document()[1]

    def _document(self) -> tuple[Members, bytes]:
        """All requests share it until the next event. It also expires, so that requests keep the gateway probed."""
        now = time.monotonic()
        if self._kept is None or now >= self._kept_until:
            if (view := self._liveness.to_probe(self._table, now)) is not None:
                self._probe(view)
            found = self._liveness.document(self._table)
            self._kept, self._kept_until = (found, msgspec.json.encode(found)), now + PROBE_GAP_S
        return self._kept

    def _wake(self) -> None:
        self._kept = None
        self._changed.set()
        self._changed = anyio.Event()
