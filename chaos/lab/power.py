"""Cuts and restores a node's power from another shell, through a socket in the running lab's directory."""

import contextlib
import os
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Final

import anyio
import msgspec
from anyio.abc import ByteStream
from anyio.streams.buffered import BufferedByteReceiveStream

from chaos.lab.errors import LabError
from chaos.lab.lab import Lab
from cluster.api.kubeconfig import kubeconfig_paths

_SOCKET: Final = "power"
_MAX_LINE: Final = 4096
_GONE: Final = (anyio.IncompleteRead, anyio.DelimiterNotFound, anyio.BrokenResourceError)


class _Request(msgspec.Struct, frozen=True):
    node: str
    on: bool


class _Answer(msgspec.Struct, frozen=True):
    text: str
    failed: bool = False


@contextlib.contextmanager
def _socket_in(directory: Path) -> Iterator[str]:
    """A short path of the socket. The kernel takes only 107 bytes, and the temporary directory may have more."""
    handle = os.open(directory, os.O_PATH)
    try:
        yield f"/proc/self/fd/{handle}/{_SOCKET}"
    finally:
        os.close(handle)


@contextlib.asynccontextmanager
async def power_switch(lab: Lab) -> AsyncIterator[None]:
    """Serve the requests of `switch`, one at a time. Only the lab's user may connect."""
    off: set[str] = set()
    turn = anyio.Lock()

    async def perform(request: _Request) -> _Answer:
        node = request.node
        state = "on" if request.on else "off"
        try:
            lab.plan.node(node)
            if request.on != (node in off):
                return _Answer(f"{node} is already powered {state}")
            await (lab.power_on if request.on else lab.power_off)(node)
        except LabError as error:
            return _Answer(str(error), failed=True)
        off.symmetric_difference_update({node})
        return _Answer(f"{node} is powered {state}")

    async def serve(stream: ByteStream) -> None:
        async with stream:
            with contextlib.suppress(*_GONE, msgspec.DecodeError):
                request = msgspec.json.decode(await _line(stream), type=_Request)
                async with turn:
                    answer = await perform(request)
                await stream.send(msgspec.json.encode(answer) + b"\n")

    with _socket_in(lab.run_dir) as path:
        listener = await anyio.create_unix_listener(path, mode=0o600)
    async with listener, anyio.create_task_group() as tasks:
        tasks.start_soon(listener.serve, serve)
        yield
        tasks.cancel_scope.cancel()


async def switch(node: str, on: bool) -> str:
    """Power a node of the lab that $KUBECONFIG names on or off. Returns a line for the user. Raises LabError."""
    for kubeconfig in kubeconfig_paths(None, os.environ):
        with contextlib.suppress(OSError, *_GONE), _socket_in(kubeconfig.parent) as path:
            async with await anyio.connect_unix(path) as stream:
                await stream.send(msgspec.json.encode(_Request(node, on)) + b"\n")
                answer = msgspec.json.decode(await _line(stream), type=_Answer)
            if answer.failed:
                raise LabError(answer.text)
            return answer.text
    raise LabError("$KUBECONFIG names no running lab of this user; export the one that `vipring lab` prints")


async def _line(stream: ByteStream) -> bytes:
    return await BufferedByteReceiveStream(stream).receive_until(b"\n", _MAX_LINE)
