"""The client in a run: its echoes through an address, and its neighbour entry for that."""

from collections.abc import Sequence
from typing import Final, NamedTuple

import anyio

from chaos import install
from chaos.errors import ChaosError
from chaos.instruments import neighbour_figures, running
from chaos.lab.plan import CLIENT
from chaos.stage import Stage, until

FORGET_S: Final = 0.1
"""How often a cold client forgets its neighbour entry, seconds."""


class Client(NamedTuple):
    """What measures one address from the client."""

    vip: str
    probe: running.Probe
    neighbour: running.NeighbourWatcher | None
    """Who watches the neighbour entry: of the client, or of the router before it."""

    def entry(self) -> neighbour_figures.NeighbourRecord | None:
        """The record of the neighbour entry."""
        return self.neighbour.record() if self.neighbour is not None else None


async def start(
    stage: Stage,
    vip: str,
    target: str,
    started: list[running.Instrument],
    *,
    cold: bool,
    rate: float,
    flows: int,
) -> Client:
    """Send echoes through `target`: the VIP itself, or an address behind a router that has the VIP as next hop.

    The instruments are put into `started`, in the order in which they are to be stopped. A `cold` client forgets its
    neighbour entry again and again.
    """
    lab = stage.lab
    way = stage.way
    which = "-twin" if vip in stage.scene.twins else ""
    neighbour = None
    if vip in stage.scene.owners:
        neighbour = await running.start_neighbour(
            lab.client_exec if way is None else way.execute,
            lab.run_dir / f"neighbour{which}.jsonl",
            vip,
            forget_s=FORGET_S if cold else None,
        )
        started.append(neighbour)
    probe = await running.start_probe(
        lab.client_exec if way is None else lab.far_client_exec,
        lab.run_dir / f"probe{which}.jsonl",
        "udp",
        target,
        install.ECHO_PORT,
        rate=rate,
        flows=flows,
    )
    # Stopped first, while the others still look on.
    started.insert(0, probe)
    return Client(vip, probe, neighbour)


async def until_steady(clients: Sequence[Client]) -> None:
    """Wait until no answer has been missing for a second."""

    async def steady() -> bool:
        return all(client.probe.steady(1.0) for client in clients)

    await until("the client is not answered steadily", steady, 30)


async def forget(stage: Stage, vips: Sequence[str]) -> None:
    """Make the client ask for the VIPs anew.

    More than once, because a killed process may answer for some more milliseconds until the kernel has taken it away.
    Not by `ip neigh flush`, which deletes as often as it finds something, and so the echo that waits for the answer.

    Raises ChaosError when there was nothing to forget at first.
    """
    for number in range(5):
        for vip in vips:
            code, said = await stage.lab.run(CLIENT.name, ["ip", "neigh", "del", vip, "dev", "eth0"])
            if code and not number:
                raise ChaosError(f"the client did not forget who has {vip}: {said.strip()}")
        await anyio.sleep(0.05)
