"""Start the instruments in the lab and read their growing records."""

import signal
import sys
import time
from collections.abc import Awaitable, Callable, Collection, Sequence
from pathlib import Path
from typing import Final, override

import anyio
from anyio.abc import Process

from chaos.errors import ChaosError
from chaos.instruments import neighbour as neighbour_script
from chaos.instruments import (
    neighbour_figures,
    observer_figures,
    probe_figures,
    recorder_figures,
    traffic_figures,
)
from chaos.instruments import observer as observer_script
from chaos.instruments import probe as probe_script
from chaos.instruments import recorder as recorder_script
from chaos.instruments import traffic as traffic_script

Exec = Callable[[Sequence[str]], Awaitable[Process]]
"""Starts a command in a host's network namespace."""

MARTIANS: Final = tuple(f"224.0.0.{number}" for number in range(103, 107))
"""Sender addresses for ARP requests that speakers answer, but kernels do not.

Linux drops requests from a multicast address (RFC 1812 5.3.7, net/ipv4/route.c). NDP needs no such senders,
because no kernel answers it for an address on loopback.
"""

PROBE_SENDER: Final = "0.0.0.0"
"""The sender address of an ARP probe (RFC 5227). `ask_once` uses it, so that no speaker remembers the sender.

NDP's counterpart is not used, because it could stop a host from using the address.
"""

_STOP_WITHIN_S: Final = 5.0
_TAIL: Final = 1 << 19
"""This many bytes at the end of a record cover its last few seconds."""


class Instrument:
    """One measuring process and the file it writes."""

    _stop_within_s = _STOP_WITHIN_S

    def __init__(self, name: str, process: Process, path: Path) -> None:
        self._name = name
        self._process = process
        self._path = path

    def lines(self) -> list[str]:
        """Return the lines that are written so far. The last one may be incomplete."""
        try:
            return self._path.read_text(encoding="utf-8").splitlines(keepends=True)
        except FileNotFoundError:
            return []

    def last_lines(self) -> list[str]:
        """Return the first line and the last `_TAIL` bytes, because a whole record is too long for polling."""
        try:
            with self._path.open("rb") as file:
                first = file.readline()
                begin = max(len(first), self._path.stat().st_size - _TAIL)
                file.seek(begin)
                if begin > len(first):
                    file.readline()
                return [first.decode(), *file.read().decode().splitlines(keepends=True)]
        except FileNotFoundError:
            return []

    async def stop(self) -> None:
        """End the process and wait until its record is complete. Raises ChaosError when it failed."""
        if self._process.returncode is None:
            self._process.send_signal(signal.SIGTERM)
        await self.ended()

    async def ended(self) -> None:
        """Wait until the process has ended and its record is complete. Raises ChaosError when it failed."""
        with anyio.move_on_after(self._stop_within_s):
            await self._process.wait()
        if self._process.returncode != 0:
            self.kill()
            raise ChaosError(f"the {self._name} ended with code {self._process.returncode}")

    def kill(self) -> None:
        """Kill the process without waiting for its record, as in the clean-up after an error."""
        if self._process.returncode is None:
            self._process.kill()


class Probe(Instrument):
    """chaos/instruments/probe.py in the client's namespace."""

    def record(self) -> probe_figures.ProbeRecord:
        """The record so far."""
        return probe_figures.parse(self.lines())

    def steady(self, seconds: float) -> bool:
        """Return whether answers have arrived steadily in the last `seconds` (`probe_figures.steady`)."""
        lines = self.last_lines()
        if not any(lines):
            return False
        now = time.monotonic()
        # The newest events may not have been flushed yet.
        return probe_figures.steady(
            probe_figures.parse(lines), since=now - seconds, until=now - 2 * probe_script.FLUSH_S
        )


class Observer(Instrument):
    """Runs observer.py in the observer's namespace. If `among` is given, only those MACs' replies count."""

    def __init__(
        self, name: str, process: Process, path: Path, *, among: Collection[str] | None = None
    ) -> None:
        super().__init__(name, process, path)
        self._among = among

    def record(self) -> observer_figures.ObserverRecord:
        """The record so far."""
        return observer_figures.parse(self.lines(), among=self._among)

    def settled(self, seconds: float) -> dict[str, str]:
        """Map each VIP that has had a single, unchanged owner in the last `seconds` to that owner's MAC."""
        lines = self.last_lines()
        if not any(lines):
            return {}
        record = observer_figures.parse(lines, among=self._among)
        return observer_figures.settled(record, since=time.monotonic() - seconds)


class Recorder(Instrument):
    """chaos/instruments/recorder.py at the switch."""

    def record(self) -> recorder_figures.FrameRecord:
        """The record so far."""
        return recorder_figures.parse(self.lines())


class NeighbourWatcher(Instrument):
    """chaos/instruments/neighbour.py in the client's namespace."""

    def record(self) -> neighbour_figures.NeighbourRecord:
        """The record so far."""
        return neighbour_figures.parse(self.lines())


class Traffic(Instrument):
    """chaos/instruments/traffic.py in the client's namespace."""

    # After SIGTERM, a transfer still has 1 GB to move.
    _stop_within_s = 120.0

    def record(self) -> traffic_figures.TrafficRecord:
        """The record so far. Raises ChaosError if the process has failed."""
        if self._process.returncode:
            raise ChaosError(f"the {self._name} ended with code {self._process.returncode}")
        return traffic_figures.parse(self.lines())


class RouteMonitor(Instrument):
    """`ip monitor route` on a router."""

    @override
    async def stop(self) -> None:
        """Kill the process. Its record needs no final line."""
        self.kill()
        await self._process.wait()

    def changes(self, addresses: Collection[str]) -> int:
        """Count how often the kernel added, replaced or deleted a route to one of these addresses."""
        found = (line.removeprefix("Deleted ").split() for line in self.lines())
        return sum(words[0] in addresses for words in found if words)


def _writing(path: Path, script: str, *arguments: str) -> list[str]:
    """The command of a script that writes to `path`. Deletes an earlier record there."""
    path.unlink(missing_ok=True)
    return [sys.executable, "-I", "-S", script, *arguments, "--out", str(path)]


async def start_probe(
    run: Exec,
    path: Path,
    mode: str,
    address: str,
    port: int,
    *,
    rate: float,
    timeout_s: float = 0.5,
    flows: int = 1,
) -> Probe:
    """Start sending `rate` requests per second from the client to `address`."""
    settings = "--rate", str(rate), "--timeout", str(timeout_s), "--flows", str(flows)
    process = await run(_writing(path, probe_script.__file__, mode, address, str(port), *settings))
    return Probe(f"{mode} probe", process, path)


async def start_traffic(
    run: Exec,
    path: Path,
    mode: str,
    address: str,
    port: int,
    ports: range,
    *,
    http: bool = False,
    hang_s: float = traffic_script.HANG_S,
) -> Traffic:
    """Start using a Service from the client, with source ports out of `ports`."""
    words = (
        mode,
        address,
        str(port),
        "--ports",
        str(ports.start),
        str(ports.stop),
        *(["--http"] if http else []),
        f"--hang-s={hang_s}",
    )
    return Traffic(f"{mode} client", await run(_writing(path, traffic_script.__file__, *words)), path)


async def start_observer(
    run: Exec,
    path: Path,
    vips: Sequence[str],
    *,
    interface: str = "eth0",
    speakers: Collection[str] | None = None,
) -> Observer:
    """Start recording which MACs answer for the VIPs.

    If `speakers` is given, only those MACs count. ARP requests then come from `MARTIANS`, so that the nodes'
    kernels do not answer.
    """
    asked = [argument for vip in vips for argument in ("--vip", vip)]
    if speakers is not None:
        asked += [argument for sender in MARTIANS for argument in ("--sender", sender)]
    process = await run(_writing(path, observer_script.__file__, interface, *asked))
    return Observer("observer", process, path, among=speakers)


async def ask_once(
    run: Exec, path: Path, vips: Sequence[str], *, interface: str = "eth0"
) -> dict[str, frozenset[str]]:
    """Send one request for each VIP, and return the MACs that answered for each."""
    asked = [argument for vip in vips for argument in ("--vip", vip)]
    once = "--once", "--sender", PROBE_SENDER
    process = await run(_writing(path, observer_script.__file__, interface, *asked, *once))
    observer = Observer("observer", process, path)
    await observer.ended()
    record = observer.record()
    return {
        vip: frozenset().union(*(one.owners for one in observer_figures.intervals(record, vip)))
        for vip in vips
    }


async def start_recorder(run: Exec, path: Path, networks: Sequence[str], *, interface: str) -> Recorder:
    """Start recording the ARP and NDP frames about the addresses of `networks`, at the switch."""
    about = [argument for network in networks for argument in ("--network", network)]
    process = await run(_writing(path, recorder_script.__file__, interface, *about))
    return Recorder("recorder", process, path)


async def start_route_monitor(run: Exec, path: Path) -> RouteMonitor:
    """Start recording the changes of a router's routes."""
    process = await run(["sh", "-c", 'exec ip -oneline monitor route >"$0"', str(path)])
    return RouteMonitor("route monitor", process, path)


async def start_neighbour(
    run: Exec, path: Path, vip: str, *, forget_s: float | None = None, interface: str = "eth0"
) -> NeighbourWatcher:
    """Start recording the client's neighbour entry for the VIP. It is deleted every `forget_s`, if given."""
    forget = ["--forget", str(forget_s)] if forget_s is not None else []
    process = await run(_writing(path, neighbour_script.__file__, interface, vip, *forget))
    return NeighbourWatcher("neighbour watcher", process, path)
