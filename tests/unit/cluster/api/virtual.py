"""An event loop in virtual time, and the responses of an API server in memory."""

import asyncio
import json
import selectors
from contextlib import asynccontextmanager

import anyio
import httpx2

from tests.unit.cluster.support import service


class VirtualLoop(asyncio.SelectorEventLoop):
    """Its clock jumps to the next timer, whenever nothing is ready to run."""

    def __init__(self):
        self.now = 0.0
        selector = selectors.SelectSelector()
        select = selector.select

        def jump(timeout):
            self.now += timeout or 0
            return select(0) if timeout is not None else select(None)

        selector.select = jump
        super().__init__(selector)

    def time(self):
        return self.now


class Stream(httpx2.AsyncByteStream):
    """A body that sends bytes, waits for a number of seconds, or raises an exception."""

    def __init__(self, *parts):
        self._parts = parts

    async def __aiter__(self):
        for part in self._parts:
            if isinstance(part, Exception):
                raise part
            if isinstance(part, bytes):
                yield part
            else:
                await anyio.sleep(part)


def body(*parts, code=200, **headers):
    parts = (json.dumps(part).encode() if isinstance(part, dict) else part for part in parts)
    return httpx2.Response(
        code,
        headers={name.replace("_", "-"): value for name, value in headers.items()},
        stream=Stream(*parts),
    )


def refusal(code, message="m", **headers):
    return body({"kind": "Status", "reason": "Why", "message": message}, code=code, **headers)


def listed(*names, more="", version=10):
    return body(
        {
            "metadata": {"resourceVersion": str(version), "continue": more},
            "items": [service(name, 1) for name in names],
        }
    )


@asynccontextmanager
async def beside(*functions):
    async with anyio.create_task_group() as tasks:
        for function in functions:
            tasks.start_soon(function)
        yield
        tasks.cancel_scope.cancel()
