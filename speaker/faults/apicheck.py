"""Asks this node's own API server whether it is ready, for the API servers' address (docs/reference/api-address.md).

Limit: a restarted speaker can hold the address for about 2 s although its server is not ready or unchecked.
It needs that long to rule out a fault of all servers.
"""

import ssl
from collections.abc import Callable
from dataclasses import replace
from http import HTTPStatus
from typing import Final, Never

import anyio
import httpx2

from cluster.api.client import ApiClient
from cluster.api.credentials import Access
from cluster.api.tls import ClientTls
from cluster.api.transport import refusal
from cluster.errors import ApiError, ClusterError, UnreachableError
from speaker.status import ApiServerState, ApiServerStatus

INTERVAL_S: Final = 0.5
"""The time from the start of one check to the start of the next."""
TIMEOUT_S: Final = 10.0
"""A server that sends no answer for so long is not ready. With a lower value, a busy server would lose the address."""


async def check_forever(
    access: Access, server: Callable[[], str], report: Callable[[ApiServerStatus | None], None]
) -> Never:
    """Check the API server whose URL `server` returns, and `report` each change. Without a URL, the result is None.

    `access` is the speaker's own. Its token is sent only to a server whose certificate the speaker would accept for
    its other requests.
    """
    while True:
        if not (url := server()):
            await anyio.sleep(INTERVAL_S)
            continue
        # Each server's certificate has the name under which Pods reach all servers, but may lack the node's address.
        name = access.server_name or httpx2.URL(access.server).host
        direct = replace(access, server=url, server_name=name, proxy=None)
        reported = None
        async with ApiClient(direct, request_timeout_s=TIMEOUT_S) as client:
            while server() == url:
                due = anyio.current_time() + INTERVAL_S
                if (found := await ask(client, verified=_verifies(access))) != reported:
                    reported = found
                    report(found)
                await anyio.sleep_until(due)
        report(None)


async def ask(client: ApiClient, *, verified: bool) -> ApiServerStatus:
    """Ask one API server once. Unless the client has `verified` its certificate by then, nothing is sent."""
    if not verified:
        return ApiServerStatus(client.shown, ApiServerState.UNCHECKED, "the speaker verifies no certificates")
    try:
        # The check `etcd-readiness` tests the same as `etcd`, and each of them waits 2 s for an etcd that is cut off.
        await client.raw("GET", "/readyz", exclude="etcd")
    except ApiError as error:
        return ApiServerStatus(client.shown, _state_of(error.status), f"HTTP {error.status}")
    except ClusterError as error:
        is_down = isinstance(error, UnreachableError) and refusal(error) is None
        state = ApiServerState.NOT_READY if is_down else ApiServerState.UNCHECKED
        return ApiServerStatus(client.shown, state, str(error).removeprefix(f"GET {client.shown}/readyz: "))
    return ApiServerStatus(client.shown, ApiServerState.READY)


def _state_of(status: int) -> ApiServerState:
    if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        return ApiServerState.NOT_READY
    # A server that limits requests is busy, but not sick.
    return ApiServerState.READY if status == HTTPStatus.TOO_MANY_REQUESTS else ApiServerState.UNCHECKED


def _verifies(access: Access) -> bool:
    context = access.tls.contexts()[0] if isinstance(access.tls, ClientTls) else access.tls
    return context is not None and context.verify_mode == ssl.CERT_REQUIRED
