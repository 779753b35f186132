"""The latency of a speaker's ARP or NDP replies, beside that of the node's kernel.

`python -m bench.arp [--family ipv6] [--json FILE]`, about 4 min, as root or with user namespaces. One speaker announces
10, 2000 and 10,000 addresses. A client on its bridge asks the speaker and the kernel in turn, with 200 evenly spaced requests
a second. It then sends the speaker 2000 a second for 5 s. With 10,000 addresses, it also asks while the speaker relists all Services.

The baseline is the kernel before the speaker starts, because every broadcast wakes the speaker too.
Times are microseconds from send to receive. The client polls for 0.3 ms before it sleeps, so most exclude its own wake-up.
"""

import argparse
import contextlib
import ctypes
import select
import socket
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path
from typing import Final

import msgspec

from bench.facts import commit
from bench.limits import Limit, failures
from bench.questions import CLIENT_MAC, QUESTIONS, Questions
from bench.yard import Yard, enter, until
from chaos.family import Family
from chaos.results import to_json

PAIRS: Final = 2000
INTERVAL_S: Final = 0.005
"""Seconds from one request to the next, whomever it goes to."""
FLOOD_RATE: Final = 2000
FLOOD_S: Final = 5.0
TABLES: Final = (10, 2000, 10_000)
LISTS: Final = 5
ABOVE_KERNEL_US: Final = 150.0
"""A margin over the time that it takes to wake the responder's process."""
LISTING_P99_US: Final = 5000.0
NODE: Final = "n1"
ANSWER_S: Final = 0.1
LOOKS_NS: Final = 300_000
"""How long the client looks for an answer without sleeping."""
BURST_S: Final = 5.0
"""The speaker's initial gratuitous frames have ended after this time."""
_CLONE_NEWNET: Final = 0x40000000

LISTING: Final = ", while its process lists 10,000 Services anew"
Targets = dict[str, Callable[[int], IPv4Address | IPv6Address]]
"""For each target's name, a function from a request's number to the address that it asks for."""


class Row(msgspec.Struct, frozen=True):
    """One measured target; latencies in microseconds."""

    target: str
    sent: int
    answered: int
    p50: float
    p90: float
    p99: float
    most: float

    @classmethod
    def of(cls, target: str, sent: int, latencies_ns: list[int]) -> "Row":
        """Sum up one target."""
        cuts = statistics.quantiles(latencies_ns, n=100) if len(latencies_ns) > 1 else [0.0] * 99
        p50, p90, p99, most = (
            round(value / 1000, 1) for value in (cuts[49], cuts[89], cuts[98], max(latencies_ns, default=0))
        )
        return cls(target, sent, len(latencies_ns), p50, p90, p99, most)


class Facts(msgspec.Struct, frozen=True):
    """The whole run."""

    commit: str
    rows: tuple[Row, ...]
    limits: tuple[Limit, ...]


@contextlib.contextmanager
def client(namespace: str, ethertype: int = QUESTIONS[Family.IPV4].ethertype) -> Iterator[socket.socket]:
    """A packet socket in the client's namespace."""
    libc = ctypes.CDLL(None, use_errno=True)
    with Path(namespace).open() as inside, Path("/proc/self/ns/net").open() as outside:
        if libc.setns(inside.fileno(), _CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "setns")
        asking = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ethertype))
        asking.bind(("eth0", ethertype))
        if libc.setns(outside.fileno(), _CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "setns")
    with asking:
        yield asking


def answered(by: Questions, frame: bytes) -> bytes | None:
    """The address that a reply to the client resolves, or None for any other frame."""
    return by.answered(frame) if frame[:6] == CLIENT_MAC else None


def ask(asking: socket.socket, by: Questions, target: IPv4Address | IPv6Address) -> int | None:
    """Ask once; nanoseconds until the answer."""
    frame = by.request(target)
    asking.setblocking(False)
    began = time.perf_counter_ns()
    asking.send(frame)
    while (took := time.perf_counter_ns() - began) < ANSWER_S * 1e9:
        try:
            received = asking.recv(128)
        except BlockingIOError:
            if took > LOOKS_NS:
                select.select([asking], [], [], max(0.0, ANSWER_S - took / 1e9))
            continue
        if answered(by, received) == target.packed:
            return took
    return None


def drain(asking: socket.socket) -> None:
    """Throw away what queued up: gratuitous frames would leave no room for the first answer."""
    asking.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        while True:
            asking.recv(128)


def in_turn(
    asking: socket.socket, by: Questions, targets: Targets, goes_on: Callable[[int], bool]
) -> list[Row]:
    """Ask the targets in turn at even intervals, for as many rounds as the caller allows."""
    drain(asking)
    found: dict[str, list[int]] = {name: [] for name in targets}
    number = 0
    following = time.monotonic()
    while goes_on(number):
        for name, target in targets.items():
            latency = ask(asking, by, target(number))
            if latency is not None:
                found[name].append(latency)
            following = max(following + INTERVAL_S, time.monotonic())
            time.sleep(max(0.0, following - time.monotonic()))  # until the next request is due
        number += 1
    return [Row.of(name, number, latencies) for name, latencies in found.items()]


def speaker_and_kernel(by: Questions, count: int, note: str = "") -> Targets:
    """A speaker with so many addresses, and the node's own address."""
    return {
        f"speaker, {count} addresses{note}": lambda number: by.first + number * 7919 % count,
        f"kernel beside it{note}": lambda _: by.kernel,
    }


def flood(asking: socket.socket, by: Questions, count: int) -> Row:
    """Ask at a fixed rate whether or not answers come; the latency of each by its target."""
    total = int(FLOOD_RATE * FLOOD_S)
    began: dict[bytes, list[int]] = {}
    latencies: list[int] = []
    asking.setblocking(False)

    def collect(timeout: float) -> None:
        select.select([asking], [], [], timeout)
        with contextlib.suppress(BlockingIOError):
            while True:
                frame = asking.recv(128)
                if waiting := began.get(answered(by, frame) or b""):
                    latencies.append(time.perf_counter_ns() - waiting.pop(0))

    start = time.monotonic()
    for number in range(total):
        target = by.first + number % count
        frame = by.request(target)
        while (left := start + number / FLOOD_RATE - time.monotonic()) > 0:
            collect(left)
        began.setdefault(target.packed, []).append(time.perf_counter_ns())
        asking.send(frame)
    deadline = time.monotonic() + ANSWER_S
    while len(latencies) < total and time.monotonic() < deadline:
        collect(0.01)
    return Row.of(f"speaker, {count} addresses, {FLOOD_RATE} requests a second", total, latencies)


def while_listing(yard: Yard, asking: socket.socket, by: Questions, count: int) -> list[Row]:
    """Measure the latencies while the speaker relists all Services."""
    yard.list_anew()
    lists = 1

    def goes_on(number: int) -> bool:
        nonlocal lists
        # This is checked rarely, so that it does not delay the client.
        if number % 20 or yard.listed() < lists:
            return True
        if lists == LISTS:
            return False
        yard.list_anew()
        lists += 1
        return True

    return in_turn(asking, by, speaker_and_kernel(by, count, LISTING), goes_on)


def table(family: Family, count: int) -> tuple[list[Row], list[Limit]]:
    """Measure a speaker that announces `count` addresses."""
    by = QUESTIONS[family]
    with Yard(nodes=1, services=count, ipv6=family is Family.IPV6) as yard:
        with client(yard.client.namespace, by.ethertype) as asking:
            kernel: Targets = {"kernel, no speaker": lambda _: by.kernel}
            [alone] = in_turn(asking, by, kernel, lambda number: number < PAIRS)
        yard.start_speakers()
        until("all addresses announced", lambda: yard.announced(NODE) >= count)
        with client(yard.client.namespace, by.ethertype) as asking:
            settled = time.monotonic() + BURST_S
            until("the gratuitous frames sent", lambda: time.monotonic() > settled)
            rows = in_turn(asking, by, speaker_and_kernel(by, count), lambda number: number < PAIRS)
            above = rows[0].p50 - alone.p50
            limits = [Limit(f"{count} addresses: p50 above the kernel's", above, ABOVE_KERNEL_US, "us")]
            rows.append(flood(asking, by, count))
            if count == TABLES[-1]:
                rows += while_listing(yard, asking, by, count)
                limits.append(Limit("p99 while Services are listed anew", rows[3].p99, LISTING_P99_US, "us"))
        rows.insert(0, alone)
    limits += [Limit(f"{row.target}: not answered", row.sent - row.answered, 0, "") for row in rows]
    for row in rows:
        spread = "".join(f"{value:>9.0f}" for value in (row.p50, row.p90, row.p99, row.most))
        print(f"{row.target:<68}{row.sent:>6}{row.answered:>9}{spread}", flush=True)
    return rows, limits


def main() -> int:
    """Measure in namespaces of its own and print. Returns 1 if a limit is broken."""
    parser = argparse.ArgumentParser(prog="python -m bench.arp", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--family", type=Family, choices=list(QUESTIONS), default=Family.IPV4)
    parser.add_argument("--tables", type=int, nargs="+", choices=TABLES, default=list(TABLES))
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the facts to FILE as well")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if not args.inside:
        return enter("bench.arp", [*sys.argv[1:], "--inside"], timeout_s=600)
    title = f"{QUESTIONS[args.family].protocol} answers (microseconds)"
    print(f"{title:<68}{'n':>6}{'answered':>9}{'p50':>9}{'p90':>9}{'p99':>9}{'max':>9}")
    measured = commit()
    rows: list[Row] = []
    limits: list[Limit] = []
    for count in args.tables:
        more = table(args.family, count)
        rows += more[0]
        limits += more[1]
    if args.json:
        args.json.write_text(to_json(Facts(measured, tuple(rows), tuple(limits))))
    return failures(limits)


if __name__ == "__main__":
    sys.exit(main())
