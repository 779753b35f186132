"""The cases of --yield-on-loss.

An address leaves an owner with a lossy cable, and stays under faults that look alike.
"""

import contextlib
import itertools
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from functools import partial
from typing import Final

import anyio

from chaos.instruments import backend, log_figures, saturation
from chaos.lab.network import awkward
from chaos.lab.network.switch import SWITCH
from chaos.relay.cases import Case
from chaos.relay.site import CLUSTER, LOCAL, PORT_SHIFT, Site
from chaos.relay.surveys import Moves
from chaos.scenarios.acts.pods import renew_speakers

_MOVE_S: Final = 10
_FAULT_S: Final = 30
_OVERLOAD_S: Final = 300
_RETURN_S: Final = 315
"""A node takes its addresses back five minutes after it last measured loss."""
_HANG_S: Final = 120
"""TCP doubles its wait after each lost retransmission, so a connection can be silent for long after the repair."""
_LINK_MBIT_S: Final = 10
_CLIENTS: Final = (("requests", LOCAL), ("connections", LOCAL), ("connections", CLUSTER))


def _logs(site: Site, since: float) -> list[log_figures.Entry]:
    return [
        entry
        for node in site.up
        for path in site.lab.container_logs(node, "speaker")
        for entry in log_figures.read_log(node, path.read_text(encoding="utf-8", errors="replace"))
        if entry.at >= since
    ]


@contextlib.asynccontextmanager
async def _renewed_afterwards(site: Site) -> AsyncIterator[None]:
    """New speakers spare the next case the wait for the addresses' return."""
    await site.arrange()
    began = time.time()
    yield
    site.patient = True
    if any(each.line.event == "lossYieldStarted" for each in _logs(site, began)):
        await renew_speakers(site.stage, site.owner)
        site.patient = False


def _case(
    name: str,
    summary: str,
    fault: Callable[[Site], Awaitable[object]],
    *,
    due_s: tuple[tuple[float, float], ...] = (),
    most_yields: int = 0,
    most_moves: int | None = None,
) -> Case:
    began = 0.0

    async def act(site: Site) -> None:
        nonlocal began
        began = time.time()
        await fault(site)

    async def moves(site: Site) -> Moves:
        entries = _logs(site, began)
        found = sorted(
            (each.at - began, each.node)
            for each in entries
            if each.line.event == "announced" and each.line.ip == site.addresses[LOCAL]
        )
        yields = sum(each.line.event == "lossYieldStarted" for each in entries)
        # An owner logs one announcement for each interface, and announces again after a stall.
        firsts = (
            next(same) for _, same in itertools.groupby([(0.0, site.owner), *found], lambda each: each[1])
        )
        return Moves(tuple(firsts)[1:], due_s, yields, most_yields, most_moves)

    return Case(
        name=name,
        summary=summary,
        setting=_renewed_afterwards,
        act=act,
        clients=_CLIENTS,
        hang_s=_HANG_S,
        pauses=True,
        surveys=[moves],
    )


async def _lose(site: Site, percent: int, *, everywhere: bool = False, then_s: float = 0) -> None:
    await awkward.lose(site.lab, site.up if everywhere else [site.owner], percent)
    await anyio.sleep(_FAULT_S)
    await awkward.lose_nothing(site.lab)
    await anyio.sleep(then_s)


async def _limit_pings(site: Site) -> None:
    rules = "".join(
        f"{each} type {{ echo-request, echo-reply }} limit rate over 2/second drop; "
        for each in ("icmp", "icmpv6")
    )
    table = f"table inet pings {{ chain limited {{ type filter hook input priority 0; {rules}}}; }}"
    await awkward.run(site.lab, site.owner, ["nft", table])
    await anyio.sleep(_FAULT_S)
    await awkward.run(site.lab, site.owner, ["nft", "delete table inet pings"])


async def _starve(site: Site) -> None:
    await site.lab.throttle(site.owner, "speaker", _FAULT_S, stop_s=0.27, run_s=0.03)


async def _saturate(site: Site, nodes: Iterable[str], queue: int, *arguments: object) -> None:
    """Run saturation.py while the switch's ports to `nodes` are slow, and hold `queue` packets of any size."""
    ports = [site.lab.plan.node(node).data_port for node in nodes]
    for port in ports:
        for qdisc in (
            f"root handle 1: tbf rate {_LINK_MBIT_S}mbit burst 2800 latency 1s",
            f"parent 1:1 pfifo limit {queue}",
        ):
            await awkward.run(site.lab, SWITCH, f"tc qdisc add dev {port} {qdisc}".split())
    program = [sys.executable, "-I", "-S", saturation.__file__, site.addresses[LOCAL], *map(str, arguments)]
    await awkward.run(site.lab, site.client.name, program)
    for port in ports:
        await awkward.run(site.lab, SWITCH, f"tc qdisc delete dev {port} root".split())


async def _back_up(site: Site) -> None:
    await _saturate(site, [site.owner], 500, PORT_SHIFT + backend.BULK_PORT, _FAULT_S)


async def _overload(site: Site) -> None:
    """The queue is so short that its delay does not reveal the overload."""
    rate = f"--udp-mbit={3 * _LINK_MBIT_S}"
    await _saturate(site, site.up, 10, PORT_SHIFT + backend.LINE_PORT, _OVERLOAD_S, rate)


def _lossy_owner(percent: int) -> tuple[Case, Case]:
    name = f"yield-{percent}"
    summary = f"the owner's cable loses {percent} % each way for {_FAULT_S} s"
    away = (0, _MOVE_S)
    back = (_FAULT_S, _FAULT_S + _RETURN_S)
    return (
        _case(name, summary, partial(_lose, percent=percent), due_s=(away,), most_yields=1),
        _case(
            f"{name}-and-return",
            f"{summary}, and the address returns five minutes later",
            partial(_lose, percent=percent, then_s=_RETURN_S),
            due_s=(away, back),
            most_yields=1,
        ),
    )


_ALL: Final = (
    *_lossy_owner(30),
    *_lossy_owner(60),
    _case(
        "no-yield-equal-loss", "all cables lose 20 % each way", partial(_lose, percent=20, everywhere=True)
    ),
    _case("no-yield-ping-limit", "the owner accepts two pings a second", _limit_pings),
    _case("no-yield-starved", "the owner's speaker runs for a tenth of the time", _starve),
    _case("no-yield-backup", "uploads fill the queue of the owner's link", _back_up),
    _case(
        "yield-overload",
        "datagrams to the Service overload any owner's link for five minutes",
        _overload,
        most_yields=1,
        most_moves=2,
    ),
)
CASES: Final = {case.name: case for case in _ALL}
