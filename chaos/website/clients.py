"""The website's clients: outside through Traefik, and in a Pod to ClusterIPs."""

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
from chaos.instruments import browser, webclient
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
"""A failed SYN leaves a conntrack entry that leads to the dead Pod for two minutes.

So many source ports last longer.
"""
_FIRST_PORT: Final = 2000
_PER_SITE: Final = 10
"""Requests a second."""
_SOURCES: Final = range(200, 250)
"""More addresses of the calling Pod, so that affinity ties one of them to the node that will die."""


class Request(msgspec.Struct, frozen=True, array_like=True):
    """A line of webclient.py, which explains the fields."""

    client: str
    started: float
    pod: str
    error: str
    waited: float | None = 0.0
    outcome: str = ""


class Outage(msgspec.Struct, frozen=True):
    """What one client saw. `seconds` run from the fault to the start of its last failed request.

    `errors` counts the failures by kind. `sent` counts the requests that started in those seconds.
    The next two are those of a patient client, and None in runs without one. A request that still waits counts as an
    error there. `cut_short` counts its network errors whose request was under way at the fault.
    """

    seconds: float
    sent: int
    errors: dict[str, int]
    patient_errors: dict[str, int] | None = None
    longest_wait_s: float | None = None
    cut_short: int = 0

    @property
    def failed(self) -> int:
        """The number of failed requests."""
        return sum(self.errors.values())

    @property
    def patient_failed(self) -> int:
        """The same for a patient client."""
        return sum((self.patient_errors or {}).values())


def outage(requests: Sequence[Request], client: str, fault: float) -> Outage:
    """A request that was under way at the fault counts too."""
    own = [one for one in requests if one.client == client and one.started > fault - TIMEOUT_S]
    failed = [one for one in own if one.error]
    end = max([fault, *(one.started for one in failed)])
    sent = sum(bool(one.error) or fault <= one.started <= end for one in own)
    now = max((one.started + (one.waited or 0) for one in requests), default=fault)
    outcomes = ("no answer yet" if one.waited is None else one.outcome for one in own)
    return Outage(
        round(end - fault, 3),
        sent,
        dict(Counter(one.error for one in failed)),
        dict(Counter(filter(None, outcomes))),
        round(max((now - one.started if one.waited is None else one.waited for one in own), default=0), 3),
        sum(one.outcome == "network error" and 0 <= fault - one.started <= (one.waited or 0) for one in own),
    )


def clean_s(requests: Sequence[Request], clients: Sequence[str], since: float) -> float:
    """For how long, from `since` at the earliest, all clients are known to have had no failure.

    It is 0 while a request waits.
    """
    if any(one.waited is None for one in requests):
        return 0.0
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
        self._requests: dict[tuple[str, float], Request] = {}

    def requests(self) -> list[Request]:
        """All that have ended or failed. Lines are read once and cached. Raises ChaosError if a client has failed."""
        for path, process in self._processes.items():
            if process.returncode is not None:
                raise ChaosError(f"a client has ended with {process.returncode}")
            with path.open("rb") as file:
                file.seek(self._read[path])
                lines, end, _ = file.read().rpartition(b"\n")
            self._read[path] += len(lines + end)
            for one in msgspec.json.Decoder(Request).decode_lines(lines):
                self._requests[one.client, one.started] = one
        return list(self._requests.values())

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
    return [
        Client(name, site.addresses[to], keep=keep, patient=True)
        for name, (to, keep) in THROUGH_TRAEFIK.items()
    ]


def of_sites(site: Site, names: Sequence[str], first_port: int, ports: int) -> list[Client]:
    """A patient client with so many source ports for each site.

    They take turns with Traefik's Services, and with new and kept connections.
    """
    kinds = itertools.cycle((service, keep) for keep in (False, True) for service in (CLUSTER, LOCAL))
    return [
        Client(
            name,
            site.addresses[service],
            keep=keep,
            source_ports=(first, first + ports),
            host=host(name),
            per_s=_PER_SITE,
            patient=True,
        )
        for name, (service, keep), first in zip(names, kinds, itertools.count(first_port, ports))
    ]


@contextlib.asynccontextmanager
async def running(
    directory: Path, places: Mapping[str, tuple[Sequence[str], Sequence[Client]]]
) -> AsyncIterator[Clients]:
    """One process for each place, which has the words that enter its namespace, and its clients.

    `directory` gets the records.
    """
    processes = {}
    async with contextlib.AsyncExitStack() as stack:
        for name, (enter, clients) in places.items():
            path = directory / f"requests-{name}.jsonl"
            listed = [_with_ports(one, number) for number, one in enumerate(clients)]
            processes[path] = await _start(stack, enter, webclient.__file__, path, listed)
        yield Clients([one.name for _, clients in places.values() for one in clients], processes)


@contextlib.asynccontextmanager
async def running_browsers(
    directory: Path, enter: Sequence[str], groups: Sequence[browser.Group]
) -> AsyncIterator[Clients]:
    """The same for Chromium's visitors, in one place.

    The new visitors get a browser of their own. They fill its pool of sockets, which would close those of the open
    pages.
    """
    processes = {}
    async with contextlib.AsyncExitStack() as stack:
        for new in (False, True):
            path = directory / f"{'new' if new else 'open'}-{time.monotonic():.0f}.jsonl"
            chosen = [group for group in groups if group.new == new]
            processes[path] = await _start(stack, enter, browser.__file__, path, chosen)
        yield Clients([group.name for group in groups], processes)


async def _start(
    stack: contextlib.AsyncExitStack,
    enter: Sequence[str],
    script: str,
    path: Path,
    clients: Sequence[Client | browser.Group],
) -> Process:
    await anyio.Path(path).write_bytes(b"")
    arguments = [script, str(path), json.dumps([one._asdict() for one in clients])]
    command = [*enter, "setpriv", "--pdeathsig", "KILL", sys.executable, "-I", "-S", *arguments]
    process = await anyio.open_process(command, stdout=None, stderr=None, start_new_session=True)
    await stack.enter_async_context(process)
    stack.callback(kill, process)
    return process


def _with_ports(client: Client, number: int) -> Client:
    """A client without source ports gets fresh ones."""
    first = _FIRST_PORT + number * _FRESH_PORTS
    return client if client.source_ports[0] else client._replace(source_ports=(first, first + _FRESH_PORTS))


def kill(process: Process) -> None:
    """End a client unless it has ended."""
    if process.returncode is None:
        process.kill()
