"""The part `traffic` of bench.relay: the CPU time of wrk, nginx and the nodes' kernels for one request.

It is measured in several labs.

Over veth, the sender's process carries a packet through every node. So the CPU time of wrk and nginx includes the
rules. A shared machine changes its speed within seconds, and wrk runs for at least one. So each lab's wrk is stopped
and continued by signals, and all labs have their turn within a fraction of a second.
"""

import os
import random
import re
import signal
import subprocess
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from statistics import median, quantiles
from typing import Final, Literal, NamedTuple

import anyio
import msgspec

from bench import relay_web
from bench.limits import Limit
from bench.processes import cpu_ns
from chaos.errors import ChaosError
from chaos.lab.plan import CLIENT
from chaos.relay.site import LOCAL, SPARE, WITHIN_S, Site

OFF: Final = "off"
CONTROL: Final = "control"
"""A second lab with --relay=off. What it seems to add is the method's error."""
DEFAULT: Final = "default"
NO_LISTS: Final = "no lists"
SPREAD: Final = "spread"
COMPARED: Final = (DEFAULT, NO_LISTS, SPREAD, CONTROL)
MAX_ERROR: Final = 3.0
"""By how many percent CONTROL may differ from OFF, in a case that has a limit."""
TURN_S: Final = 0.012
"""How long each lab's wrk runs in a round. Longer turns would be no less noisy, and give fewer rounds."""
_DRAIN_S: Final = 0.002
"""nginx answers what wrk has sent before it was stopped."""
_PINNED: Final = ("taskset", "--cpu-list", str(max(os.sched_getaffinity(0))), "chrt", "--batch", "0")
"""In this class a wake-up preempts nobody, so each run has about the same number of context switches."""
_FAILED: Final = re.compile(r"Non-2xx|(connect|read|write) [1-9]")
"""In wrk's summary. Its timeouts say nothing, since it is stopped for most of the time."""


class Case(NamedTuple):
    """A kind of traffic, and the percent of CPU time that each side may add to it."""

    way: Literal["Local", "Cluster", "Pod to Pod"]
    kind: Literal["new connection", "keep-alive request", "download"]
    bounds: Mapping[str, float]
    connections: int = 8
    """wrk's connections.

    More of them leave more work unfinished at the end of a turn, but too few are spread unevenly.
    """

    @property
    def name(self) -> str:
        """Its name in the results."""
        return f"{self.way}, {self.kind}"


CASES: Final = (
    Case("Local", "new connection", {DEFAULT: 22, NO_LISTS: 10, SPREAD: 80}),
    Case("Local", "keep-alive request", {}, connections=32),
    Case("Local", "download", {DEFAULT: 10}),
    Case("Cluster", "new connection", {}),
    Case("Cluster", "keep-alive request", {}, connections=32),
    Case("Pod to Pod", "new connection", {DEFAULT: 8}),
    Case("Pod to Pod", "keep-alive request", {DEFAULT: 8}),
)


class Added(NamedTuple):
    """The quartiles of what a side adds to OFF within a round, in percent."""

    low: float
    median: float
    high: float

    def __str__(self) -> str:
        return f"{self.median:+.1f} % ({self.low:+.0f} to {self.high:+.0f})"


class Row(msgspec.Struct, frozen=True):
    """One case. `off_us` is the median CPU time for one request on the side OFF."""

    case: str
    rounds: int
    off_us: float
    added: dict[str, Added]

    @classmethod
    def of(cls, case: str, rounds: Sequence[Mapping[str, float]]) -> Row:
        """Compare the sides' times within each round, so that the machine's speed cancels out."""
        added = {
            side: Added(*quantiles((100 * (one[side] / one[OFF] - 1) for one in rounds), method="inclusive"))
            for side in COMPARED
        }
        return cls(case, len(rounds), median(one[OFF] for one in rounds), added)

    def limits(self) -> list[Limit]:
        """The limits of this case. The pairing removes the noise, so there is no margin."""
        (bounds,) = (case.bounds for case in CASES if case.name == self.case)
        found = [
            Limit(f"{self.case}, {side}: CPU time added", self.added[side].median, bound, "%", margin=False)
            for side, bound in bounds.items()
        ]
        error = abs(self.added[CONTROL].median)
        return found and [*found, Limit(f"{self.case}: the control's error", error, MAX_ERROR, "%")]


class _Paths(NamedTuple):
    """A site's Pods, and for each way the client's namespace, the address and the Pods that may answer."""

    site: Site
    ways: Mapping[str, tuple[Sequence[str], str, Sequence[Sequence[str]]]]


async def _prepare(site: Site) -> _Paths:
    """Under Cluster the only Pod is on another node than the owner, so that every connection takes the same path."""
    near, far = (node for node in site.up if node != site.owner)
    pods = {node: await relay_web.pod_entrance(site, site.pods_on(node)[0]) for node in site.up}
    far_pod = await relay_web.label_pod(site, far, {"far": "true"})
    local, cluster = (relay_web.web_service(site, name, site.addresses[name]) for name in (LOCAL, SPARE))
    cluster["spec"]["selector"] = {"far": "true"}
    await site.lab.apply([local, cluster])
    client = site.lab.entrance(CLIENT.name)
    answering = list(pods.values()) if site.spread else [pods[site.owner]]
    return _Paths(
        site,
        {
            "Local": (client, site.addresses[LOCAL], answering),
            "Cluster": (client, site.addresses[SPARE], [pods[far]]),
            "Pod to Pod": (pods[near], far_pod.status.pod_ip, [pods[far]]),
        },
    )


async def _wait_until_served(paths: _Paths) -> None:
    """Wait until the Services work through every node."""
    site = paths.site
    for _, address, pods in (paths.ways[way] for way in ("Local", "Cluster")):
        async with AsyncExitStack() as stack:
            for pod in pods:
                await stack.enter_async_context(relay_web.nginx(pod))
            for _ in range(10 if site.spread else 1):
                await relay_web.reachable(site, CLIENT.name, f"http://{address}/")
    await site.neighbours_are("proven")


class _Load:
    """wrk and its servers in one lab."""

    def __init__(self, wrk: subprocess.Popen[str], servers: Sequence[relay_web.Nginx], least: int) -> None:
        self._least = least
        self._wrk = wrk
        self._servers = servers
        self._requests = 0
        self._cpu_ns = 0

    async def run_turn(self) -> None:
        """Let wrk run once."""
        self._wrk.send_signal(signal.SIGCONT)
        await anyio.sleep(TURN_S)
        self._wrk.send_signal(signal.SIGSTOP)
        await anyio.sleep(_DRAIN_S)

    def take(self) -> float | None:
        """The microseconds for each request since the last call, or None unless there were more than `least`.

        Raises ChaosError.
        """
        if self._wrk.poll() is not None:
            raise ChaosError(f"wrk has ended: {self._wrk.communicate()[0]}")
        used_ns = self._used_ns() - self._cpu_ns
        total = sum(server.counts()[1] for server in self._servers)
        requests = total - self._requests - len(self._servers)
        self._requests = total
        self._cpu_ns = self._used_ns()
        return used_ns / requests / 1000 if requests > self._least else None

    def _used_ns(self) -> int:
        pids = (self._wrk.pid, *(server.pid for server in self._servers))
        return sum(map(cpu_ns, pids))

    async def end(self) -> None:
        """Let wrk print its summary."""
        self._wrk.send_signal(signal.SIGCONT)
        with anyio.move_on_after(WITHIN_S):
            # Only its main thread ends it, and a signal may reach the other one.
            while self._wrk.poll() is None:
                self._wrk.send_signal(signal.SIGINT)
                await anyio.sleep(0.01)

    def kill_and_check(self) -> None:
        """After the end. Raises ChaosError if a request has failed."""
        self._wrk.kill()
        summary = self._wrk.communicate()[0]
        if "requests in" not in summary or _FAILED.search(summary):
            raise ChaosError(f"wrk had errors: {summary}")


@asynccontextmanager
async def _running_load(paths: _Paths, case: Case) -> AsyncIterator[_Load]:
    """New processes, which have served their first requests. wrk is stopped."""
    client, address, pods = paths.ways[case.way]
    url = f"http://{address}/{relay_web.DOWNLOAD if case.kind == 'download' else ''}"
    close = ["--header", "Connection: close"] if case.kind == "new connection" else []
    command = ["wrk", "--threads=1", f"--connections={case.connections}", "--duration=1h", *close, url]
    async with AsyncExitStack() as stack:
        servers = [await stack.enter_async_context(relay_web.nginx([*pod, *_PINNED])) for pod in pods]
        wrk = stack.enter_context(relay_web.child([*client, *_PINNED], command))
        load = _Load(wrk, servers, least=case.connections)
        deadline = time.monotonic() + WITHIN_S
        while load.take() is None:
            _in_time(deadline, case)
            await load.run_turn()
        yield load


def _in_time(deadline: float, case: Case) -> None:
    if time.monotonic() > deadline:
        raise ChaosError(f"{case.name}: a lab answers too few requests")


async def _forget(site: Site, node: str) -> None:
    """Otherwise the fastest lab would have the most closed connections, whose ports cost more to use again."""
    code, output = await site.lab.run(node, ["conntrack", "--flush"])
    if code:
        raise ChaosError(f"conntrack on {node}: {output}")


async def _measure_block(labs: Mapping[str, _Paths], case: Case, rounds: int) -> list[dict[str, float]]:
    """Some rounds with the same processes. A round is repeated if other load has taken a lab's turn."""
    found: list[dict[str, float]] = []
    async with AsyncExitStack() as stack:
        loads = {}
        for side in random.sample(list(labs), len(labs)):
            for node in labs[side].site.up if case.kind == "new connection" else ():
                await _forget(labs[side].site, node)
            loads[side] = await stack.enter_async_context(_running_load(labs[side], case))
        deadline = time.monotonic() + WITHIN_S
        while len(found) < rounds:
            _in_time(deadline, case)
            for load in random.sample(list(loads.values()), len(loads)):
                await load.run_turn()
            taken = {}
            for side, load in loads.items():
                used = load.take()
                if used:
                    taken[side] = used
            if len(taken) == len(loads):
                found.append(taken)
        async with anyio.create_task_group() as tasks:
            for load in loads.values():
                tasks.start_soon(load.end)
        for load in loads.values():
            load.kill_and_check()
    return found


async def measure(sites: Mapping[str, Site], blocks: int, rounds: int) -> tuple[Row, ...]:
    """Each case gets so many blocks of so many rounds, or a third of the rounds if it has no limit.

    A block has its own processes, because a process keeps a small bias from its place in memory.
    Raises ChaosError, LabError or ClusterError.
    """
    labs = {side: await _prepare(site) for side, site in sites.items()}
    for paths in labs.values():
        await _wait_until_served(paths)
    found: dict[str, list[dict[str, float]]] = {case.name: [] for case in CASES}
    for _ in range(blocks):
        for case in CASES:
            found[case.name] += await _measure_block(
                labs, case, rounds if case.bounds else max(2, rounds // 3)
            )
    for site in sites.values():
        await site.neighbours_are("proven")
    return tuple(Row.of(name, taken) for name, taken in found.items())
