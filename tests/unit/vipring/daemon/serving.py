"""A resident process's pages, served over real HTTP on loopback."""

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager

import anyio
import anyio.lowlevel
import httpx2
from prometheus_client import CollectorRegistry, Gauge

from vipring.daemon.server import Pages, listen, serve


@asynccontextmanager
async def served(pages: Pages, host: str = "127.0.0.1") -> AsyncIterator[httpx2.AsyncClient]:
    with listen(host, 0) as listener:
        port = listener.getsockname()[1]
        async with (
            anyio.create_task_group() as tasks,
            httpx2.AsyncClient(base_url=f"http://127.0.0.1:{port}", trust_env=False, timeout=10) as client,
        ):
            tasks.start_soon(serve, pages, listener)
            yield client
            tasks.cancel_scope.cancel()


def pages(missing: str | None, *, with_status: bool = True) -> Pages:
    registry = CollectorRegistry()
    Gauge("vipring_test", "A value.", registry=registry).set(4)

    async def status(params: Mapping[str, str]) -> bytes:
        return repr(dict(params)).replace("'", '"').encode()

    return Pages(
        registry=registry,
        ready=lambda: missing,
        healthy=lambda: None,
        status=status if with_status else None,
    )
