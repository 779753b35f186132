"""The handle of a lab: start a local test cluster, break it, and find nothing left of it at the end.

    async with Lab(nodes=3, say=print) as lab:
        await lab.apply(Path("manifests/namespace.yaml"))
        await lab.power_off("n2")

The cluster itself runs in processes of its own (launcher.py, engine.py), inside namespaces that end with this process.
"""

import contextlib
import fcntl
import os
import signal as signals
import socket
import struct
import subprocess
import sys
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Self

import anyio
import anyio.to_thread
import msgspec
from anyio.abc import Process

import chaos
from chaos.lab.apiserver.server import listening_socket
from chaos.lab.apiserver.store import SERVICE_NETWORK
from chaos.lab.apply import Applier
from chaos.lab.channel import Op, Peer, PlaneOp, Reply
from chaos.lab.errors import DeadlineError, LabError, NotAllowedError
from chaos.lab.kernel import maps_one_user
from chaos.lab.kubelet.provide import provide
from chaos.lab.kubernetes.programs import PROGRAMS, program
from chaos.lab.network.routers import make_router
from chaos.lab.plan import (
    CLIENT,
    FAR_CLIENT,
    OBSERVER,
    ROUTERS,
    STRANGER,
    RouterKind,
)
from chaos.lab.pods.imagefile import unpack
from chaos.lab.pods.images import compile_packages
from chaos.lab.routers.router import Router
from chaos.lab.rundir import run_dir, sweep
from chaos.lab.settings import EngineSettings, LabSettings
from chaos.lab.tools import exited, has_ipv6, run_tool, tool_environment
from chaos.lab.waiting import wait
from cluster.api.client import ApiClient
from cluster.errors import ClusterError
from cluster.objects import Node

Say = Callable[[str], None]

_SIOCGIFFLAGS = 0x8913
_IFF_UP = 1
_START_WITHIN_S = 60.0
_KUBELETS_WITHIN_S = 300.0
"""Each node imports the images first."""
_STOP_WITHIN_S = 15.0
_POLL_S = 0.25


def _quiet(_: str) -> None:
    """Progress nobody asked for."""


class Lab:
    """A cluster of `nodes` nodes n1, n2 … with an API server, a client and an observer.

    An async context manager: entering returns when every Node is Ready, leaving takes everything away. `say` gets
    progress lines. `run_dir` (made in the temporary directory where not given) holds the kubeconfig and logs and is
    removed at the end. `archives` are files with images (`make image`), by the name that Pods call them. Raises
    LabError.
    """

    def __init__(
        self,
        nodes: int = 3,
        *,
        run_dir: Path | None = None,
        say: Say = _quiet,
        settings: LabSettings | None = None,
        archives: Mapping[str, Path] | None = None,
    ) -> None:
        wanted = settings or LabSettings()
        self.settings = msgspec.structs.replace(wanted, nodes=nodes, ipv6=wanted.ipv6 and has_ipv6())
        self.plan = self.settings.plan()
        self.nodes: tuple[str, ...] = self.plan.names
        self.routers: dict[RouterKind, Router] = {}
        """The BGP routers that the settings ask for, running. Their hosts are called like them."""
        self._say = say
        self._given_dir = run_dir
        self._archives = dict(archives or {})
        self._stack = contextlib.AsyncExitStack()
        self._peer: Peer | None = None
        self._api: ApiClient | None = None
        self._applier: Applier | None = None
        self._run_dir: Path | None = None
        self._engine_pid = 0
        self._started: anyio.Event | None = None
        self._failure = ""
        self._guests: list[Process] = []

    # -- life ---------------------------------------------------------------------------------------------

    async def __aenter__(self) -> Self:
        try:
            await self._start()
        except BaseException:
            await self._stack.aclose()
            raise
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        # Not told of the error, or the task group inside would wrap it in a group.
        await self._stack.aclose()

    async def _start(self) -> None:
        self._started = anyio.Event()
        sweep()
        self._run_dir = self._stack.enter_context(run_dir(self._given_dir))
        await _bring_loopback_up()
        await anyio.to_thread.run_sync(compile_packages)
        if self.settings.kubernetes == "real":
            for name in PROGRAMS:
                await anyio.to_thread.run_sync(program, name)
        if self.settings.kubelet:
            providing = partial(provide, keepalived=self.settings.api_vip)
            await anyio.to_thread.run_sync(providing, self.run_dir, self._archives.values())
        else:
            await self._unpack_archives()
        listener = listening_socket("127.0.0.1")
        port = listener.getsockname()[1]
        launcher = await self._launch(listener)
        listener.close()
        if launcher.stdin is None or launcher.stdout is None:
            raise AssertionError("the launcher was started with pipes")
        self._peer = Peer(launcher.stdout.fileno(), launcher.stdin.fileno(), self._on_event)
        tasks = await self._stack.enter_async_context(anyio.create_task_group())
        self._stack.callback(tasks.cancel_scope.cancel)
        tasks.start_soon(self._listen)
        within_s = _KUBELETS_WITHIN_S if self.settings.kubelet else _START_WITHIN_S
        try:
            with anyio.fail_after(within_s):
                await self._started.wait()
        except TimeoutError:
            raise DeadlineError(f"the lab did not start within {within_s:g} s; see {self._log()}") from None
        if self._failure:
            error = NotAllowedError if "may make neither" in self._failure else LabError
            raise error(f"the lab did not start: {self._failure}")
        self._api = await self._stack.enter_async_context(ApiClient.from_kubeconfig(str(self.kubeconfig)))
        self._applier = Applier(self._api)
        self._say(f"API server on 127.0.0.1:{port}")
        await self._start_routers()
        await self.wait(self._nodes_ready, within_s, f"nodes {', '.join(self.nodes)} Ready")
        if self.settings.kubelet:
            await self.wait(self._proxies_work, within_s, "kube-proxy on every node")
        self._say(f"{len(self.nodes)} nodes Ready")

    async def _start_routers(self) -> None:
        for plan in self.plan.routers:
            router = make_router(plan, self.entrance(plan.name), self.run_dir / plan.name)
            self.routers[plan.kind] = await self._stack.enter_async_context(router)

    async def _unpack_archives(self) -> None:
        images = dict(self.settings.images)
        for number, (name, archive) in enumerate(self._archives.items()):
            self._say(f"unpacking {archive}: {name} runs from its root file system")
            images[name] = await anyio.to_thread.run_sync(unpack, archive, self.run_dir / f"image-{number}")
        self.settings = msgspec.structs.replace(self.settings, images=images)

    async def _launch(self, listener: socket.socket) -> subprocess.Popen[bytes]:
        settings = EngineSettings(run_dir=str(self.run_dir), listener=listener.fileno(), lab=self.settings)
        source = str(Path(chaos.__file__).parent.parent)
        path = os.pathsep.join(filter(None, [source, os.environ.get("PYTHONPATH", "")]))
        with (self.run_dir / "engine.log").open("ab") as log:
            launcher = subprocess.Popen(  # noqa: ASYNC220 - starting is short
                [sys.executable, "-P", "-m", "chaos.lab.launcher", msgspec.json.encode(settings).decode()],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                cwd="/",
                bufsize=0,
                env={**tool_environment(), "PYTHONPATH": path},
                pass_fds=[listener.fileno()],
                # Ctrl-C is for the handle alone, so that there is one orderly end.
                start_new_session=True,
            )
        self._stack.push_async_callback(self._end, launcher)
        return launcher

    async def _end(self, launcher: subprocess.Popen[bytes]) -> None:
        """Stop guests and launcher; the latter takes the rest with it."""
        with anyio.CancelScope(shield=True):
            for guest in self._guests:
                if guest.returncode is None:
                    guest.kill()
                await guest.aclose()
            if launcher.stdin is not None:
                launcher.stdin.close()
            with anyio.move_on_after(_STOP_WITHIN_S):
                await exited(launcher.pid)
            launcher.kill()
            launcher.wait()
            if launcher.stdout is not None:
                launcher.stdout.close()

    def _on_event(self, reply: Reply) -> None:
        match reply.event:
            case "pid":
                self._engine_pid = reply.pid
            case "ready":
                self._done_starting("")
            case "failed":
                self._done_starting(reply.text)
            case _:
                self._say(reply.text)

    def _done_starting(self, failure: str) -> None:
        self._failure = self._failure or failure
        if self._started is not None:
            self._started.set()

    async def _listen(self) -> None:
        if self._peer is not None:
            await self._peer.listen()
        self._done_starting(f"its engine ended; see {self._log()}: {_last_line(self._log())}")

    def _log(self) -> Path:
        return self.run_dir / "engine.log"

    # -- what there is ------------------------------------------------------------------------------------

    @property
    def run_dir(self) -> Path:
        """The directory of kubeconfig and logs."""
        if self._run_dir is None:
            raise LabError("the lab is not running")
        return self._run_dir

    @property
    def kubeconfig(self) -> Path:
        """A kubeconfig of an administrator; works from the host's own network namespace."""
        return self.run_dir / "kubeconfig"

    @property
    def api(self) -> ApiClient:
        """A client of the lab's API server, with an administrator's rights."""
        if self._api is None:
            raise LabError("the lab is not running")
        return self._api

    @property
    def rootless(self) -> bool:
        """Whether the lab runs in a user namespace, where recent kernels refuse the relay's rules."""
        return maps_one_user(str(self._engine_pid))

    def node_mac(self, node: str) -> str:
        """The MAC address of a node on the data network, lower case with colons."""
        return self.plan.node(node).mac

    def node_address(self, node: str) -> str:
        """The address of a node on the data network."""
        return str(self.plan.node(node).address)

    def container_logs(self, node: str, container: str) -> list[Path]:
        """Log files of all runs of the containers of this name on a node, oldest first: their output as it came."""
        found = self.run_dir.glob(f"logs/{node}/*/{container}/*.log")
        return sorted(found, key=lambda path: (path.stat().st_mtime_ns, path.name))

    def describe(self) -> str:
        """What runs where, a few lines for people."""
        hosts = (*self.plan.hosts, *([FAR_CLIENT] if self.plan.routers else []))
        rows = [
            ("NAME", "DATA", "MAC", "MANAGEMENT", "PODS", "IPV6"),
            *((n.name, n.address, n.mac, n.mgmt_address, n.pod_network, n.address6) for n in self.plan.nodes),
            *((host.name, host.address, host.mac, "", "", host.address6) for host in hosts),
        ]
        widths = (12, 16, 20, 16, 18, 0) if self.plan.ipv6 else (12, 16, 20, 16, 0)
        return "\n".join(
            "".join(str(cell).ljust(width) for cell, width in zip(row, widths, strict=False)).rstrip()
            for row in rows
        )

    # -- objects ------------------------------------------------------------------------------------------

    async def apply(self, what: Path | str | Mapping[str, object] | Iterable[Mapping[str, object]]) -> None:
        """Create objects, or merge them into those that exist: a YAML file, YAML text, one object or several.

        Raises LabError naming the object that was refused.
        """
        if self._applier is None:
            raise LabError("the lab is not running")
        await self._applier.apply(what)

    # -- faults -------------------------------------------------------------------------------------------

    async def power_off(self, node: str) -> float:
        """Cut the power of a node: both its links drop everything in one transaction, then its processes die.

        Neighbours see no change of carrier. Returns when the links were cut, in seconds of time.monotonic().
        """
        self.plan.node(node)
        return (await self._ask("power_off", node=node)).at

    async def power_on(self, node: str) -> float:
        """Start a node that was powered off; returns when its agent runs (its Node becomes Ready later)."""
        self.plan.node(node)
        return (await self._ask("power_on", node=node)).at

    async def pause(self, node: str, seconds: float) -> float:
        """Pause a node like a virtual machine: no process runs and no packet passes, but its links keep their carrier.

        Its clock and its kernel's timers go on. Returns after `seconds`: when it began, in monotonic seconds.
        """
        self.plan.node(node)
        return (await self._connected().ask("pause", node=node, seconds=seconds)).at

    async def freeze(self, node: str) -> float:
        """Stop all processes of a node, while its kernel answers and forwards. Returns when, in monotonic seconds."""
        self.plan.node(node)
        return (await self._ask("freeze", node=node)).at

    async def thaw(self, node: str) -> float:
        """Undo `freeze`."""
        self.plan.node(node)
        return (await self._ask("thaw", node=node)).at

    async def restart_switch(self, seconds: float, *, keep_carrier: bool) -> float:
        """Cut all nodes off the data network at once. Returns after `seconds`: when it began, in monotonic seconds."""
        op: Op = "silence_switch" if keep_carrier else "unplug_switch"
        return (await self._connected().ask(op, seconds=seconds)).at

    async def kill(
        self, node: str, what: str, signal: int = signals.SIGKILL, *, children: bool = False
    ) -> float:
        """Send a signal to the main process of the container named `what` on a node; returns when, monotonic seconds.

        With `children` to the processes that it started instead, the main process excepted. Kubernetes' own
        kube-proxy counts as a container. With real kubelets, `what` is a daemon such as `kubelet`.
        """
        self.plan.node(node)
        op: Op = "kill_children" if children else "kill"
        return (await self._ask(op, node=node, what=what, signal=int(signal))).at

    async def stop_daemon(self, node: str, name: str) -> float:
        """Kill a daemon of a node with a real kubelet, and keep it stopped. Returns when, in monotonic seconds."""
        self.plan.node(node)
        return (await self._ask("stop_daemon", node=node, what=name, signal=int(signals.SIGKILL))).at

    async def start_daemon(self, node: str, name: str) -> float:
        """Undo `stop_daemon`."""
        self.plan.node(node)
        return (await self._ask("start_daemon", node=node, what=name)).at

    async def use_api_server(self, node: str, address: str) -> float:
        """Restart a node's real kubelet and its daemon kube-proxy with this API server. They keep it after a boot."""
        self.plan.node(node)
        return (await self._ask("api_server", node=node, what=address)).at

    async def change_proxy_mode(self, node: str, mode: str) -> float:
        """Restart Kubernetes' own kube-proxy on a node in another mode. Not with real kubelets."""
        self.plan.node(node)
        return (await self._ask("proxy_mode", node=node, what=mode)).at

    async def throttle(
        self, node: str, what: str, seconds: float, *, stop_s: float = 0.09, run_s: float = 0.01
    ) -> float:
        """Stop all processes of the container named `what` on a node for `stop_s` and run them for `run_s` in turn.

        Returns after `seconds`: when it began, in monotonic seconds.
        """
        self.plan.node(node)
        peer = self._connected()
        return (
            await peer.ask("throttle", node=node, what=what, seconds=seconds, stop_s=stop_s, run_s=run_s)
        ).at

    async def disconnect(self, node: str, network: str = "data") -> float:
        """Drop everything on a node's link to the `data` or `mgmt` network, without a change of carrier."""
        self.plan.node(node)
        return (await self._ask("disconnect", node=node, what=network)).at

    async def connect(self, node: str, network: str = "data") -> float:
        """Undo `disconnect`."""
        self.plan.node(node)
        return (await self._ask("connect", node=node, what=network)).at

    async def operate_control_plane(self, op: PlaneOp) -> float:
        """Back up or restore etcd, or restart the API server of a real control plane.

        Returns when it is ready again.
        """
        at = (await self._ask(op, node="")).at
        # The first requests may find a connection to the server that has ended.
        await self.wait(lambda: self.api.raw("GET", "/version"), _START_WITHIN_S, "the API server")
        return at

    async def _ask(self, op: Op, *, node: str, what: str = "", signal: int = 0) -> Reply:
        return await self._connected().ask(op, node=node, what=what, signal=signal)

    def _connected(self) -> Peer:
        if self._peer is None:
            raise LabError("the lab is not running")
        return self._peer

    # -- processes in the lab's hosts ---------------------------------------------------------------------

    async def client_exec(
        self, arguments: Sequence[str], *, stdout: int | None = None, stderr: int | None = None
    ) -> Process:
        """Start a program in the client's network namespace, with this process's files. It dies with this process.

        `stdout` and `stderr` are as for subprocess; by default the program shares ours.
        """
        return await self._exec(CLIENT.name, arguments, stdout, stderr)

    async def observer_exec(
        self, arguments: Sequence[str], *, stdout: int | None = None, stderr: int | None = None
    ) -> Process:
        """The same in the observer's network namespace."""
        return await self._exec(OBSERVER.name, arguments, stdout, stderr)

    async def stranger_exec(
        self, arguments: Sequence[str], *, stdout: int | None = None, stderr: int | None = None
    ) -> Process:
        """The same in the network namespace of the host that has nothing to do with the cluster."""
        return await self._exec(STRANGER.name, arguments, stdout, stderr)

    async def far_client_exec(
        self, arguments: Sequence[str], *, stdout: int | None = None, stderr: int | None = None
    ) -> Process:
        """The same in the network namespace of the client behind the BGP routers.

        Raises LabError where there are none.
        """
        if not self.plan.routers:
            raise LabError("there is no far client: the lab was started without routers")
        return await self._exec(FAR_CLIENT.name, arguments, stdout, stderr)

    async def router_exec(
        self,
        kind: RouterKind,
        arguments: Sequence[str],
        *,
        stdout: int | None = None,
        stderr: int | None = None,
    ) -> Process:
        """The same in the network namespace of a BGP router. Raises LabError where there is none of this kind."""
        if kind not in self.routers:
            raise LabError(f"there is no router {kind}: the lab was started without it")
        return await self._exec(ROUTERS[kind].name, arguments, stdout, stderr)

    async def switch_exec(
        self, arguments: Sequence[str], *, stdout: int | None = None, stderr: int | None = None
    ) -> Process:
        """The same in the network namespace of the switch, where the bridges and their ports are."""
        return await self._exec("", arguments, stdout, stderr)

    def entrance(self, host: str) -> list[str]:
        """The words before a command that runs it in a host's network namespace."""
        root = f"/proc/{self._engine_pid}"
        namespace = f"{root}/root/run/netns/{host}" if host else f"{root}/ns/net"
        enter = ["nsenter", f"--net={namespace}"]
        if os.stat(f"{root}/ns/user").st_ino != os.stat("/proc/self/ns/user").st_ino:
            enter += [f"--user={root}/ns/user", "--preserve-credentials"]
        return enter

    async def run(self, host: str, arguments: Sequence[str]) -> tuple[int, str]:
        """Run a program to its end in a host's network namespace (`client`, `observer`, `n1` …, SWITCH for where the
        bridges are); exit code and output."""
        process = await self._exec(host, arguments, subprocess.PIPE, subprocess.STDOUT)
        output = b""
        if process.stdout is not None:
            async for piece in process.stdout:
                output += piece
        return await process.wait(), output.decode("utf-8", "replace")

    async def start(self, host: str, arguments: Sequence[str]) -> Process:
        """Start a program in a host's network namespace and wait until it has printed a line: that it is ready.

        Raises LabError when it ends before that.
        """
        process = await self._exec(host, arguments, subprocess.PIPE, None)
        if process.stdout is None:
            raise AssertionError("started with a pipe")
        try:
            await process.stdout.receive()
        except anyio.EndOfStream:
            raise LabError(f"{' '.join(arguments)} in {host} ended with {await process.wait()}") from None
        return process

    async def _exec(
        self, host: str, arguments: Sequence[str], stdout: int | None, stderr: int | None
    ) -> Process:
        process = await anyio.open_process(
            [*self.entrance(host), "setpriv", "--pdeathsig", "KILL", *arguments],
            stdin=subprocess.DEVNULL,
            stdout=stdout,
            stderr=stderr,
            env=tool_environment(),
        )
        self._guests = [guest for guest in self._guests if guest.returncode is None] + [process]
        return process

    # -- waiting ------------------------------------------------------------------------------------------

    async def wait[T](self, condition: Callable[[], Awaitable[T]], seconds: float, what: str = "") -> T:
        """Ask until the answer is true, every 0.25 s; the answer. An API that does not answer yet is no answer.

        Raises DeadlineError naming `what` after `seconds`.
        """
        return await wait(condition, seconds, what, every_s=_POLL_S, excused=(ClusterError,))

    async def _nodes_ready(self) -> bool:
        nodes, _ = await self.api.list("/api/v1/nodes", Node)
        ready = {
            node.metadata.name
            for node in nodes
            if any(c.type == "Ready" and c.status == "True" for c in node.status.conditions)
        }
        return ready >= set(self.nodes)

    async def _proxies_work(self) -> bool:
        ask = [
            "curl",
            "--insecure",
            "--noproxy",
            "*",
            "--max-time",
            "2",
            f"https://{SERVICE_NETWORK[1]}/livez",
        ]
        return not any([(await self.run(node, ask))[0] for node in self.nodes])


async def _bring_loopback_up() -> None:
    """A fresh network namespace (`unshare -n`) has its loopback down; kubectl needs it."""
    # Not from /sys, which may show another namespace.
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        answer = fcntl.ioctl(probe, _SIOCGIFFLAGS, struct.pack("16sh14x", b"lo", 0))
    if not struct.unpack("16sh14x", answer)[1] & _IFF_UP:
        await run_tool(["ip", "link", "set", "lo", "up"])


def _last_line(path: Path) -> str:
    """The last line of a log, for the error that names it."""
    with contextlib.suppress(OSError):
        lines = path.read_text(encoding="utf-8", errors="replace").split("\n")
        return next((line for line in reversed(lines) if line.strip()), "it is empty")
    return "it is gone"
