"""A ring of our members and real ones, the faults that are done to it, and the limits that it must keep."""

import itertools
import time
import traceback
from collections.abc import AsyncIterator, Awaitable, Callable, Container, Iterator, Sequence
from contextlib import ExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import override

import anyio
import anyio.abc

from tests.interop.network import Network, network
from tests.interop.peers import KEY, Memberlist, Ours, Peer, Serf
from tests.interop.wire import answering

OTHER_KEY = bytes(range(32, 64))
CALM_S = 60.0
SPREAD_S = 2.0
"""A return is known everywhere within this time."""
ASSEMBLED_S = 65.0
"""A ring whose members join one after the other is whole within this time.

An exchange of state finds those whom gossip has missed. memberlist begins with these up to 30 s after its start, and
has one every 30 s from then on, the first at 60 s at the latest.
"""
GOODBYE_S = 4.5
"""Within this time a goodbye is heard by all: sooner than silence can become a death (1 s and 4 s)."""
MISSED = {4: 0, 6: 1}
"""How many members gossip may miss, by the size of the ring.

memberlist tells a piece of news four times, three members at a time. In a ring of four that is everybody. In one of
six it misses somebody in one of 60 times, and two in one of 7000. A member that was missed takes a goodbye for a
death, and learns of a return with the next exchange of state.
"""
HEAL_S = 1.0
"""Our members find each other within this time after a partition, also where they have no fast lane (serf's tags)."""
HEAL_IPV6_S = 0.5
"""On top of it: there only the kernels ask for a neighbour that was away, once a second."""
DEATH_P99_S = {4: 7.8, 6: 8.5}
"""Seconds from a death until all know of it, 99th percentile, by the size of the ring.

They come from a model of memberlist's rules with LAN settings, which has 7.8 for 4 members, 8.1 for 5 and 9.1 for 8
(tests/simulation/gossip/memberlist_model.py).
"""
BUSY_S = 7.0
"""A margin on top of that.

In one death of 300 to 500, a suspicion finds only one confirmation and waits for 11.4 s, and five rings run at once
here. Of 6000 simulated deaths none took longer than both.
"""
REJOIN_S = 10.0
"""A healed partition is one ring again within this time."""


@dataclass(frozen=True)
class Kind:
    """Whom ours share a ring with."""

    version: str | None
    """Of memberlist; None for serf."""
    ipv6: bool = False
    label: str = ""
    tags: bool = False
    """Whether ours announce serf's tags in place of their own meta; they do not know each other for ours then."""

    @override
    def __str__(self) -> str:
        program = f"memberlist {self.version}" if self.version else "serf"
        return program + " by IPv6" * self.ipv6 + " with a label" * bool(self.label)

    @property
    def hosts(self) -> tuple[list[str], list[str]]:
        """Names of ours and of theirs."""
        size = 2 if self.version else 3
        return [f"ours{number}" for number in range(size)], [f"theirs{number}" for number in range(size)]


PHASES = (
    "assembles",
    "is calm",
    "changes its key",
    "sees ours die",
    "sees theirs die",
    "sees ours leave",
    "sees theirs leave",
    "heals a partition of 30 s between the kinds",
    "heals a partition of 90 s between the kinds",
    "heals a partition of 30 s across the kinds",
    "heals a partition of 90 s across the kinds",
)


@dataclass
class Record:
    """What came of one ring."""

    figures: dict[str, float] = field(default_factory=dict)
    faults: dict[str, str] = field(default_factory=dict)
    done: set[str] = field(default_factory=set)


class Scenario:
    """One ring and everything that is done to it."""

    def __init__(
        self, kind: Kind, net: Network, logs: Path, tasks: anyio.abc.TaskGroup, *, wire: bool = False
    ) -> None:
        self.tasks = tasks
        self.net = net
        self.ipv6 = kind.ipv6
        ours, theirs = kind.hosts
        # The first of either is bound to all addresses; serf then announces the 16-byte form of an IPv4 address.
        self.ours: list[Peer] = [
            Ours(
                name,
                net,
                logs,
                serf=not kind.version,
                tags=kind.tags,
                wildcard=name == ours[0],
                wire=wire,
            )
            for name in ours
        ]
        self.theirs: list[Peer] = (
            [Memberlist(name, net, logs, version=kind.version) for name in theirs]
            if kind.version
            else [Serf(name, net, logs, wildcard=name == theirs[0]) for name in theirs]
        )
        self.peers = [peer for pair in zip(self.ours, self.theirs, strict=True) for peer in pair]
        for peer in self.peers:
            peer.label = kind.label
        self.record = Record()
        self.death_s = DEATH_P99_S[len(self.peers)] + BUSY_S
        self.missed = MISSED[len(self.peers)]

    async def run(self, phases: Container[str] = PHASES) -> Record:
        """Run these phases in the order of PHASES, until one fails."""
        actions: Sequence[Callable[[], Awaitable[None]]] = (
            self.assemble,
            self.stay_calm,
            self.change_key,
            lambda: self.die(self.ours[-1], "ours"),
            lambda: self.die(self.theirs[-1], "theirs"),
            lambda: self.leave(self.ours[-1], "ours"),
            lambda: self.leave(self.theirs[-1], "theirs"),
            lambda: self.part("between the kinds", self.ours, 30.0),
            lambda: self.part("between the kinds", self.ours, 90.0),
            lambda: self.part("across the kinds", [self.ours[0], self.theirs[0]], 30.0),
            lambda: self.part("across the kinds", [self.ours[0], self.theirs[0]], 90.0),
        )
        for phase, action in zip(PHASES, actions, strict=True):
            if phase not in phases:
                continue
            try:
                await action()
            except Exception as fault:  # noqa: BLE001 - the other rings go on
                self.record.faults[phase] = "".join(traceback.format_exception(fault))
                break
            self.record.done.add(phase)
        return self.record

    async def assemble(self) -> None:
        for peer in self.peers:
            await self.tasks.start(peer.run)
        begin = time.time()
        for peer in self.peers[1:]:
            await peer.join([self.peers[0].address])
        self.record.figures["assembled"] = await self.all_alive(begin, ASSEMBLED_S)

    async def stay_calm(self) -> None:
        with self.expect_no_complaints():
            await anyio.sleep(CALM_S)
            assert not (others := await self.who_disagrees()), others

    async def change_key(self) -> None:
        """The way that memberlist and serf describe: everywhere add, then use, then remove."""
        with self.expect_no_complaints():
            for what, key in (("add", OTHER_KEY), ("use", OTHER_KEY), ("remove", KEY)):
                async with anyio.create_task_group() as tasks:
                    for peer in self.peers:
                        tasks.start_soon(peer.change_key, what, key)
                # Every member is probed some times. A packet that was sent before this step arrives before the next.
                await anyio.sleep(len(self.peers) if what == "remove" else 1)
            assert not (others := await self.who_disagrees()), others
        for peer in self.peers:
            peer.key = OTHER_KEY

    @contextmanager
    def expect_no_complaints(self) -> Iterator[None]:
        """Meanwhile nobody suspects, refutes or rejects anything."""
        for peer in self.peers:
            peer.complaints.clear()
        yield
        complaints = {peer.name: peer.complaints for peer in self.peers if peer.complaints}
        assert not complaints, f"not calm: {complaints}"

    async def die(self, victim: Peer, whose: str) -> None:
        begin = time.time()
        victim.kill()
        others = self.but(victim)
        seen = [await peer.sees(victim.name, *Peer.gone, within=self.death_s) - begin for peer in others]
        self.record.figures[f"{whose} dead, first"] = min(seen)
        self.record.figures[f"{whose} dead, all"] = max(seen)
        # Each had its time when it was looked at, one after the other.
        assert max(seen) <= self.death_s, f"it took {max(seen):.1f} s; {self.death_s:.1f} s is allowed"
        for peer in others:
            assert peer.status[victim.name] in ("dead", "gone"), f"{peer.name} sees {peer.status}"
        self.record.figures[f"{whose} back after death"] = await self.come_back(victim)

    async def leave(self, leaver: Peer, whose: str) -> None:
        begin = time.time()
        self.tasks.start_soon(leaver.leave)
        others = self.but(leaver)
        missed: list[AssertionError] = []
        for peer in others:
            try:
                patience = max(0.0, begin + GOODBYE_S - time.time())
                await peer.sees(leaver.name, "left", "gone", within=patience)
            except AssertionError as fault:
                missed.append(fault)
                await peer.sees(leaver.name, *Peer.gone, within=self.death_s)
        if len(missed) > self.missed:
            raise missed[0]
        heard = [peer.since[leaver.name] for peer in others if peer.status[leaver.name] != "dead"]
        self.record.figures[f"{whose} left"] = max(heard) - begin
        await leaver.ended()
        self.record.figures[f"{whose} back after goodbye"] = await self.come_back(leaver)

    async def come_back(self, peer: Peer) -> float:
        await self.tasks.start(peer.run)
        begin = time.time()
        await peer.join([other.address for other in self.but(peer)])
        return await self.all_alive(begin, SPREAD_S, at_once=peer)

    async def part(self, how: str, side: list[Peer], cut_s: float) -> None:
        other_side = [peer for peer in self.peers if peer not in side]
        self.net.cut([peer.name for peer in side])
        await anyio.sleep(cut_s)
        for here, there in ((side, other_side), (other_side, side)):
            for peer, missing in itertools.product(here, there):
                # Without enough members to confirm it, a suspicion takes 24 s; ours alone tell of suspicions.
                gone = peer.status[missing.name] in Peer.gone
                doubted = peer.status[missing.name] == "suspect" or isinstance(peer, (Memberlist, Serf))
                assert gone or (doubted and cut_s < 60), f"{peer.name} sees {peer.status} while cut off"
        self.net.heal()
        begin = time.time()
        figures = self.record.figures
        figures[f"healed after {cut_s:.0f} s {how}"] = await self.all_alive(begin, REJOIN_S)
        parted = [
            max(one.since[other.name] - begin, 0.0)
            for one, other in itertools.permutations(self.ours, 2)
            if (one in side) != (other in side)
        ]
        if parted:
            figures[f"ours healed after {cut_s:.0f} s {how}"] = max(parted)
            allowed = HEAL_S + HEAL_IPV6_S * self.ipv6
            assert max(parted) <= allowed, f"ours took {max(parted):.1f} s; {allowed:.1f} s is allowed"

    async def all_alive(self, begin: float, within: float, *, at_once: Peer | None = None) -> float:
        """Wait until everybody sees everybody, and says so when asked; seconds since `begin` at which the last one did.

        `within` is for all but those whom gossip may miss, and `at_once` is none of these. A suspicion that was on
        its way while the last one was met makes a member suspect once more, until it refutes it.
        """
        end = begin + (ASSEMBLED_S if self.missed else within)
        while True:
            took: dict[str, float] = {}
            for peer in self.peers:
                seen = [
                    await peer.sees(other.name, "alive", within=max(0.5, end - time.time()))
                    for other in self.but(peer)
                ]
                took[peer.name] = max(begin, *seen) - begin
            disagreeing = await self.who_disagrees()
            if not disagreeing:
                break
            assert time.time() <= end, disagreeing
        late = {name: seconds for name, seconds in took.items() if seconds > within}
        allowed = self.missed if at_once is None or at_once.name not in late else 0
        assert len(late) <= allowed, f"seconds that it took: {late}; {within:.1f} s are allowed"
        return max(took.values())

    async def who_disagrees(self) -> str:
        """Who does not list everybody when asked, and whom it lists; nothing where all do."""
        names = {peer.name for peer in self.peers}
        for peer in self.peers:
            listed = await peer.members()
            if listed != names:
                return f"{peer.name} lists {listed}"
        return ""

    def but(self, one: Peer) -> list[Peer]:
        return [peer for peer in self.peers if peer is not one]


@asynccontextmanager
async def scenario(kind: Kind, logs: Path, *, wire: bool = False) -> AsyncIterator[Scenario]:
    """A ring on hosts of its own.

    With a wire, our members ask and are asked on it, and the hosts of theirs answer as any host does.
    """
    ours, theirs = kind.hosts
    with network([*ours, *theirs], ipv6=kind.ipv6) as net, ExitStack() as stack:
        for name in theirs if wire else ():
            stack.enter_context(answering(net.addresses[name], net.hosts[name].enter))
        async with anyio.create_task_group() as tasks:
            try:
                yield Scenario(kind, net, logs, tasks, wire=wire)
            finally:
                tasks.cancel_scope.cancel()
