"""Finds the BGP sessions of other speakers.

It reads their metrics or /status, or else their ServiceBGPStatus objects.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

import anyio
import httpx2
import msgspec

from cluster.api.client import ApiClient
from cluster.config.resources.kinds import BGP_STATUS
from cluster.config.resources.statuses import BgpStatus
from cluster.errors import ClusterError
from cluster.objects import Object, Pod
from speaker.bgp.names import ESTABLISHED
from speaker.bgp.readiness import OtherSession
from speaker.nodelabel import node_label
from speaker.ring.compatibility import speaker_of
from speaker.status import BRIEF, PeerStatus

AT_ONCE: Final = 16
"""The number of speakers that are scraped concurrently. With fewer, an unreachable one delays more of the others."""
TIMEOUT_S: Final = 3.0
# Metrics are matched with regular expressions, which rely on sorted labels. Prometheus's parser would block the event
# loop for too long with thousands of Services.
_SESSION_UP: Final = re.compile(r'^metallb_bgp_session_up\{peer="([^"\n]+)"[^}\n]*\} 1', re.MULTILINE)
_ANNOUNCED: Final = re.compile(
    r'^metallb_speaker_announced\{[^}\n]*protocol="bgp",service="([^"\n]+)"\} 1', re.MULTILINE
)
_LONGEST_PAGE: Final = 16 * 2**20
_FILTER: Final = b"--status-from"
"""Only the message of a 403 tells that this flag has caused it, and not the login."""


class _Reported(Object, frozen=True):
    status: BgpStatus = BgpStatus()


class _Peers(msgspec.Struct, frozen=True):
    peers: tuple[PeerStatus, ...] = ()


def sessions_in(node: str, metrics: str) -> list[OtherSession]:
    """Extract the established sessions from a speaker's /metrics. It works for MetalLB's speakers too."""
    services = frozenset(_ANNOUNCED.findall(metrics))
    return [OtherSession(node, peer, services) for peer in _SESSION_UP.findall(metrics)]


def _sessions_in_status(node: str, status: bytes) -> list[OtherSession]:
    """Extract the established sessions, without Services, from a speaker's /status. Raises msgspec.DecodeError."""
    peers = msgspec.json.decode(status, type=_Peers).peers
    return [OtherSession(node, peer.peer.partition("@")[0]) for peer in peers if peer.state == ESTABLISHED]


class SessionScraper:
    """Scrapes other speakers on their HTTP `port`, and logs in with the UIDs of their Pods in `namespace`.

    `pods_on` returns the watched speaker Pods of a node. `silent` has the nodes whose sessions the last scrape did not
    get. `refused` has those of them whose speaker denied the request. If its --status-from did that, and the
    ServiceBGPStatus objects were read instead, the node is in `filtered` too.
    """

    def __init__(
        self, client: ApiClient, *, namespace: str, port: int, pods_on: Callable[[str], Sequence[Pod]]
    ) -> None:
        self._client = client
        self._namespace = namespace
        self._pods_on = pods_on
        self.port = port
        self.silent: list[str] = []
        self.refused: list[str] = []
        self.filtered: list[str] = []
        self._without_metrics: set[str] = set()
        self._listed_uids: dict[str, list[str]] = {}

    async def scrape_until(
        self, hosts: Mapping[str, str], wanted: Callable[[OtherSession], object]
    ) -> OtherSession | None:
        """Scrape the nodes' speakers, and return the first session that `wanted` accepts, or None.

        `hosts` maps each node to its address, which is empty if unknown.
        """
        self.silent = []
        self.refused = []
        self.filtered = []
        self._without_metrics = set()
        nodes = list(hosts)
        if not all(map(self._pods_on, nodes)):
            await self._list_uids()
        for first in range(0, len(nodes), AT_ONCE):
            batch = nodes[first : first + AT_ONCE]
            answers: dict[str, list[OtherSession]] = {}
            # `verify=False` avoids loading the trust store, which would stay in memory. These requests use plain HTTP.
            async with (
                httpx2.AsyncClient(trust_env=False, verify=False) as http,
                anyio.create_task_group() as tasks,
            ):
                for node in batch:
                    tasks.start_soon(self._scrape, http, node, hosts[node], answers)
            silent = [node for node in batch if node not in answers]
            self.silent += silent
            sessions = [
                *(session for node in batch for session in answers.get(node, ())),
                *await self._reported([*silent, *(node for node in batch if node in self._without_metrics)]),
            ]
            if (found := next(filter(wanted, sessions), None)) is not None:
                return found
        return None

    async def _list_uids(self) -> None:
        """List the speakers' Pods, which are not watched without a ring. After an error, the last list stays."""
        with suppress(ClusterError), anyio.move_on_after(TIMEOUT_S):
            pods, _ = await self._client.list(f"/api/v1/namespaces/{self._namespace}/pods", Pod)
            self._listed_uids = {}
            for pod in filter(speaker_of, pods):
                self._listed_uids.setdefault(pod.spec.node_name, []).append(pod.metadata.uid)

    async def _scrape(
        self, http: httpx2.AsyncClient, node: str, host: str, answers: dict[str, list[OtherSession]]
    ) -> None:
        if not host:
            return
        with (
            suppress(httpx2.HTTPError, httpx2.InvalidURL, msgspec.DecodeError),
            anyio.move_on_after(TIMEOUT_S),
        ):
            if (metrics := await self._page(http, node, host, "/metrics")) is not None:
                answers[node] = sessions_in(node, metrics.decode(errors="replace"))
            elif (status := await self._page(http, node, host, "/status", view=BRIEF)) is not None:
                # /metrics returned 404, so that speaker runs with --plain-metrics=false. Take its BGP sessions from
                # /status. The Services that it advertises must be read from its ServiceBGPStatus objects.
                answers[node] = _sessions_in_status(node, status)
                self._without_metrics.add(node)

    async def _page(
        self, http: httpx2.AsyncClient, node: str, host: str, path: str, **params: str
    ) -> bytes | None:
        """GET a page from a speaker, and return its body, or None on a 404. Raises httpx2's errors."""
        page = bytearray()
        uids = [pod.metadata.uid for pod in self._pods_on(node)] or self._listed_uids.get(node, [])
        url = httpx2.URL(scheme="http", host=host, port=self.port, path=path, params={**params, "uid": uids})
        async with http.stream("GET", url, headers={"Accept-Encoding": "identity"}) as response:
            if response.status_code == httpx2.codes.NOT_FOUND:
                return None
            if is_refused := response.status_code == httpx2.codes.FORBIDDEN:
                self.refused.append(node)
            async for chunk in response.aiter_raw():
                page += chunk
                if len(page) > _LONGEST_PAGE:
                    raise httpx2.DecodingError(f"{path} is too long")
        if is_refused and _FILTER in page:
            self.filtered.append(node)
        response.raise_for_status()
        return bytes(page)

    async def _reported(self, nodes: Sequence[str]) -> list[OtherSession]:
        """Read these nodes' sessions from their ServiceBGPStatus objects, for example if a firewall blocks scraping.

        The objects exist only with a configuration by custom resources, and only for announced Services.
        """
        if not nodes:
            return []
        selector = f"metallb.io/node in ({','.join(map(node_label, nodes))})"
        try:
            page = await self._client.list_page(
                BGP_STATUS.path(self._namespace), _Reported, label_selector=selector
            )
        except ClusterError:
            self.filtered = [node for node in self.filtered if node not in nodes]
            return []
        return [
            OtherSession(
                item.status.node,
                peer,
                frozenset({f"{item.status.service_namespace}/{item.status.service_name}"}),
            )
            for item in page.items
            for peer in item.status.peers
        ]
