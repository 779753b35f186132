"""A daemon's HTTPS port, which serves /metrics to clients that the API server authorizes, as in MetalLB 0.16.

The module is imported only if the port is configured. No failure here ends the process.
"""

import asyncio
import os
import socket
import time
from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final, cast, override

import anyio
import anyio.abc
import structlog
from prometheus_client import CollectorRegistry
from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route
from uvicorn.server import ServerState

from cluster.api.client import ApiClient, process_access
from cluster.api.errorlog import ErrorLogFilter
from cluster.api.pace import Rate
from cluster.lognames import CommonLog
from vipring.daemon.abandoned import CancelAbandoned
from vipring.daemon.authorizer import AuthResult
from vipring.daemon.certificates import Certificates
from vipring.daemon.connections import Connection, Use, address, worst
from vipring.daemon.exceptions import leaves
from vipring.daemon.ratelimit import RateLimit
from vipring.daemon.reviews import Reviewer
from vipring.daemon.secureflags import SecureOptions
from vipring.daemon.server import PageCache, listen, metrics_page, server_config
from vipring.httpapi import METRICS

log = structlog.get_logger()

RETRY_S: Final = 5.0
"""The interval between attempts to open the HTTPS port for /metrics."""
HANDSHAKE_S: Final = 5.0
"""The timeout for a client's TLS handshake, and for the TLS shutdown when its connection closes.

With a higher value, stalled clients occupy the MAX_HANDSHAKES slots for longer. A lower one cuts off a slow scraper.
"""
MAX_HANDSHAKES: Final = 8
HANDSHAKES_OF_CLIENT: Final = Rate(per_s=5.0, burst=20)
HANDSHAKES: Final = Rate(per_s=20.0, burst=40)
"""The rate limit on TLS handshakes of all clients together. Too many would delay the ring's heartbeats.

It also limits the rate of unauthorized requests, because the server closes the connection after each.
"""
_REFUSALS: Final = {
    AuthResult.UNAUTHENTICATED: "Unauthorized: send a Kubernetes token in the header Authorization: Bearer",
    AuthResult.FORBIDDEN: f"Forbidden: the token's user needs the verb get on the nonResourceURL {METRICS}",
    AuthResult.THROTTLED: "Too many unknown tokens: try again later",
    AuthResult.UNAVAILABLE: "The token cannot be reviewed: see metricsReviewFailed in this Pod's log",
}


class _ClosedOnce:
    """Wraps a TLS transport so that a second `close`, which uvicorn makes, does nothing.

    After two closes, asyncio's transport raises at any use, even at `abort`.
    """

    def __init__(self, transport: asyncio.Transport) -> None:
        self._transport = transport

    def __getattr__(self, name: str) -> object:
        return getattr(self._transport, name)

    def close(self) -> None:
        if not self._transport.is_closing():
            self._transport.close()


class _TlsConnection(Connection):
    # The connection limit is lower than for HTTP, because asyncio holds a buffer of 256 KiB for each TLS connection.
    most = 16

    @override
    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]  # uvicorn's signature
        super().connection_made(cast("asyncio.Transport", _ClosedOnce(transport)))


class SecureMetrics(Collector):
    """Serves /metrics over HTTPS, and exports metrics about that port.

    Create it before the event loop starts, because generating a key would stall the loop.
    """

    def __init__(self, options: SecureOptions) -> None:
        self._options = options
        self._listening = False
        self._answers = Counter[AuthResult]()
        self._handshakes: dict[anyio.CancelScope, Use] = {}
        self._certificates: Certificates | None = None
        self._faults = ErrorLogFilter()
        try:
            self._certificates = Certificates(options)
        except Exception as error:  # noqa: BLE001  (the daemon runs on without the HTTPS port)
            log.warning(CommonLog.SECURE_METRICS_UNAVAILABLE, port=options.port, error=str(error))

    @override
    def collect(self) -> Iterator[Metric]:
        yield GaugeMetricFamily(
            "vipring_secure_metrics_listening",
            "1 while the HTTPS port is open. Absent where it is turned off.",
            int(self._listening),
        )
        answers = CounterMetricFamily(
            "vipring_secure_metrics_requests", "Requests to the HTTPS port, by HTTP status.", labels=["code"]
        )
        for result in AuthResult:
            answers.add_metric([str(result.value)], self._answers[result])
        yield answers

    async def serve(self, registry: CollectorRegistry) -> None:
        """Serve `registry` until cancelled. After any fault, the port is closed and opened again."""
        registry.register(self)
        if self._certificates is None:
            return
        while True:
            try:
                await self._serve(registry, self._certificates)
            except Exception as error:  # noqa: BLE001  (a failure of the HTTPS port must not end the daemon)
                self._report(error, f"the port is opened again in {RETRY_S:g} s")
            await anyio.sleep(RETRY_S)

    async def _serve(self, registry: CollectorRegistry, certificates: Certificates) -> None:
        # Token reviews get a separate API client, so that they and the daemon's own writes never queue behind each
        # other.
        client = ApiClient(process_access(self._options.kubeconfig, os.environ), kept_idle=1)
        async with client, anyio.create_task_group() as tasks:
            reviewer = Reviewer(client, tasks)
            state = ServerState()
            protocol = partial(
                _TlsConnection, server_config(self._application(registry, reviewer)), state, {}
            )
            try:
                with await self._open_listener() as listener:
                    await self._accept(listener, tasks, certificates, protocol, reviewer)
            finally:
                self._listening = False
                # Abort the open connections, because the `Reviewer` that authorizes their requests is shutting down.
                for connection in list(state.connections):
                    cast("Connection", connection).give_up()

    def _report(self, error: Exception, consequence: str) -> None:
        cause = leaves(error)[0]
        text = f"{type(cause).__name__}: {cause}; {consequence}"
        if self._faults.admit(consequence, text, time.monotonic()):
            log.warning(CommonLog.SECURE_METRICS_UNAVAILABLE, port=self._options.port, error=text)

    async def _open_listener(self) -> socket.socket:
        host = self._options.host
        port = self._options.port
        logged = False
        while True:
            try:
                listener = listen(host, port)
            except OSError as error:
                if not logged:
                    text = (
                        f"cannot listen on {host or '*'}: {error.strerror}; tried again every {RETRY_S:g} s"
                    )
                    log.warning(CommonLog.SECURE_METRICS_UNAVAILABLE, port=port, error=text)
                logged = True
                await anyio.sleep(RETRY_S)
            else:
                listener.setblocking(False)
                self._listening = True
                log.info(CommonLog.SECURE_METRICS_LISTENING, port=port)
                return listener

    def _application(self, registry: CollectorRegistry, reviewer: Reviewer) -> Starlette:
        kept = PageCache()

        async def metrics(request: Request) -> Response:
            client = _name(request.client.host if request.client else "")
            result = await reviewer.authorize(request.headers.get("authorization", ""), client)
            self._answers[result] += 1
            if result is AuthResult.ALLOWED:
                return await metrics_page(request, registry, kept)
            challenge = {"www-authenticate": "Bearer"} if result is AuthResult.UNAUTHENTICATED else {}
            return PlainTextResponse(
                f"{_REFUSALS[result]}\n", result.value, {"connection": "close", **challenge}
            )

        async def unknown(_request: Request, _error: Exception) -> Response:
            return PlainTextResponse(f"This port has only GET {METRICS}\n", 404, {"connection": "close"})

        application = Starlette(
            routes=[Route(METRICS, metrics)],
            middleware=[Middleware(CancelAbandoned)],
            exception_handlers={404: unknown, 405: unknown},
        )
        application.router.redirect_slashes = False
        return application

    async def _accept(
        self,
        listener: socket.socket,
        tasks: anyio.abc.TaskGroup,
        certificates: Certificates,
        protocol: Callable[[], asyncio.Protocol],
        reviewer: Reviewer,
    ) -> None:
        """Accept connections, limiting the rate and the number of concurrent TLS handshakes.

        uvicorn's own accept loop would start a handshake with every client, and count a connection only afterwards.
        """
        limit = RateLimit(each=HANDSHAKES_OF_CLIENT, total=HANDSHAKES)
        while True:
            await anyio.wait_readable(listener)
            try:
                connection, peer = listener.accept()
            except OSError:
                # Pause before retrying `accept`, so that the loop does not spin if file descriptors have run out.
                await anyio.sleep(1 / HANDSHAKES.per_s)
                continue
            client = _name(peer[0])
            now = time.monotonic()
            known = reviewer.knows(client)
            admitted = limit.admit(client, now, known=known)
            if not admitted:
                connection.close()
                continue
            if len(self._handshakes) >= MAX_HANDSHAKES:
                ended = list(self._handshakes)[worst(list(self._handshakes.values()))]
                del self._handshakes[ended]
                ended.cancel()
            scope = anyio.CancelScope()
            # With too many concurrent handshakes, those with `own` set are cancelled last. Give that protection to
            # recently authorized clients (`known`).
            self._handshakes[scope] = Use(client, own=known, served=False, since=now)
            tasks.start_soon(self._handshake, scope, connection, certificates, protocol)

    async def _handshake(
        self,
        scope: anyio.CancelScope,
        connection: socket.socket,
        certificates: Certificates,
        protocol: Callable[[], asyncio.Protocol],
    ) -> None:
        """Run the TLS handshake on an accepted socket. asyncio closes the socket on failure or cancellation."""
        try:
            with scope:
                context = certificates.refresh_context()
                await asyncio.get_running_loop().connect_accepted_socket(
                    protocol,
                    connection,
                    ssl=context,
                    ssl_handshake_timeout=HANDSHAKE_S,
                    ssl_shutdown_timeout=HANDSHAKE_S,
                )
        except OSError as error:
            # Drop the traceback: its reference cycle would keep the TLS buffers until a full garbage collection.
            error.__traceback__ = None
        except Exception as error:  # noqa: BLE001  (the other connections go on)
            self._report(error, "a connection was dropped")
        finally:
            self._handshakes.pop(scope, None)


def _name(host: str) -> str:
    return str(address(host) or host)
