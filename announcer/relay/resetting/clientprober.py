"""Sends keepalive probes to a dead node's clients, by the lists of announcer/relay/ruleset/clientrules.py.

A client acknowledges the probe. Its ACK reaches the address's new owner, and gets a reset like any packet of an
unknown connection. Probing a connection that a live node still serves is harmless, so the lists need not be exact.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import closing, suppress
from typing import Final

from announcer.relay.kernel import conntrack, nftables
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.messages import ConnectionsReset, ProbeClients
from announcer.relay.resetting import keepalives
from announcer.relay.resetting.jobs import Job, Jobs
from announcer.relay.ruleset import clientrules
from announcer.relay.ruleset.elements import Change

ATTEMPTS: Final = 4
WAIT_S: Final = 0.55
"""The wait after sending a TCP keepalive probe to each of a dead node's clients, before the next attempt.

Linux acknowledges only two such probes a second. The wait also gives other nodes time to give up on the dead node:
until they do, they drop the clients' ACKs instead of answering with a reset.
"""
_A_STEP: Final = 200
_A_TRANSACTION: Final = 1000
_KEY_BYTES: Final = {4: 20, 6: 44}


class ClientProber:
    """Sends TCP keepalive probes to a dead node's recorded clients, so that their connections get reset.

    Clients are recorded in separate nftables sets by namespace. Each set has its own job, so that a large set does not
    delay the others.
    """

    def __init__(self, report: Callable[[ConnectionsReset], None], jobs: Jobs) -> None:
        self._report = report
        self._jobs = jobs
        self._orders: dict[int, ProbeClients] = {}
        """The latest command for each node number. Jobs end when their command has been replaced."""

    def obey(self, command: ProbeClients, lists: Mapping[int, Collection[int]]) -> None:
        """Start or cancel the probing of a dead node's clients.

        `lists` has, by IP version, the numbers of the nftables sets in which clients are recorded.
        """
        self._orders[command.node] = command
        if command.stop:
            return
        self._jobs.start(_delete_stale_entries([*lists]), WAIT_S / 2)
        for version, numbers in lists.items():
            for number in numbers:
                self._jobs.start(self._probe_while_wanted(command, version, clientrules.name(number)))

    def _probe_while_wanted(self, command: ProbeClients, version: int, list_name: str) -> Job:
        with suppress(OSError), closing(Netfilter()) as kernel:
            for wait_s in self._probe(command, kernel, version, list_name):
                yield wait_s
                if self._orders[command.node] is not command:
                    return

    def _probe(self, command: ProbeClients, kernel: Netfilter, version: int, list_name: str) -> Job:
        """Probe the dead node's clients in the nftables set `list_name` ATTEMPTS times, then remove them from it.

        Each attempt reads the set again. That avoids keeping a copy, and finds entries that an earlier read missed.
        """
        prefix = clientrules.key_prefix(command.node)
        count = 0

        def listed() -> Iterator[bytes | None]:
            for number, (key, _) in enumerate(nftables.elements(kernel, version, list_name), 1):
                if not number % _A_STEP:
                    yield None
                if key.startswith(prefix):
                    yield key

        def ends() -> Iterator[tuple[bytes, bytes] | None]:
            nonlocal count
            middle = (len(prefix) + _KEY_BYTES[version]) // 2
            for key in listed():
                count += key is not None
                yield None if key is None else (key[len(prefix) : middle], key[middle:])

        for attempt in range(ATTEMPTS):
            yield from keepalives.send(version, ends(), attempt)
            if not attempt and count:
                self._report(ConnectionsReset(*command.order, count))
            yield WAIT_S
        keys = bytearray()
        for key in listed():
            if key is None:
                yield None
            else:
                keys += key
        yield from _forget(kernel, version, list_name, keys)


def _delete_stale_entries(versions: Collection[int]) -> Job:
    """Delete the stale conntrack entries that keep probed clients from being reset, between probe attempts.

    A client's ACK to a keepalive probe gets no reset while it matches an old entry with the same ports. The nftables
    rules record such entries when the first ACKs arrive.
    """
    for _ in range(ATTEMPTS - 2):
        yield from conntrack.delete_closed(versions)
        yield WAIT_S


def _forget(kernel: Netfilter, version: int, list_name: str, keys: bytearray) -> Job:
    """Delete the concatenated `keys` from a client list, in batches.

    A batch fails if one of its elements has just expired. The rest of that batch is then left to expire.
    """
    size = _KEY_BYTES[version]
    for start in range(0, len(keys), size * _A_TRANSACTION):
        some = bytes(keys[start : start + size * _A_TRANSACTION])
        found = {some[place : place + size] for place in range(0, len(some), size)}
        with suppress(FileNotFoundError):
            nftables.write(kernel, version, [Change(list_name, False, list(found), [])], {})
        yield None
