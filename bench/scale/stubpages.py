"""The stubs' HTTP server. It passes each query to a real speaker once, and adapts that answer to every stub."""

import asyncio
import contextlib
import time
from collections.abc import Mapping
from typing import Final

import httpx2
import msgspec

from bench.scale.objects import Object
from cluster.times import timestamp

_TABLE: Final = "/status?view=table"


def adapt_status(name: str, address: str, page: Object, table: Object) -> Object:
    """Change a real speaker's /status into that of a stub, which announces what `table` elects it for."""
    real = next(member for member in table["ring"]["members"] if member["self"])
    for member in page["ring"]["members"]:
        if member["name"] == name:
            member.update(name=real["name"], address=real["address"])
        elif member["self"]:
            member.update(name=name, address=address)
    for neighbour in page["relay"]["neighbours"]:
        if neighbour["node"] == name:
            neighbour.update(node=real["name"], address=real["address"])
    for segment in page["responder"]["segments"]:
        segment["addresses"] = [
            each.replace(real["address"], address) for each in segment.get("addresses", ())
        ]
    vips = [
        table["vips"][0]
        | {
            "address": row["address"],
            "services": row["services"],
            "owner": name,
            "ranking": [name, real["name"]],
        }
        for row in table["addresses"]
        if row.get("owner") == name
    ]
    return page | {"node": name, "vips": vips, "now": timestamp(time.time())}


def adapt_journal(name: str, page: Object) -> Object:
    """Change a real speaker's /journal into that of a stub, which has witnessed the same and has claimed nothing."""
    for log in ("claims", "local"):
        if page.get(log):
            page[log].update(entries=[], more=False)
    wall = time.time()
    return page | {"node": name, "instance": name, "now": page["now"] + wall - page["wall"], "wall": wall}


class Pages:
    """`addresses` has each stub's address, and `url` is the real speaker's."""

    def __init__(self, addresses: Mapping[str, str], url: str) -> None:
        self._names = {address: name for name, address in addresses.items()}
        self._client = httpx2.AsyncClient(base_url=url, timeout=30, trust_env=False)
        self._answers: dict[str, asyncio.Task] = {}
        self._table: Object = {}

    async def refresh(self) -> None:
        """Forget the real speaker's answers, and read the owners of all addresses."""
        self._answers.clear()
        self._table = (await self._client.get(_TABLE)).json()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer the requests of one connection."""
        address = writer.get_extra_info("sockname")[0]
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.IncompleteReadError):
            while request := await reader.readuntil(b"\r\n\r\n"):
                writer.write(await self._response(address, request.split()[1].decode()))

    async def _response(self, address: str, query: str) -> bytes:
        """The stub's answer to a query. The real speaker's answer is cached until `refresh`."""
        # Each stub has its own login, which must not cause a request of its own.
        query = str(httpx2.URL(query).copy_remove_param("uid"))
        if query not in self._answers:
            self._answers[query] = asyncio.create_task(self._client.get(query))
        real = await self._answers[query]
        name = self._names[address]
        body = real.content
        if real.is_success and query.startswith("/status"):
            body = msgspec.json.encode(adapt_status(name, address, msgspec.json.decode(body), self._table))
        elif real.is_success and query.startswith("/journal"):
            body = msgspec.json.encode(adapt_journal(name, msgspec.json.decode(body)))
        headers = f"content-type: {real.headers['content-type']}\r\ncontent-length: {len(body)}"
        return f"HTTP/1.1 {real.status_code} {real.reason_phrase}\r\n{headers}\r\n\r\n".encode() + body
