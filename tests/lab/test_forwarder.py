"""The lab's way to its API servers, with servers on loopback that say their address."""

import contextlib
from ipaddress import IPv4Address

import anyio
import pytest
from anyio.abc import SocketAttribute

from chaos.lab.kubernetes.forwarder import Forwarder

FIRST, SECOND = IPv4Address("127.0.0.2"), IPv4Address("127.0.0.3")


async def greet(stream):
    async with stream:
        await stream.send(stream.extra(SocketAttribute.local_address)[0].encode())
        await anyio.sleep_forever()


async def play():
    async with contextlib.AsyncExitStack() as stack, anyio.create_task_group() as tasks:

        async def listen(address, port, handler):
            listener = await anyio.create_tcp_listener(local_host=str(address), local_port=port)
            tasks.start_soon((await stack.enter_async_context(listener)).serve, handler)
            return listener.extra(SocketAttribute.local_port)

        async def connect(expected):
            stream = await stack.enter_async_context(await anyio.connect_tcp("127.0.0.1", front))
            assert await stream.receive() == str(expected).encode()
            return stream

        port = await listen(SECOND, await listen(FIRST, 0, greet), greet)
        forwarder = Forwarder([FIRST, SECOND], port)
        front = await listen("127.0.0.1", 0, forwarder.serve)
        for lost, other in ((FIRST, SECOND), (SECOND, FIRST)):
            stream = await connect(lost)
            forwarder.lose(lost)
            with pytest.raises((anyio.EndOfStream, anyio.BrokenResourceError)), anyio.fail_after(10):
                await stream.receive()
            await connect(other)
        tasks.cancel_scope.cancel()


def test_a_lost_server_has_its_connections_closed_and_gets_no_new_one():
    anyio.run(play)
