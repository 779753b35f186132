"""Rings in which members hold the secret's key in one size each, and ours hold both.

The others are MetalLB before and since v0.14.
"""

import re
import time
from pathlib import Path
from typing import override

import anyio
import pytest

from gossip.wire.keyring import derive_key
from tests.interop.network import Network, network
from tests.interop.peers import Memberlist, Ours, Peer, build

pytestmark = [pytest.mark.interop, pytest.mark.timeout(300), pytest.mark.alone]

SECRET = b"MDEyMzQ1Njc4OWFiY2RlZg"
LONG = derive_key(SECRET, 32)
SHORT = derive_key(SECRET, 16)
ASSEMBLED_S = 10.0
"""Sooner than the first regular exchange of state could mend it."""
CALM_S = 12.0
DEATH_S = 15.0
GOODBYE_S = 4.5


class Both(Ours):
    """A member of ours: it holds both sizes."""

    def __init__(self, name: str, net: Network, logs: Path) -> None:
        super().__init__(name, net, logs, serf=False, tags=False, wildcard=False, wire=False)
        self.key = LONG

    @override
    def command(self) -> list[str]:
        return [*super().command(), "--other-size", SHORT.hex()]


def plain(name: str, net: Network, logs: Path, version: str, key: bytes) -> Memberlist:
    made = Memberlist(name, net, logs, version=version)
    made.key = key
    return made


def test_all_are_one_ring(tmp_path: Path) -> None:
    keys = {"0.1.7": SHORT, "0.5.1": LONG}
    for version in keys:
        build(version)
    names = ["ours0", "ours1", "theirs0", "theirs1"]
    with network(names) as net:
        peers: list[Peer] = [Both(name, net, tmp_path) for name in names[:2]]
        for name, (version, key) in zip(names[2:], keys.items(), strict=True):
            peers.append(plain(name, net, tmp_path, version, key))
        anyio.run(live, peers)


async def live(peers: list[Peer]) -> None:
    async with anyio.create_task_group() as tasks:
        for peer in peers:
            await tasks.start(peer.run)
        for peer in peers[1:]:
            # Some join ours, some are joined by ours: either way one side may have to find the other's key.
            if peer is peers[2]:
                await peers[0].join([peer.address])
            else:
                await peer.join([peers[0].address])
        await all_see(peers, "alive", within=ASSEMBLED_S)
        for peer in peers:
            peer.complaints.clear()
        await anyio.sleep(CALM_S)
        suspected = {
            peer.name: lines
            for peer in peers
            if (
                lines := [
                    line for line in peer.complaints if re.search("[Ss]uspect|efut|undecryptable", line)
                ]
            )
        }
        assert not suspected
        peers[1].kill()
        await all_see(
            [peer for peer in peers if peer is not peers[1]], *Peer.gone, of=peers[1], within=DEATH_S
        )
        await tasks.start(peers[1].run)
        await peers[1].join([peers[3].address])
        await all_see(peers, "alive", within=ASSEMBLED_S)
        tasks.start_soon(peers[2].leave)
        rest = [peer for peer in peers if peer is not peers[2]]
        await all_see(rest, "left", "gone", of=peers[2], within=GOODBYE_S)
        tasks.cancel_scope.cancel()


async def all_see(peers: list[Peer], *states: str, of: Peer | None = None, within: float) -> None:
    """Wait until each of them sees the other ones, or that one, in one of these states."""
    end = time.monotonic() + within
    for peer in peers:
        for other in peers if of is None else [of]:
            if other is not peer:
                await peer.sees(other.name, *states, within=max(0.1, end - time.monotonic()))
