"""A BGP router that accepts every session, and keeps the bytes that it receives."""

from contextlib import asynccontextmanager, suppress

import anyio

ASN = 64500
PORT = 1179
_MARKER = b"\xff" * 16
_OPEN = _MARKER + bytes.fromhex(f"001d 01 04 {ASN:04x} 005a c6120063 00")
_KEEPALIVE = _MARKER + bytes.fromhex("0013 04")


class Router:
    """It closes new connections at once unless it `accepts` them."""

    def __init__(self):
        self.accepts = True
        self.received = b""

    def local_prefs(self):
        """The values of the attribute LOCAL_PREF in all updates (RFC 4271, 4.3)."""
        return {int.from_bytes(rest[:4]) for rest in self.received.split(bytes.fromhex("40 05 04"))[1:]}

    async def converse(self, stream):
        with suppress(anyio.BrokenResourceError):
            async with stream:
                if self.accepts:
                    await stream.send(_OPEN + _KEEPALIVE)
                    async for data in stream:
                        self.received += data


@asynccontextmanager
async def ibgp_router(cluster):
    """Run a router, to which the cluster advertises all its pools."""
    address = cluster.addresses["n3"]
    cluster.put(
        "BGPPeer", "router", spec={"myASN": ASN, "peerASN": ASN, "peerAddress": address, "peerPort": PORT}
    )
    cluster.put("BGPAdvertisement", "all")
    router = Router()
    listener = await anyio.create_tcp_listener(local_host=address, local_port=PORT)
    async with listener, anyio.create_task_group() as tasks:
        tasks.start_soon(listener.serve, router.converse)
        yield router
        tasks.cancel_scope.cancel()
