"""Reads the version of this node's kube-proxy from its metrics. The Node's field kubeProxyVersion is wrong or empty."""

import re
from collections.abc import Awaitable, Callable, Collection, Iterable
from contextlib import suppress
from typing import Final

import anyio
import httpx2

from cluster.api.tls import client_context
from speaker.relay.listbudget import ListBudget

type Reader = Callable[[Iterable[str]], Awaitable[str]]

INTERVAL_S: Final = 300.0
"""The interval between requests for kube-proxy's version. Each makes kube-proxy collect all its metrics."""
RETRY_S: Final = 2.0
"""The first retry delay after a failed request for kube-proxy's version. It doubles with each failure."""
PORT: Final = 10249
"""The default of kube-proxy's metricsBindAddress."""
_TIMEOUT_S: Final = 5.0
"""The timeout for reading kube-proxy's metrics. It is long, because in k3s they include the whole control plane's."""
_BUILD_INFO: Final = re.compile(rb'\nkubernetes_build_info\{[^\n]{0,400}?\bgit_version="([\w.+-]{1,64})"')
_LONGEST_MATCH: Final = 512


class ProxyVersion:
    """Polls kube-proxy's version, which determines whether the relay's nftables sets of clients must stay small.

    `decided` is called with True if they must, and with False if not. `read` fetches the version. If `read` is None,
    the version stays unknown.
    """

    def __init__(
        self, read: Reader | None, host_ip: Callable[[], str], decided: Callable[[bool], None]
    ) -> None:
        self.budget: Final = ListBudget()
        self._read = read
        self._host_ip = host_ip
        self._decided = decided
        self._needed = anyio.Event()

    def set_modes(self, modes: Collection[str]) -> None:
        """Set kube-proxy's mode in each IP version that is relayed."""
        self.budget.modes = modes
        if self.budget.needs_version:
            self._needed.set()
        elif self._needed.is_set():
            self._needed = anyio.Event()
        self._report()

    async def run(self) -> None:
        """Poll kube-proxy's version while it runs in nftables mode, until cancelled."""
        retry_s = RETRY_S
        while True:
            await self._needed.wait()
            version = await self._read(("127.0.0.1", "::1", self._host_ip())) if self._read else ""
            self.budget.answered(version)
            self._report()
            await anyio.sleep(INTERVAL_S if version else retry_s)
            retry_s = RETRY_S if version else min(2 * retry_s, INTERVAL_S)

    def _report(self) -> None:
        if self.budget.is_decided:
            self._decided(self.budget.reason is not None)


async def read_version(hosts: Iterable[str], port: int = PORT) -> str:
    """Return kube-proxy's version, such as `v1.34.3`, from the first of `hosts` that reports one.

    Empty if none does.
    """
    # Pass an explicit TLS context, or httpx2 would load all of the system's CA certificates.
    async with httpx2.AsyncClient(timeout=_TIMEOUT_S, trust_env=False, verify=client_context()) as client:
        for host in filter(None, hosts):
            with anyio.move_on_after(_TIMEOUT_S), suppress(httpx2.HTTPError, httpx2.InvalidURL):
                url = httpx2.URL(scheme="http", host=host, port=port, path="/metrics")
                if version := await _search(client, url):
                    return version
    return ""


async def _search(client: httpx2.AsyncClient, url: httpx2.URL) -> str:
    text = b"\n"
    async with client.stream("GET", url, headers={"Accept-Encoding": "identity"}) as response:
        async for chunk in response.aiter_raw():
            text = text[-_LONGEST_MATCH:] + chunk
            if found := _BUILD_INFO.search(text):
                return found[1].decode()
    return ""
