"""Finds out which BGP sessions the speakers of other nodes have: from their metrics, else from their ServiceBGPStatus objects."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

import anyio
import httpx2

from cluster.client import ApiClient
from cluster.config.resources.kinds import BGP_STATUS
from cluster.config.resources.statuses import BgpStatus
from cluster.errors import ClusterError
from cluster.objects import Object
from speaker.bgp.readiness import OtherSession
from speaker.reports import node_label

AT_ONCE: Final = 16
"""Speakers that are asked at the same time."""
TIMEOUT_S: Final = 3.0
_SESSION_UP: Final = "metallb_bgp_session_up"
_PREFIXES: Final = "metallb_bgp_announced_prefixes_total"
_LONGEST_PAGE: Final = 16 * 2**20


class _Reported(Object, frozen=True):
    status: BgpStatus = BgpStatus()


def sessions_in(node: str, metrics: Iterable[str]) -> list[OtherSession]:
    """The established sessions in lines of a speaker's `/metrics`. MetalLB has the same names. Raises ValueError, OverflowError."""
    from prometheus_client.parser import text_string_to_metric_families

    text = "\n".join(line for line in metrics if line.startswith((_SESSION_UP, _PREFIXES)))
    values = {
        (sample.name, sample.labels.get("peer", "")): sample.value
        for family in text_string_to_metric_families(text)
        for sample in family.samples
    }
    return [
        OtherSession(node, peer, int(values.get((_PREFIXES, peer), 0)))
        for (name, peer), value in sorted(values.items())
        if name == _SESSION_UP and value > 0
    ]


class Survey:
    """Asks other speakers on their HTTP `port`. `silent` are the nodes of the last survey that did not answer there."""

    def __init__(self, client: ApiClient, *, namespace: str, port: int) -> None:
        self._client = client
        self._namespace = namespace
        self.port = port
        self.silent: list[str] = []

    async def first(
        self, hosts: Mapping[str, str], wanted: Callable[[OtherSession], bool]
    ) -> OtherSession | None:
        """A wanted session of one of these nodes. `hosts` has each node's address, empty if unknown."""
        self.silent = []
        nodes = list(hosts)
        for first in range(0, len(nodes), AT_ONCE):
            batch = nodes[first : first + AT_ONCE]
            answers: dict[str, list[OtherSession]] = {}
            # No TLS is spoken, and loading the trust store would cost memory for good.
            async with (
                httpx2.AsyncClient(trust_env=False, verify=False) as http,
                anyio.create_task_group() as tasks,
            ):
                for node in batch:
                    tasks.start_soon(self._scrape, http, node, hosts[node], answers)
            silent = [node for node in batch if node not in answers]
            self.silent += silent
            sessions = [
                *(each for node in batch for each in answers.get(node, ())),
                *await self._reported(silent),
            ]
            if (found := next(filter(wanted, sessions), None)) is not None:
                return found
        return None

    async def _scrape(
        self, http: httpx2.AsyncClient, node: str, host: str, answers: dict[str, list[OtherSession]]
    ) -> None:
        if not host:
            return
        page = bytearray()
        try:
            with anyio.fail_after(TIMEOUT_S):
                url = httpx2.URL(scheme="http", host=host, port=self.port, path="/metrics")
                async with http.stream("GET", url) as response:
                    async for chunk in response.raise_for_status().aiter_raw():
                        page += chunk
                        if len(page) > _LONGEST_PAGE:
                            return
            answers[node] = sessions_in(node, page.decode(errors="replace").splitlines())
        except (httpx2.HTTPError, httpx2.InvalidURL, TimeoutError, ValueError, OverflowError):
            return

    async def _reported(self, nodes: Sequence[str]) -> list[OtherSession]:
        """Where a firewall closes the port between the nodes. Only resources have such objects, and only for announced Services."""
        if not nodes:
            return []
        selector = f"metallb.io/node in ({','.join(map(node_label, nodes))})"
        try:
            page = await self._client.list_page(
                BGP_STATUS.path(self._namespace), _Reported, label_selector=selector
            )
        except ClusterError:
            return []
        return [
            OtherSession(each.status.node, peer, routes=1)
            for each in page.items
            for peer in each.status.peers
        ]
