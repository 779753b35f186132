"""A real memberlist member with a long table, which it compresses, exchanges it with ours."""

import json
import subprocess
from collections.abc import AsyncIterator
from dataclasses import replace

import anyio
import pytest
from anyio.streams.text import TextReceiveStream

from gossip.config import SwimConfig
from gossip.shell import Ring
from gossip.wire.keyring import Keyring
from gossip.wire.messages import NodeState
from tests.interop.network import free_port
from tests.interop.peers import KEY, NEWEST, build

# On a new machine, this test may be the one for which Go first builds the peer. PATIENCE_S limits the exchange itself.
pytestmark = [pytest.mark.interop, pytest.mark.anyio, pytest.mark.timeout(600)]

HOST = "127.0.0.1"
OTHERS = 300
"""Invented members, so many that their compressed table is longer than what is expanded at once."""
PATIENCE_S = 20.0
CONFIG = replace(SwimConfig.lan(), probe_interval_s=60.0, push_pull_interval_s=0.0, gossip_nodes=0)
"""Nothing is sent to the members that this test only invents."""


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


def ring(name: str) -> Ring:
    return Ring(
        name=name, bind=(HOST, 0), advertise=None, keyring=Keyring([KEY]), config=CONFIG, meta=b"", messages=0
    )


async def answers(lines: TextReceiveStream) -> AsyncIterator[dict[str, object]]:
    """What the program says, but for its news of members."""
    pending = ""
    async for text in lines:
        *complete, pending = (pending + text).split("\n")
        for line in complete:
            said = json.loads(line)
            if "member" not in said:
                yield said


async def test_who_joins_with_a_long_table_is_answered() -> None:
    port = free_port(HOST)
    vsn = CONFIG.versions.encode()
    states = [
        NodeState(f"n{n}", bytes((127, 1, n >> 8, n & 255)), 9, b"%d" % n * 20, 1, 0, vsn)
        for n in range(OTHERS)
    ]
    command = [
        str(build(NEWEST)),
        "-plain",
        "-name",
        "theirs",
        "-bind",
        HOST,
        "-port",
        str(port),
        "-key",
        KEY.hex(),
    ]
    async with ring("first") as first, ring("second") as second:
        first._running().assume(states, now=first.members()["first"].since)
        with anyio.fail_after(PATIENCE_S):
            async with await anyio.open_process(command, stderr=subprocess.DEVNULL) as theirs:
                assert theirs.stdout is not None
                assert theirs.stdin is not None
                said = answers(TextReceiveStream(theirs.stdout))
                assert (await anext(said))["kind"] == "ready"
                assert (await first.join([(HOST, port)])).contacted
                known: list[object] = []
                while len(known) < OTHERS + 2:
                    # It goes on taking the table in after its answer.
                    await theirs.stdin.send(b"members\n")
                    listed = (await anext(said))["members"]
                    assert isinstance(listed, list)
                    known = listed
                await theirs.stdin.send(f"join {HOST}:{second.endpoint.port}\n".encode())
                assert (await anext(said)).get("error") is None
                theirs.kill()
        assert len(second.members()) == OTHERS + 3
