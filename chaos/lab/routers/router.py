"""A BGP router in a network namespace: its daemons from start to end, and what every program has in common."""

import abc
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import ClassVar, Self

import anyio

from chaos.lab.errors import LabError
from chaos.lab.routers.config import RouterConfig
from chaos.lab.routers.seen import Routes, Session, kernel_routes
from chaos.lab.tools import exited, run_tool, tool_environment
from chaos.lab.waiting import wait

_START_WITHIN_S = 20.0
_STOP_WITHIN_S = 5.0
# A router forwards, and keeps a flow on its way by the ports of it.
_SETTINGS = {
    "net/ipv4/ip_forward": 1,
    "net/ipv4/fib_multipath_hash_policy": 1,
    "net/ipv6/conf/all/forwarding": 1,
    "net/ipv6/fib_multipath_hash_policy": 1,
}


class Router(abc.ABC):
    """One router, running inside `async with`. Every method raises LabError.

    `enter` are the words before a command that run it in the router's network namespace, which has its addresses
    already. `directory` holds configuration, sockets and logs; the caller removes it.
    """

    package: ClassVar[str]
    """The Debian package of the program."""
    directories: ClassVar[tuple[str, ...]] = ()
    """Where its daemons are when not in PATH."""

    def __init__(self, config: RouterConfig, *, enter: Sequence[str], directory: Path) -> None:
        self.config = config
        self.directory = directory
        self._enter = list(enter)
        self._daemons: dict[str, subprocess.Popen[bytes]] = {}

    # -- life ---------------------------------------------------------------------------------------------

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.stop()

    async def start(self) -> None:
        """Start the daemons; returns when they take commands. Sessions come up later."""
        if self._daemons:
            raise LabError(f"{self.package} runs already")
        self.directory.mkdir(parents=True, exist_ok=True)
        settings = " && ".join(f"echo {value} >/proc/sys/{name}" for name, value in _SETTINGS.items())
        await self._tool("sh", "-c", settings)
        try:
            await self._start()
        except BaseException:
            await self.kill()
            raise

    async def stop(self) -> None:
        """End the daemons in order: neighbours are told, and the kernel's routes go."""
        with anyio.CancelScope(shield=True):
            for daemon in reversed(self._daemons.values()):
                daemon.terminate()
                with anyio.move_on_after(_STOP_WITHIN_S):
                    await _end_of(daemon)
            await self.kill()

    async def kill(self) -> None:
        """End the daemons at once: the kernel closes their connections and keeps their routes."""
        with anyio.CancelScope(shield=True):
            for daemon in self._daemons.values():
                daemon.kill()
            for daemon in self._daemons.values():
                await _end_of(daemon)
            self._daemons.clear()

    def signal(self, number: int) -> None:
        """Send a signal to all daemons, such as SIGSTOP: the kernel goes on forwarding."""
        for daemon in self._daemons.values():
            daemon.send_signal(number)

    async def restart(self) -> None:
        """`stop` and `start`."""
        await self.stop()
        await self.start()

    def pid(self, daemon: str) -> int:
        """The process of a daemon that runs."""
        return self._daemons[daemon].pid

    # -- what each program does its own way ---------------------------------------------------------------

    @abc.abstractmethod
    async def _start(self) -> None:
        """Start the daemons and wait until they are ready."""

    @abc.abstractmethod
    async def reconfigure(self, config: RouterConfig) -> None:
        """Take another configuration. Sessions with neighbours that stay as they are go on, except with GoBGP."""

    @abc.abstractmethod
    async def command(self, text: str) -> str:
        """Give a command to the program's own command line (vtysh, birdc, gobgp); what it printed."""

    @abc.abstractmethod
    async def routes(self) -> Routes:
        """All paths that the router knows, by prefix: those of its neighbours and its own networks."""

    @abc.abstractmethod
    async def sessions(self) -> Mapping[str, Session]:
        """Neighbours by address. Those from a range are there while they are connected."""

    @abc.abstractmethod
    async def clear(self, peer: str) -> None:
        """Reset the session with the neighbour of this address."""

    # -- what they share ----------------------------------------------------------------------------------

    async def kernel_routes(self) -> Mapping[str, frozenset[str]]:
        """The kernel's next hops by prefix, of both families."""
        return kernel_routes(
            [await self._tool("ip", family, "-json", "route", "show") for family in ("-4", "-6")]
        )

    def _program(self, name: str) -> str:
        path = ":".join([tool_environment()["PATH"], *self.directories])
        found = shutil.which(name, path=path)
        if found is None:
            raise LabError(f"{name} is not installed: apt-get install {self.package}")
        return found

    async def _tool(self, *arguments: str) -> str:
        """Run a program in the router's namespace and directory; what it printed."""
        return await run_tool([*self._enter, *self._here, *arguments])

    @property
    def _here(self) -> tuple[str, ...]:
        # The path of a socket may have 107 bytes, which that of a directory may take up alone.
        return ("env", "--chdir", str(self.directory))

    def _spawn(self, name: str, arguments: Sequence[str], *, within: Sequence[str] = ()) -> None:
        """Start a daemon in the foreground and in its directory; it dies with this process.

        `within` come before its own words.
        """
        # Each of these words replaces itself by the next: the process that we know is the daemon.
        command = [*self._enter, *self._here, "setpriv", "--pdeathsig", "KILL", *within, self._program(name)]
        with self._log(name).open("ab") as log:
            self._daemons[name] = subprocess.Popen(
                [*command, *arguments],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                env=tool_environment(),
            )

    async def _ready(self, name: str, command: str, expected: str = "") -> None:
        """Wait until a daemon's answer to a command has the expected text in it."""

        daemon = self._daemons[name]

        async def answers() -> bool:
            return daemon.poll() is not None or expected in await self.command(command)

        await wait(answers, _START_WITHIN_S, f"{name} is ready", excused=(LabError,))
        if daemon.returncode is not None:
            raise LabError(f"{name} ended: {self._last_words(name)}")

    def _log(self, name: str) -> Path:
        return self.directory / f"{name}.log"

    def _last_words(self, name: str) -> str:
        lines = self._log(name).read_text(encoding="utf-8", errors="replace").strip().splitlines()
        return lines[-1] if lines else "it said nothing"


async def _end_of(daemon: subprocess.Popen[bytes]) -> None:
    if daemon.poll() is None:
        await exited(daemon.pid)
        daemon.wait()
