"""Runs the clients of chaos/instruments/heldconnections.py, and reads what became of their connections."""

import contextlib
import json
import tempfile
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from pathlib import Path
from typing import Final

import anyio
import msgspec
from anyio.abc import Process

from chaos.errors import ChaosError
from chaos.instruments import heldconnections
from chaos.instruments.heldconnections import OPEN, Connection
from chaos.stage import until
from chaos.website.clients import kill
from chaos.website.objects import PYTHON

_WITHIN_S: Final = 60.0

Place = tuple[Sequence[str], Sequence[Connection]]
"""The words that enter a network namespace, and the connections that begin there."""


class Event(msgspec.Struct, frozen=True, array_like=True):
    """A line of heldconnections.py."""

    name: str
    at: float
    what: str


class Held:
    """The running clients. The methods raise ChaosError."""

    def __init__(self, names: Iterable[str], path: Path, processes: Sequence[Process]) -> None:
        self.names = set(names)
        self._path = path
        self._processes = processes

    def _events(self) -> list[Event]:
        if failed := [process.returncode for process in self._processes if process.returncode]:
            raise ChaosError(f"a client has ended with {failed[0]}")
        return msgspec.json.Decoder(Event).decode_lines(self._path.read_bytes().rpartition(b"\n")[0])

    def ends(self) -> dict[str, Event]:
        """How each connection has ended, by its name."""
        return {one.name: one for one in self._events() if one.what != OPEN}

    async def opened(self) -> None:
        """Wait until all connections are open."""
        await self._until("do not open", lambda: {one.name for one in self._events()})

    def require_open(self) -> None:
        """Check that no connection has ended."""
        if ended := self.ends():
            raise ChaosError(f"connections have ended before the fault: {', '.join(ended)}")

    async def finish(self) -> dict[str, Event]:
        """Let each idle connection show whether it still works. Returns `ends`."""
        for process in self._processes:
            if process.stdin is not None:
                await process.stdin.aclose()
        await self._until("do not end", lambda: set(self.ends()))
        return self.ends()

    async def _until(self, problem: str, done: Callable[[], set[str]]) -> None:
        async def all_done() -> bool:
            return done() == self.names

        try:
            await until(f"connections {problem}", all_done, _WITHIN_S)
        except ChaosError as error:
            raise ChaosError(f"{error}: {', '.join(sorted(self.names - done()))}") from None


@contextlib.asynccontextmanager
async def holding(directory: Path, places: Sequence[Place]) -> AsyncIterator[Held]:
    """One process for each place. It yields when all connections are open. `directory` gets the records."""
    with tempfile.NamedTemporaryFile(dir=directory, prefix="held-", suffix=".jsonl", delete=False) as file:
        path = Path(file.name)
    processes = []
    async with contextlib.AsyncExitStack() as stack:
        for enter, connections in places:
            listed = json.dumps([one._asdict() for one in connections])
            script = [PYTHON, "-I", heldconnections.__file__, str(path), listed]
            # gRPC would heed the user's proxy.
            command = [*enter, "setpriv", "--pdeathsig", "KILL", "env", "-i", *script]
            process = await anyio.open_process(command, stdout=None, stderr=None, start_new_session=True)
            processes.append(await stack.enter_async_context(process))
            stack.callback(kill, process)
        held = Held((one.name for _, connections in places for one in connections), path, processes)
        await held.opened()
        yield held
