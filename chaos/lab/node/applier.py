"""Keeps a node's nftables rules equal to what the API says. The rules themselves are dataplane.py's."""

from collections.abc import Callable

import anyio

from chaos.lab.errors import LabError
from chaos.lab.node.conntrack import forget_stale
from chaos.lab.node.dataplane import TABLE, rules, udp_targets
from chaos.lab.objects.services import EndpointSlice, Service
from chaos.lab.plan import NodePlan
from chaos.lab.tools import nft
from cluster.api.watch import Change, Deleted, Synced, Upserted
from cluster.api.wire import KubeObject

# Many changes come together; one transaction serves them all.
_SETTLE_S = 0.05
_REST = 4
"""The pause after a transaction, as a multiple of its own time.

Without it, changes of hundreds of Services would keep all processors busy. kube-proxy waits for a second
(`minSyncPeriod`).
"""
_RETRY_S = 1.0


class Applier:
    """Keeps a node's rules equal to what the API says: one transaction for each batch of changes."""

    def __init__(
        self, node: NodePlan, *, note: Callable[[str], None], ipv6: bool = True, table: str = TABLE
    ) -> None:
        self._node = node
        self._ipv6 = ipv6
        self._table = table
        self._note = note
        self._services: dict[str, Service] = {}
        self._slices: dict[str, EndpointSlice] = {}
        self._synced = 0
        self._changed = anyio.Event()
        self._written = ""

    def on_service(self, change: Change[Service]) -> None:
        """Handler of the Service reflector."""
        self._take(change, self._services)

    def on_slice(self, change: Change[EndpointSlice]) -> None:
        """Handler of the EndpointSlice reflector."""
        self._take(change, self._slices)

    def _take[K: KubeObject](self, change: Change[K], store: dict[str, K]) -> None:
        match change:
            case Upserted(obj=found):
                store[found.metadata.key] = found
            case Deleted(obj=found):
                store.pop(found.metadata.key, None)
            case Synced():
                self._synced += 1
        self._changed.set()

    async def run(self) -> None:
        """Apply changes until cancelled. Nothing is applied before both lists are known."""
        while True:
            await self._changed.wait()
            await anyio.sleep(_SETTLE_S)
            self._changed = anyio.Event()
            if self._synced < 2:
                continue
            text = rules(
                self._services.values(), self._slices.values(), self._node, ipv6=self._ipv6, table=self._table
            )
            if text == self._written:
                continue
            try:
                began = anyio.current_time()
                await nft(text)
                self._written = text
                took_s = anyio.current_time() - began
                targets = udp_targets(
                    self._services.values(), self._slices.values(), self._node, ipv6=self._ipv6
                )
                if targets:
                    forget_stale(targets)
                await anyio.sleep(_REST * took_s)
            except (LabError, OSError) as error:
                self._note(f"data path: {error}")
                self._changed.set()
                await anyio.sleep(_RETRY_S)
