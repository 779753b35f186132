"""Segments with a fault: a partition, a lossy cable, ARP and NDP suppression, or a host that answers everything."""

import re
import sys
import time
from collections.abc import Iterable, Sequence
from typing import Final

from anyio.abc import Process

from chaos.lab.errors import LabError
from chaos.lab.lab import Lab
from chaos.lab.network import proxy
from chaos.lab.network.switch import (
    ARP_INTERFACE,
    NO_SUPPRESSION,
    NO_SUPPRESSION_PORT,
    SUPPRESSION_PORT,
    SWITCH,
    UNITE,
    part,
    suppression,
)
from chaos.lab.plan import STRANGER

LOSS: Final = "bridge loss"
"""The switch's table that `lose` adds."""
_COUNTER: Final = re.compile(r"counter packets (\d+)")
_PROGRAM: Final = (sys.executable, "-I", "-S", proxy.__file__)


async def split(lab: Lab, nodes: Iterable[str]) -> None:
    """Cut the data network in two: these nodes and the stranger on one side, all others on the other.

    Raises LabError.
    """
    ports = [lab.plan.node(node).data_port for node in nodes]
    await run(lab, SWITCH, ["nft", part([*ports, STRANGER.data_port])])


async def unite(lab: Lab) -> float:
    """Undo `split`; returns when, in monotonic seconds, or just before. Raises LabError."""
    at = time.monotonic()
    await run(lab, SWITCH, ["nft", UNITE])
    return at


async def lose(lab: Lab, nodes: Iterable[str], percent: int) -> float:
    """Make the data cables of these nodes lose frames at random, in each direction. Returns when. Raises LabError."""
    ports = ", ".join(f'"{lab.plan.node(node).data_port}"' for node in nodes)
    chains = "".join(
        f"chain at_{hook} {{ type filter hook {hook} priority -250;"
        f" {port} {{ {ports} }} numgen random mod 100 < {percent} counter drop; }}\n"
        for hook, port in (("prerouting", "iifname"), ("postrouting", "oifname"))
    )
    await run(lab, SWITCH, ["nft", f"table {LOSS} {{\n{chains}}}"])
    return time.monotonic()


async def lose_nothing(lab: Lab) -> None:
    """Undo `lose`. Raises LabError."""
    await run(lab, SWITCH, ["nft", f"delete table {LOSS}"])


async def suppress(lab: Lab) -> Process:
    """From now on the switch answers questions to everybody, by ARP and NDP, from its cache where it can.

    Raises LabError.
    """
    for command in SUPPRESSION_PORT:
        await run(lab, SWITCH, ["ip", *command.split()])
    program = await lab.start(SWITCH, [*_PROGRAM, "cache", ARP_INTERFACE, "--ports", "d-"])
    await run(lab, SWITCH, ["nft", suppression(lab.plan)])
    return program


async def flood(lab: Lab, program: Process) -> None:
    """Undo `suppress`. Raises LabError, also when its program had ended by itself."""
    await run(lab, SWITCH, ["nft", NO_SUPPRESSION])
    await end(program)
    for command in NO_SUPPRESSION_PORT:
        await run(lab, SWITCH, ["ip", *command.split()])


async def meddle(lab: Lab) -> Process:
    """From now on a host that is no node answers every question to everybody; `end` makes it silent.

    Raises LabError.
    """
    return await lab.start(STRANGER.name, [*_PROGRAM, "all", "eth0"])


async def end(program: Process) -> None:
    """End a program. Raises LabError when it had ended by itself."""
    if program.returncode is not None:
        raise LabError(f"proxy.py had ended by itself with code {program.returncode}")
    program.terminate()
    await program.wait()


async def dropped(lab: Lab, host: str, table: str) -> int:
    """How many packets the rules of a host's nft table have dropped; 0 where there is no such table."""
    _, listed = await lab.run(host, ["nft", f"list table {table}"])
    return counted(listed)


def counted(listed: str) -> int:
    """The sum of the counters in what nft lists."""
    return sum(int(found) for found in _COUNTER.findall(listed))


async def run(lab: Lab, host: str, arguments: Sequence[str]) -> None:
    """Run a program in a host's network namespace. Raises LabError with its words when it fails."""
    code, output = await lab.run(host, arguments)
    if code != 0:
        raise LabError(f"{' '.join(arguments)} on {host or 'the switch'}: {output.strip()}")
