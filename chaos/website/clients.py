"""The website's clients: outside through Traefik, and in a Pod to ClusterIPs."""

from __future__ import annotations

import contextlib
import itertools
import json
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Mapping, Sequence
from pathlib import Path
from typing import Final

import anyio
import msgspec
from anyio.abc import Process

from chaos.errors import ChaosError
from chaos.instruments import webclient
from chaos.instruments.webclient import TIMEOUT_S, Client
from chaos.lab.plan import CLIENT
from chaos.website.objects import APP, CALLER, CLUSTER, LOCAL, STICKY, host
from chaos.website.site import Site, add_addresses, entrance

THROUGH_TRAEFIK: Final = {
    f"Traefik, {service.capitalize()}, {'kept' if keep else 'new'} connections": (service, keep)
    for service in (LOCAL, CLUSTER)
    for keep in (False, True)
}
TO_CLUSTER_IP: Final = "Pod to ClusterIP"
WITH_AFFINITY: Final = "Pod to ClusterIP with affinity"
REUSING: Final = "Pod to ClusterIP with reused ports"
_FRESH_PORTS: Final = 7000
"""A failed SYN leaves a conntrack entry that leads to the dead Pod for two minutes. So many source ports last longer."""
_FIRST_PORT: Final = 2000
_PER_SITE: Final = 10
"""Requests a second."""
_SOURCES: Final = range(200, 250)
"""More addresses of the calling Pod, so that affinity ties one of them to the node that will die."""


class Request(msgspec.Struct, frozen=True, array_like=True):
    """A line of webclient.py."""

    client: str
    started: float
    pod: str
    error: str


class Outage(msgspec.Struct, frozen=True):
    """What one client saw. `seconds` run from the fault to the start of its last failed request.

    `errors` counts the failures by kind. `sent` counts the requests that started in those seconds.
    """

    seconds: float
    sent: int
    errors: dict[str, int]

    @property
    def failed(self) -> int:
        """The number of failed requests."""
        return sum(self.errors.values())


def outage(requests: Sequence[Request], client: str, fault: float) -> Outage:
    """A request that was under way at the fault counts too."""
    own = [one for one in requests if one.client == client and one.started > fault - TIMEOUT_S]
    failed = [one for one in own if one.error]
    end = max([fault, *(one.started for one in failed)])
    sent = sum(bool(one.error) or fault <= one.started <= end for one in own)
    return Outage(round(end - fault, 3), sent, dict(Counter(one.error for one in failed)))


def clean_s(requests: Sequence[Request], clients: Sequence[str], since: float) -> float:
    """For how long, from `since` at the earliest, all clients are known to have had no failure."""
    newest = dict.fromkeys(clients, since)
    for one in requests:
        newest[one.client] = max(newest[one.client], one.started)
        since = max(since, one.started) if one.error else since
    # A request that has hung for less than the timeout is not recorded yet.
    return min(newest.values()) - TIMEOUT_S - since


class Clients:
    """The running clients."""

    def __init__(self, names: Sequence[str], processes: dict[Path, Process]) -> None:
        self.names = names
        self._processes = processes
        self._read = dict.fromkeys(processes, 0)
        self._requests: list[Request] = []

    def requests(self) -> list[Request]:
        """All that have ended. Raises ChaosError if a client has failed."""
        for path, process in self._processes.items():
            if process.returncode is not None:
                raise ChaosError(f"a client has ended with {process.returncode}")
            with path.open("rb") as file:
                file.seek(self._read[path])
                lines, end, _ = file.read().rpartition(b"\n")
            self._read[path] += len(lines + end)
            self._requests += msgspec.json.Decoder(Request).decode_lines(lines)
        return self._requests

    async def clean_for(self, seconds: float, *, since: float, until: float) -> bool:
        """Wait until no request has failed for so long. False if the monotonic time `until` comes first."""
        while clean_s(self.requests(), self.names, since) < seconds:
            if time.monotonic() > until:
                return False
            await anyio.sleep(0.5)
        return True


@contextlib.asynccontextmanager
async def running_clients(site: Site, tied_to: str) -> AsyncIterator[Clients]:
    """Affinity ties a client to the Pod `tied_to`."""
    lab = site.lab
    caller = await site.pod(CALLER, lab.nodes[-1])
    sources = [str(lab.plan.nodes[-1].pod_network[number]) for number in _SOURCES]
    await add_addresses(caller, sources)
    inside = [
        Client(TO_CLUSTER_IP, await site.cluster_ip(APP)),
        Client(WITH_AFFINITY, await site.cluster_ip(STICKY), sources=sources, tied_to=tied_to),
    ]
    places = {
        "outside": (lab.entrance(CLIENT.name), _through_traefik(site)),
        "pod": (entrance(caller), inside),
    }
    async with running(lab.run_dir, places) as clients:
        yield clients


def _through_traefik(site: Site) -> list[Client]:
    return [Client(name, site.addresses[to], keep=keep) for name, (to, keep) in THROUGH_TRAEFIK.items()]


def of_sites(site: Site, names: Sequence[str], first_port: int, ports: int) -> list[Client]:
    """A client with so many source ports for each site. They take turns with Traefik's Services, and with new and kept connections."""
    kinds = itertools.cycle((service, keep) for keep in (False, True) for service in (CLUSTER, LOCAL))
    return [
        Client(
            name,
            site.addresses[service],
            keep=keep,
            source_ports=(first, first + ports),
            host=host(name),
            per_s=_PER_SITE,
        )
        for name, (service, keep), first in zip(names, kinds, itertools.count(first_port, ports))
    ]


@contextlib.asynccontextmanager
async def running(
    directory: Path, places: Mapping[str, tuple[Sequence[str], Sequence[Client]]]
) -> AsyncIterator[Clients]:
    """One process for each place, which has the words that enter its namespace, and its clients. `directory` gets the records."""
    processes = {}
    async with contextlib.AsyncExitStack() as stack:
        for name, (enter, clients) in places.items():
            path = directory / f"requests-{name}.jsonl"
            path.write_bytes(b"")
            listed = json.dumps([_with_ports(one, number)._asdict() for number, one in enumerate(clients)])
            script = [sys.executable, "-I", "-S", webclient.__file__, str(path), listed]
            command = [*enter, "setpriv", "--pdeathsig", "KILL", *script]
            process = await anyio.open_process(command, stdout=None, stderr=None, start_new_session=True)
            processes[path] = await stack.enter_async_context(process)
            stack.callback(kill, process)
        yield Clients([one.name for _, clients in places.values() for one in clients], processes)


def _with_ports(client: Client, number: int) -> Client:
    """A client without source ports gets fresh ones."""
    first = _FIRST_PORT + number * _FRESH_PORTS
    return client if client.source_ports[0] else client._replace(source_ports=(first, first + _FRESH_PORTS))


def kill(process: Process) -> None:
    """End a client unless it has ended."""
    if process.returncode is None:
        process.kill()
