"""What the lab's FRR knows of the Services, and every change of its kernel's routes."""

import contextlib
import re
import time
from collections.abc import AsyncIterator, Collection, Mapping
from dataclasses import replace
from datetime import datetime

from bench.switch.results import Change, State
from chaos.errors import ChaosError
from chaos.lab.lab import Lab
from chaos.lab.routers.config import DEFAULT_BFD, BgpNeighbour
from chaos.lab.routers.seen import SeenPath
from chaos.stage import Stage, until


def _nodes(lab: Lab) -> dict[str, str]:
    return {lab.node_address(node): node for node in lab.nodes}


async def set_neighbours(lab: Lab, asn: int) -> None:
    """Make each node a neighbour with this AS.

    A range would not do: the router would begin BFD only after BGP, and FRR 10.3 begins BGP only after BFD.
    """
    router = lab.routers["frr"]
    neighbours = tuple(BgpNeighbour(address=address, asn=asn, bfd=DEFAULT_BFD) for address in _nodes(lab))
    await router.reconfigure(replace(router.config, neighbours=neighbours))


def _attributes(path: SeenPath) -> str:
    communities = " ".join(sorted(path.communities | path.large_communities))
    found = f"AS path {list(path.as_path)}, local preference {path.local_pref}, communities {communities}"
    return f"{found}, stale" if path.stale else found


async def state(lab: Lab) -> State:
    """The current addresses, paths and BFD sessions."""
    router = lab.routers["frr"]
    nodes = _nodes(lab)
    paths = {
        prefix: dict(sorted((nodes[path.peer], _attributes(path)) for path in found))
        for prefix, found in (await router.routes()).items()
        if prefix not in router.config.networks
    }
    sessions = await router.sessions()
    bfd = sorted(nodes[peer] for peer, session in sessions.items() if session.bfd == "up")
    return State(await Stage(lab).services(), paths, bfd)


def parse(text: str, nodes: Mapping[str, str], addresses: Collection[str], began: float) -> list[Change]:
    """The changes of these addresses in the output of `ip -oneline -tshort monitor route`.

    `began` is wall-clock time.
    """
    found = []
    for stamp, deleted, address, rest in re.findall(r"^\[(\S+)\] (Deleted )?(\S+)(.*)$", text, re.MULTILINE):
        if address in addresses:
            hops = () if deleted else tuple(sorted(nodes[hop] for hop in re.findall(r"via (\S+)", rest)))
            found.append(Change(round(datetime.fromisoformat(stamp).timestamp() - began, 3), address, hops))
    return found


@contextlib.asynccontextmanager
async def watching(lab: Lab, addresses: Collection[str]) -> AsyncIterator[list[Change]]:
    """The list has the routes at the start, and gets the changes at the end. Raises ChaosError if it has missed one."""
    nodes = _nodes(lab)
    file = lab.run_dir / f"routes-{time.time():.0f}.out"

    async def table() -> dict[str, tuple[str, ...]]:
        routes = await lab.routers["frr"].kernel_routes()
        return {
            address: tuple(sorted(nodes[hop] for hop in routes.get(f"{address}/32", ())))
            for address in addresses
        }

    async def catch_up() -> bool:
        """Read the monitor's output into `changes`. Returns whether they end at the current routes."""
        changes[len(addresses) :] = parse(file.read_text(), nodes, addresses, began)
        return {change.address: change.nodes for change in changes} == await table()

    with file.open("wb") as out:
        monitor = await lab.router_exec(
            "frr", ["ip", "-4", "-oneline", "-tshort", "monitor", "route"], stdout=out.fileno()
        )
    try:
        changes = [Change(0.0, *route) for route in (await table()).items()]
        began = time.time()
        yield changes
        await until("the router's routes differ from its events", catch_up, 10)
        if monitor.returncode is not None:
            raise ChaosError(f"ip monitor has ended with {monitor.returncode}")
    finally:
        if monitor.returncode is None:
            monitor.kill()
