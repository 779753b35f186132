"""The resets of one busy speaker: 100,000 conntrack entries, of which 5,000 lead to the 110 marked Pods of a dead node.

`python -m bench.resets [--runs 3] [--json FILE]`, about 40 s a run, as root. Three speakers in network namespaces of
their own, and an embedded API server. This program plays the reporter, and holds both ends of every connection.
"""

import argparse
import json
import os
import resource
import select
import socket
import subprocess
import sys
import time
from contextlib import ExitStack
from datetime import datetime
from ipaddress import IPv4Network
from pathlib import Path
from statistics import median
from typing import Any, Final

import anyio
import msgspec

from bench.facts import commit
from bench.limits import Limit, report_limits
from bench.objects import NAMESPACE
from bench.processes import peak_mb
from bench.yard import Host, Yard, enter, ip, until
from chaos.lab import kernel
from chaos.results import to_json
from cluster import markedpods
from cluster.api.client import ApiClient
from speaker.options import DEFAULT_GRACE_S
from speaker.relay.probing.nodestate import DETECTION_S

ENTRIES: Final = 100_000
DOOMED: Final = 5000
PODS: Final = 110
LIVING: Final = 200
"""Connections to a living node, and as many to a spared Pod of the dead one. They must not be reset."""
WITHIN_S: Final = 3.0
_PATIENCE_S: Final = 20.0
_POD_NETWORK: Final = IPv4Network("198.19.200.0/24")
_LOOPBACK: Final = IPv4Network("127.0.0.0/8")
_PORT: Final = 8080
_TCP_REPAIR: Final = 19


class Run(msgspec.Struct, frozen=True):
    """`first_s` and `last_s` are the clients' errors, in seconds after the grace period's end."""

    entries: int
    reset: int
    first_s: float
    last_s: float
    wrongly_reset: int
    accusations: int
    """How often the other living speaker suspected this one, or declared it dead."""
    relay_mb: float
    """The highest RSS of the relay's process."""


class Facts(msgspec.Struct, frozen=True):
    """All runs."""

    commit: str
    doomed: int
    runs: tuple[Run, ...]
    limits: tuple[Limit, ...]


def _listener(host: Host) -> socket.socket:
    with kernel.inside(host.namespace):
        return socket.create_server(("", _PORT))


def _fill(host: Host, count: int) -> None:
    """Leave established entries behind: a socket in repair mode closes without a packet."""
    with _listener(host) as listener, kernel.inside(host.namespace):
        for number in range(1, count + 1):
            with (
                socket.create_connection((str(_LOOPBACK[number]), _PORT)) as client,
                listener.accept()[0] as server,
            ):
                for end in (client, server):
                    end.setsockopt(socket.IPPROTO_TCP, _TCP_REPAIR, 1)


def _connect(
    stack: ExitStack, host: Host, listener: socket.socket, addresses: list[str]
) -> list[socket.socket]:
    clients = []
    with kernel.inside(host.namespace):
        for address in addresses:
            clients.append(stack.enter_context(socket.create_connection((address, _PORT))))
            stack.enter_context(listener.accept()[0])
    return clients


async def _publish(kubeconfig: Path, node: str, pods: list[str]) -> None:
    marked = markedpods.MarkedNode("", tuple(markedpods.MarkedAddress(pod, (_PORT,)) for pod in pods))
    published = {"metadata": {"name": markedpods.NAME}, "data": {node: marked.text()}}
    async with ApiClient.from_kubeconfig(str(kubeconfig)) as api:
        await api.create(f"/api/v1/namespaces/{NAMESPACE}/configmaps", published, msgspec.Raw)


def _errors(clients: list[socket.socket], seconds: float) -> list[float]:
    """The wall time at which each client became readable, until all are or the time is over."""
    times: list[float] = []
    deadline = time.monotonic() + seconds
    with select.epoll() as poll:
        for client in clients:
            poll.register(client, select.EPOLLIN | select.EPOLLONESHOT)
        while len(times) < len(clients) and (ready := poll.poll(max(0, deadline - time.monotonic()))):
            times += [time.time()] * len(ready)
    return times


def _lines(yard: Yard, name: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in yard.output(name).splitlines() if line.startswith("{")]


def measure(yard: Yard, stack: ExitStack, entries: int, doomed: int) -> Run:
    """n3 loses its link, and n1 has the connections."""
    busy, living, dying = yard.nodes.values()
    *pods, spared = (str(_POD_NETWORK[number]) for number in range(1, PODS + 2))
    for host, route in (
        (dying, f"local {_POD_NETWORK} dev lo"),
        (busy, f"{_POD_NETWORK} via {dying.address}"),
    ):
        subprocess.run([*host.enter, "ip", "route", "add", *route.split()], check=True)
    _fill(busy, entries - doomed - 2 * LIVING)
    on_dying, on_living = (stack.enter_context(_listener(host)) for host in (dying, living))
    clients = _connect(stack, busy, on_dying, [pods[number % PODS] for number in range(doomed)])
    others = _connect(stack, busy, on_dying, [spared] * LIVING)
    others += _connect(stack, busy, on_living, [str(living.address)] * LIVING)
    until("the speakers' ring", yard.agreed)
    with kernel.inside(busy.namespace):
        count = int(Path("/proc/sys/net/netfilter/nf_conntrack_count").read_text())
    pid = yard.status(busy.name, vips=False)["relay"]["pid"]
    known = len(_lines(yard, living.name))
    ip(f"link set to-{dying.name} down")
    anyio.run(_publish, yard.kubeconfig, dying.name, pods)
    times = _errors(clients, _PATIENCE_S)
    until("the speaker's log line", lambda: yard.logged(busy.name, "connectionsReset") > 0)
    silent = [
        line
        for line in _lines(yard, busy.name)
        if (line.get("neighbour"), line.get("state")) == (dying.name, "silent")
    ]
    grace_end = datetime.fromisoformat(silent[-1]["ts"]).timestamp() + DEFAULT_GRACE_S - DETECTION_S
    events = [(line["event"], line.get("member")) for line in _lines(yard, living.name)[known:]]
    if ("memberDead", dying.name) not in events:
        raise SystemExit(f"bench.resets: the log of {living.name} lacks the death of {dying.name}")
    return Run(
        entries=count,
        reset=sum(client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) != 0 for client in clients),
        first_s=round(min(times, default=grace_end + _PATIENCE_S) - grace_end, 2),
        last_s=round(max(times, default=grace_end + _PATIENCE_S) - grace_end, 2),
        wrongly_reset=len(_errors(others, 0)),
        accusations=sum(events.count((event, busy.name)) for event in ("memberSuspect", "memberDead")),
        relay_mb=round(peak_mb(pid), 1),
    )


def run_once(entries: int, doomed: int) -> Run:
    """In a new cluster."""
    with Yard(nodes=3, services=10, relay="on", flags=["--reset-connections"]) as yard, ExitStack() as stack:
        yard.start_speakers()
        return measure(yard, stack, entries, doomed)


def main(argv: list[str] | None = None) -> int:
    """Measure in namespaces of its own. Returns 1 if a limit is broken."""
    argv = sys.argv[1:] if argv is None else argv
    parser = argparse.ArgumentParser(
        prog="python -m bench.resets", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--runs", type=int, default=3, choices=range(1, 21), metavar="N", help="default: 3")
    parser.add_argument("--quick", action="store_true", help="a tenth of the entries and connections")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the facts to FILE as well")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args(argv)
    if not args.inside:
        return enter("bench.resets", [*argv, "--inside"], timeout_s=180 * args.runs)
    entries, doomed = (ENTRIES // 10, DOOMED // 10) if args.quick else (ENTRIES, DOOMED)
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if files < (needed := 2 * doomed + 4 * LIVING + 100):
        raise SystemExit(f"bench.resets: needs {needed} open files, but `ulimit -Hn` allows {files}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (needed, files))
    measured = commit()
    runs = []
    for _ in range(args.runs):
        runs.append(run_once(entries, doomed))
        print(f"{runs[-1]}, load average {os.getloadavg()[0]:.1f}", flush=True)
    limits = (
        Limit("last reset after the grace period", median(run.last_s for run in runs), WITHIN_S, "s"),
        Limit("runs with a reset during the grace period", sum(run.first_s < 0 for run in runs), 0, ""),
        Limit("connections left hanging", sum(doomed - run.reset for run in runs), 0, ""),
        Limit("other connections reset", sum(run.wrongly_reset for run in runs), 0, ""),
        Limit("accusations of the busy speaker", sum(run.accusations for run in runs), 0, ""),
    )
    if args.json:
        args.json.write_text(to_json(Facts(measured, doomed, tuple(runs), limits)))
    return report_limits(limits)


if __name__ == "__main__":
    sys.exit(main())
