"""Serves `GET /members`: a request waits until the document changes, so that a reporter hears of a death at once."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping

import anyio
import msgspec

from gossip.member import MemberView
from gossip.outputs import MembershipEvent
from speaker.liveness import PROBE_AGAIN_S, WAIT_S, Liveness


class MembersPage:
    """`table` returns the ring's members. `probe` probes one by ARP or NDP, and the result comes to `probed`."""

    def __init__(
        self,
        liveness: Liveness,
        table: Callable[[], Mapping[str, MemberView]],
        probe: Callable[[MemberView], None],
    ) -> None:
        self._liveness = liveness
        self._table = table
        self._probe = probe
        self._changed = anyio.Event()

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
                if (view := self._liveness.to_probe(self._table(), time.monotonic())) is not None:
                    self._probe(view)
                found = self._liveness.document(self._table())
                if found.revision != params.get("after"):
                    break
                with anyio.move_on_after(PROBE_AGAIN_S if found.dead and len(found.alive) == 1 else None):
                    await self._changed.wait()
        return msgspec.json.encode(self._liveness.document(self._table()))

    def _wake(self) -> None:
        self._changed.set()
        self._changed = anyio.Event()
