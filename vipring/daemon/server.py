"""The HTTP server of the resident processes: /metrics, /healthz, /readyz, /status, and a speaker's /journal and /members."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import time
from collections.abc import Awaitable, Callable, Collection, Generator, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Final
from urllib.parse import urlencode

import anyio
import anyio.lowlevel
import uvicorn
from prometheus_client import CollectorRegistry
from prometheus_client.exposition import choose_encoder
from prometheus_client.metrics_core import GaugeMetricFamily
from prometheus_client.registry import Collector
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import JSONResponse, PlainTextResponse, Response
from starlette.routing import Route
from starlette.types import Receive, Scope, Send
from typing_extensions import override

from vipring import __version__
from vipring.daemon.abandoned import CancelAbandoned
from vipring.daemon.connections import IDLE_S, Connection, Network, address, may_read
from vipring.daemon.listener import ProbeListener
from vipring.serve import BRIEF, HEALTHZ, JOURNAL, MEMBERS, METRICS, NOT_SHOWN, READYZ, STATUS

KEPT_S: Final = 1.0
"""How long a built page is shown.
A lower value lets requests cost more CPU time. The command line allows for one second, so a higher one would
make it report outdated answers as contradictions."""
BRIEF_KEPT_S: Final = 0.25
"""The same for the brief view of /status."""
MAX_KEPT: Final = 16
"""Pages kept at once; /status has one for each Service asked for."""
MAX_KEPT_BYTES: Final = 8 * 2**20
"""Together they have no more, but for a single one that is larger."""
STATUS_PARAMS: Final = ("service", "view")
"""What can be asked of /status; other parameters make no other page."""
REST: Final = 3.0
"""So many times as long as the building of a page took nothing is built: questions cannot keep the process busy."""
PIECE_BYTES: Final = 64 * 1024
"""A page is sent in pieces, each when the client has taken the one before: it is in memory once, however many read it."""
END_S: Final = 1.0
"""The longest wait for open requests at the shutdown."""
BACKLOG: Final = 256
"""Connections that wait to be accepted."""

Build = Callable[[], Awaitable[bytes]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Pages:
    """What a process shows. `ready` and `healthy` give None when all is well, else what is missing.

    `status` gets those of the query parameters that are in STATUS_PARAMS and returns the body of /status as JSON.
    `status_from` are the networks that may read it beside the node itself, None means all. The same limit holds for
    `journal`, which returns the body of /journal, or raises ValueError for a bad parameter. It also holds for
    `members`, which returns the body of /members, and may wait for a change first. Without `plain_metrics`, /metrics is not shown.

    Pages are built one at a time, so `status` and `journal` must wait for nothing outside the process. Where /status has to,
    `prepare_status` takes the place of `status`: it waits beside the other requests, and returns what builds the body.
    """

    registry: CollectorRegistry
    ready: Callable[[], str | None]
    healthy: Callable[[], str | None]
    status: Callable[[Mapping[str, str]], Awaitable[bytes]] | None = None
    status_from: Collection[Network] | None = None
    journal: Callable[[Mapping[str, str]], Awaitable[bytes]] | None = None
    members: Callable[[Mapping[str, str]], Awaitable[bytes]] | None = None
    plain_metrics: bool = True
    prepare_status: Callable[[Mapping[str, str]], Awaitable[Build]] | None = None


class _BuildInfo(Collector):
    @override
    def collect(self) -> list[GaugeMetricFamily]:
        info = GaugeMetricFamily(
            "vipring_build_info", "Always 1, with vipring's version.", labels=["version"]
        )
        info.add_metric([__version__], 1)
        return [info]


def with_build_info(registry: CollectorRegistry) -> CollectorRegistry:
    """Add `vipring_build_info` to a process's metrics."""
    registry.register(_BuildInfo())
    return registry


async def metrics_page(request: Request, registry: CollectorRegistry, kept: Kept) -> Response:
    """/metrics, in the format that the request accepts."""
    encode, content_type = choose_encoder(request.headers.get("accept", ""))

    async def build() -> bytes:
        return encode(registry)

    body = await kept.get(content_type, build)
    return _Page(body, headers={"content-type": content_type})


def application(pages: Pages) -> Starlette:
    """The ASGI application."""

    # A scrape must not wait behind a queue of other pages.
    kept, scrapes = Kept(), Kept()

    async def metrics(request: Request) -> Response:
        if not pages.plain_metrics:
            return PlainTextResponse(
                f"{METRICS} is off on this port, by --plain-metrics=false or --port=0\n", 404
            )
        return await metrics_page(request, pages.registry, scrapes)

    routes = [Route(METRICS, metrics), *_probes(pages)]
    if pages.status is not None:
        build = pages.status
        # The brief view is cheap, and tells of a death. It must not wait behind a large page.
        briefs = Kept(kept_s=BRIEF_KEPT_S)

        async def status(request: Request) -> Response:
            if (refusal := _not_shown(request, STATUS, pages.status_from)) is not None:
                return refusal
            params = {name: value for name, value in request.query_params.items() if name in STATUS_PARAMS}
            cache, name = briefs if params.get("view") == BRIEF else kept, f"status?{urlencode(params)}"
            if (body := cache.fresh(name)) is None:
                prepare = pages.prepare_status
                body = await cache.get(name, await prepare(params) if prepare else partial(build, params))
            return _Page(body, media_type="application/json")

        routes.append(Route(STATUS, status))
    if pages.journal is not None:
        read = pages.journal

        async def journal(request: Request) -> Response:
            if (refusal := _not_shown(request, JOURNAL, pages.status_from)) is not None:
                return refusal
            try:
                # Never kept: the reader sets its clock by the time in the answer.
                body = await kept.get(None, partial(read, request.query_params))
            except ValueError as error:
                return PlainTextResponse(f"{error}\n", status_code=400)
            return _Page(body, media_type="application/json")

        routes.append(Route(JOURNAL, journal))
    if pages.members is not None:
        routes.append(_members(pages.members, pages.status_from))
    return Starlette(routes=routes, middleware=[Middleware(CancelAbandoned)])


def _members(
    build: Callable[[Mapping[str, str]], Awaitable[bytes]], allowed: Collection[Network] | None
) -> Route:
    """It is small and tells of a death, so it is never kept and waits behind no other page."""

    async def members(request: Request) -> Response:
        refusal = _not_shown(request, MEMBERS, allowed)
        return refusal or Response(await build(request.query_params), media_type="application/json")

    return Route(MEMBERS, members)


def _probes(pages: Pages) -> list[Route]:
    def probe(check: Callable[[], str | None]) -> Callable[[Request], Awaitable[Response]]:
        async def answer(_request: Request) -> Response:
            missing = check()
            return PlainTextResponse(f"{missing or 'ok'}\n", status_code=503 if missing else 200)

        return answer

    return [Route(HEALTHZ, probe(pages.healthy)), Route(READYZ, probe(pages.ready))]


def _not_shown(request: Request, path: str, allowed: Collection[Network] | None) -> Response | None:
    """None if the client may read. Else a refusal in the API server's own form, whose text kubectl and `vipring` show."""
    client = request.client.host if request.client else ""
    if may_read(client, (request.scope.get("server") or ("", 0))[0], allowed):
        return None
    who = address(client) or client
    message = f"{path} is not shown to {who}: it is in no network that --status-from (VIPRING_STATUS_FROM) of this pod names"
    body = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 403}
    return JSONResponse({**body, "reason": NOT_SHOWN, "message": message}, status_code=403)


class _Page(Response):
    """A body that is sent piece by piece."""

    @override
    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        # What is left of a request lives on until the garbage collector comes; the page must not.
        body, self.body = memoryview(self.body), b""
        await send({"type": "http.response.start", "status": self.status_code, "headers": self.raw_headers})
        for start in range(0, len(body), PIECE_BYTES):
            piece = bytes(body[start : start + PIECE_BYTES])
            await send({"type": "http.response.body", "body": piece, "more_body": True})
            # Others have their turn.
            await anyio.lowlevel.checkpoint()
        await send({"type": "http.response.body", "body": b""})


class Kept:
    """Bodies of pages, each built by one request at a time and kept for a moment: however many ask, the process that
    decides is not busy with answering."""

    def __init__(self, *, kept_s: float = KEPT_S) -> None:
        self._kept_s = kept_s
        self._lock = anyio.Lock()
        self._bodies: dict[str, tuple[float, bytes]] = {}
        self._rests_until = 0.0

    def fresh(self, page: str) -> bytes | None:
        """The body of a page, if its building ended at most `kept_s` ago."""
        now = time.monotonic()
        self._bodies = {name: kept for name, kept in self._bodies.items() if now < kept[0]}
        return self._bodies[page][1] if page in self._bodies else None

    async def get(self, page: str | None, build: Build) -> bytes:
        """The body of a page, which is built unless it is `fresh`. One without a name is not kept."""
        async with self._lock:
            if page is not None and (body := self.fresh(page)) is not None:
                return body
            await anyio.sleep(max(0.0, self._rests_until - time.monotonic()))
            began = time.monotonic()
            try:
                body = await build()
            finally:
                # Also after a build that its client has abandoned, or such clients could keep the process busy.
                ended = time.monotonic()
                self._rests_until = ended + min(REST * (ended - began), self._kept_s)
            if page is None:
                return body
            size = len(body) + sum(len(kept) for _, kept in self._bodies.values())
            if len(self._bodies) >= MAX_KEPT or size > MAX_KEPT_BYTES:
                self._bodies.clear()
            self._bodies[page] = ended + self._kept_s, body
            return body


class _Server(uvicorn.Server):
    """uvicorn inside an event loop that is not its own: signals belong to the process, which ends it by cancelling."""

    @override
    async def main_loop(self) -> None:
        try:
            # uvicorn's looks ten times a second whether it is to end.
            await anyio.sleep_forever()
        finally:
            for each in self.servers:
                each.close()
            # A request that still waits ends with its connection. If its task were cancelled, uvicorn would log an error.
            for connection in list(self.server_state.connections):
                connection.transport.abort()
            if self.server_state.tasks:
                with anyio.move_on_after(END_S, shield=True):
                    await asyncio.wait(self.server_state.tasks)

    @override
    @contextlib.contextmanager
    def capture_signals(self) -> Generator[None, None, None]:
        yield


def listen(host: str, port: int) -> socket.socket:
    """A listening TCP socket; an empty host means all addresses of both families. Raises OSError."""
    listener = _listener(host, port)
    # Its connections have the same. The kernel counts what it holds for them as this container's memory.
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, PIECE_BYTES)
    return listener


def _listener(host: str, port: int) -> socket.socket:
    if host:
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        return socket.create_server((host, port), family=family, backlog=BACKLOG)
    if socket.has_dualstack_ipv6():
        with contextlib.suppress(OSError):  # IPv6 can be compiled in and switched off
            return socket.create_server(
                ("::", port), family=socket.AF_INET6, backlog=BACKLOG, dualstack_ipv6=True
            )
    return socket.create_server(("", port), backlog=BACKLOG)


async def serve(pages: Pages, listener: socket.socket, *, probes_only: bool = False) -> None:
    """Serve until cancelled; with `probes_only` nothing but /healthz and /readyz."""
    config = server_config(Starlette(routes=_probes(pages)) if probes_only else application(pages))
    with ProbeListener(listener, {HEALTHZ: pages.healthy, READYZ: pages.ready}) as probed:
        await _Server(config).serve(sockets=[probed])


def server_config(served: Starlette) -> uvicorn.Config:
    """uvicorn's settings on every port."""
    return uvicorn.Config(
        served,
        log_config=None,
        access_log=False,
        lifespan="off",
        ws="none",
        interface="asgi3",
        http=Connection,
        loop="none",
        proxy_headers=False,
        server_header=False,
        date_header=False,
        timeout_keep_alive=int(IDLE_S),
        backlog=BACKLOG,
    )
