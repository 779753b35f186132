"""The cases of --arp-limit: the switch counts each port's ARP frames while one node owns five Services."""

import contextlib
import math
import sys
import time
from bisect import bisect_left
from collections.abc import AsyncIterator, Awaitable, Callable
from ipaddress import ip_address
from typing import Final

import anyio

from chaos import planned_owners
from chaos.instruments import arpcounter, running
from chaos.lab.network import awkward
from chaos.relay.cases import Case, owner_dies, roll_speakers
from chaos.relay.site import CLUSTER, LOCAL, SERVICES, WITHIN_S, Site, service_object
from chaos.relay.surveys import ArpFrames
from chaos.stage import until

_SERVICES: Final = 5
_LOSS_PERCENT: Final = 5
_LOSS_S: Final = 30
_CUT_S: Final = 9
_BURST_S: Final = 5.0
"""The gratuitous frames of a move end within this time."""
_BROADCAST: Final = b"\xff" * 6


class _Count:
    """Counts the frames of one case at a time."""

    _counter: running.Instrument

    def __init__(self, name: str, act: Callable[[Site], Awaitable[float | None]], *, owner_off: bool) -> None:
        self._name = name
        self._act = act
        self._owner_off = owner_off
        self._addresses: list[str] = []
        self._failed_at: float | None = None
        """When the owner failed, by the wall clock of the frames' time stamps."""

    @contextlib.asynccontextmanager
    async def setting(self, site: Site) -> AsyncIterator[None]:
        """Add Services until the owner has five, and start counting."""
        lab = site.lab
        variant = site.variant
        found = await planned_owners.services_of_one(lab.nodes, _SERVICES, variant.family, owner=site.owner)
        used = [site.addresses[name] for name in SERVICES]
        added = [(name, one) for name, (one,) in found.items() if one not in used][: _SERVICES - len(used)]
        self._addresses = [*used, *(address for _, address in added)]
        path = lab.run_dir / f"{self._name}-{time.monotonic():.0f}.txt"
        process = await lab.switch_exec([sys.executable, "-I", "-S", arpcounter.__file__, str(path)])
        self._counter = running.Instrument("ARP counter", process, path)

        async def counting() -> bool:
            return bool(self._counter.lines())

        try:
            await until("the ARP counter does not start", counting, WITHIN_S)
            await lab.apply([service_object(name, address, variant) for name, address in added])
            await site.arrange(off=[site.owner] * self._owner_off)
            await anyio.sleep(_BURST_S)
            yield
        finally:
            self._counter.kill()
        for name, _ in added:
            await lab.api.delete(f"/api/v1/namespaces/default/services/{name}")

    async def act(self, site: Site) -> float | None:
        """Play the fault."""
        at = await self._act(site)
        self._failed_at = None if at is None else at + time.time() - time.monotonic()
        return at

    async def survey(self, site: Site) -> ArpFrames:
        """Evaluate the frames since the case began."""
        rows = [line.split() for line in self._counter.lines()[1:] if line.endswith("\n")]
        most = {}
        taken = {ip_address(one).packed: math.inf for one in self._addresses if ":" not in one}
        failed_at = self._failed_at or math.inf
        for node in site.lab.plan.nodes:
            frames = sorted(
                (float(at), bytes.fromhex(data)) for port, at, data in rows if port == node.data_port
            )
            times = [at for at, _ in frames]
            most[node.name] = max((bisect_left(times, at + 1) - n for n, at in enumerate(times)), default=0)
            for at, frame in frames if node.name != site.owner else ():
                if at > failed_at and frame[:6] == _BROADCAST and (sender := frame[28:32]) in taken:
                    taken[sender] = min(taken[sender], at - failed_at)
        failover_s = max(taken.values(), default=None) if self._failed_at else None
        return ArpFrames(most, site.variant.arp_limit, failover_s)


async def _lose(site: Site) -> None:
    await awkward.lose(site.lab, [site.owner], _LOSS_PERCENT)
    await anyio.sleep(_LOSS_S)
    await awkward.lose_nothing(site.lab)


async def _cut(site: Site) -> float:
    site.patient = True
    at = await site.lab.disconnect(site.owner)
    await anyio.sleep(_CUT_S)
    await site.lab.connect(site.owner)
    await site.settled()
    return at


def _case(
    name: str,
    summary: str,
    act: Callable[[Site], Awaitable[float | None]],
    *,
    owner_off: bool = False,
    pauses: bool = False,
) -> Case:
    count = _Count(name, act, owner_off=owner_off)
    return Case(
        name=name,
        summary=f"the switch counts ARP frames while {summary}",
        setting=count.setting,
        act=count.act,
        clients=(("requests", CLUSTER), ("requests", LOCAL)),
        pauses=pauses,
        clean_s=_BURST_S,
        surveys=[count.survey],
    )


_ALL: Final = (
    _case("arp-death", "the owner loses power", owner_dies),
    _case("arp-return", "the owner gets its power back", Site.arrange, owner_off=True),
    _case("arp-update", "all speakers are replaced in turn", roll_speakers),
    _case("arp-cut", f"the owner is cut off for {_CUT_S} s", _cut, pauses=True),
    _case("arp-loss", f"the owner's cable loses {_LOSS_PERCENT} % for {_LOSS_S} s", _lose, pauses=True),
)
CASES: Final = {case.name: case for case in _ALL}
