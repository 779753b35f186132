"""The cases of `vipring.io/spread`.

Played without the annotation they are the baseline, which breaks their promises.
"""

import contextlib
import itertools
import signal
from collections.abc import AsyncIterator, Sequence
from functools import partial
from typing import Final

import anyio

from chaos.lab.kubernetes.proxy import KUBE_PROXY
from chaos.relay import surveys
from chaos.relay.cases import PATIENT_RESET_S, Case, maintain_owner, owner_dies, roll_speakers
from chaos.relay.site import CLUSTER, LOCAL, WITHIN_S, Site, Variant
from chaos.stage import until

_UNEVEN: Final = (2, 1, 1, 4)
"""The number of Pods on each node, the owner first. With more nodes it repeats."""
_FEW: Final = (1, 0, 1, 0)
_GRACE_S: Final = 600
_LATE_S: Final = 6
"""By how much kube-proxy is late. That is three times the speakers' endpoint warm-up."""
_POLICIES: Final = (LOCAL, CLUSTER)
_CLIENTS: Final = tuple(itertools.product(("requests", "connections"), _POLICIES))
_SHARES: Final = tuple(partial(surveys.shares, service=service) for service in _POLICIES)


def _pods(site: Site, numbers: Sequence[int]) -> dict[str, int]:
    nodes = sorted(site.stage.nodes, key=lambda node: node != site.owner)
    return dict(zip(nodes, itertools.cycle(numbers)))


async def _arrange(
    site: Site,
    pods: Sequence[int] = _UNEVEN,
    *,
    off: bool = False,
    in_maintenance: bool = False,
    spread: bool = True,
) -> None:
    """`off` and `in_maintenance` are said of the owner."""
    await site.arrange(
        off=[site.owner] * off,
        in_maintenance=[site.owner] * in_maintenance,
        pods=_pods(site, pods),
        spread=spread,
    )
    await surveys.caught_up(site)


@contextlib.asynccontextmanager
async def _arranged(site: Site, pods: Sequence[int] = _UNEVEN, **state: bool) -> AsyncIterator[None]:
    await _arrange(site, pods, **state)
    yield


@contextlib.asynccontextmanager
async def _with_affinity(site: Site) -> AsyncIterator[None]:
    await _arrange(site)
    await site.patch_services({"spec": {"sessionAffinity": "ClientIP"}})
    await surveys.affinity_applies(site)
    yield
    await site.patch_services({"spec": {"sessionAffinity": "None", "sessionAffinityConfig": None}})


@contextlib.asynccontextmanager
async def _pods_by_role(site: Site, *, holders: int, others: int) -> AsyncIterator[None]:
    """So many Pods on the holders of a next hop, and on the nodes that would take it over."""
    await site.arrange(pods=dict.fromkeys(site.stage.nodes, 1))
    holding = await site.holders()
    await site.arrange(pods={node: holders if node in holding else others for node in site.stage.nodes})
    await surveys.caught_up(site)
    yield


async def _nothing(_: Site) -> None:
    """For cases that only measure."""


async def _standby_dies(site: Site) -> float:
    holding = await site.holders()
    return await site.power_off(next(node for node in site.up if node not in holding))


async def _roll_pods(site: Site) -> None:
    """Each node's Pods are replaced by new ones on the next node. So the owner has only terminating ones for a while.

    Every second old Pod exits once it gets no new connections, as after a preStop hook. The others serve until the
    case ends.
    """
    nodes = list(_pods(site, _UNEVEN))
    old = {node: site.pods_on(node) for node in nodes}
    for node, following in itertools.pairwise([*nodes, nodes[0]]):
        await site.add_pods([following] * len(old[node]))
        await site.settled()
        for name in old[node]:
            await site.remove_pod(name, grace_s=_GRACE_S)
        await site.settled()
    await surveys.caught_up(site)
    for name in list(itertools.chain(*old.values()))[::2]:
        await site.remove_pod(name)


@contextlib.asynccontextmanager
async def _kube_proxy_late(site: Site, nodes: Sequence[str]) -> AsyncIterator[None]:
    """It is stopped on these nodes until _LATE_S after the block."""
    for node in nodes:
        await site.lab.kill(node, KUBE_PROXY, signal.SIGSTOP)
    yield
    await anyio.sleep(_LATE_S)
    for node in nodes:
        await site.lab.kill(node, KUBE_PROXY, signal.SIGCONT)


async def _returns_late(site: Site) -> None:
    async def joined() -> bool:
        return site.owner in (await site.stage.status(site.other)).alive

    await site.power_on(site.owner)
    async with _kube_proxy_late(site, [site.owner]):
        await until("the owner does not join the ring", joined, WITHIN_S)
    await _arrange(site)


async def _scale_up_late(site: Site) -> None:
    async with _kube_proxy_late(site, [node for node in site.up if not site.pods_on(node)]):
        await site.arrange(pods=_pods(site, _UNEVEN))
    await surveys.caught_up(site)


async def _annotate(site: Site, *, spread: bool) -> None:
    await site.annotate(spread=spread and site.variant.spread)
    await site.settled()
    await surveys.caught_up(site)


_planned: Final = partial(
    Case,
    setting=_arranged,
    clients=(*_CLIENTS, *(("arrivals", service) for service in _POLICIES)),
    surveys=_SHARES,
)
_measured: Final = partial(Case, act=_nothing, clients=())
_LINKS: Final[Sequence[surveys.Measure]] = (
    *(partial(surveys.throughput, service=service) for service in _POLICIES),
    surveys.packet_cost,
)

LAYER2: Final = (
    _measured(
        name="spread-shares",
        summary="4000 connections or UDP flows, large datagrams, and a small path MTU",
        setting=_arranged,
        surveys=(
            *(partial(each, count=4000, tolerance=0.2) for each in _SHARES),
            *(
                partial(each, what="UDP flows", count=4000, tolerance=0.2, options=["--udp"])
                for each in _SHARES
            ),
            *(
                partial(each, what="datagrams of 4000 bytes", options=["--udp", "--size=4000"])
                for each in _SHARES
            ),
            surveys.measure_small_mtu,
        ),
    ),
    _planned(name="spread-maintenance", summary="the owner goes into maintenance", act=maintain_owner),
    _planned(
        name="spread-maintenance-ends",
        summary="the owner's maintenance ends",
        setting=partial(_arranged, in_maintenance=True),
        act=_arrange,
    ),
    _planned(
        name="spread-removed",
        summary="the annotation is removed",
        act=partial(_annotate, spread=False),
        surveys=tuple(partial(each, spread=False) for each in _SHARES),
    ),
    _planned(
        name="spread-added",
        summary="the annotation is added",
        setting=partial(_arranged, spread=False),
        act=partial(_annotate, spread=True),
    ),
    Case(
        name="spread-owner-dies",
        summary="the owner loses power",
        setting=_arranged,
        act=owner_dies,
        clients=_CLIENTS,
        surveys=_SHARES[:1],
        resets_within_s=PATIENT_RESET_S,
        most_doomed=0.7,
    ),
    _planned(
        name="spread-owner-returns",
        summary="the owner gets its power back",
        setting=partial(_arranged, off=True),
        act=_arrange,
    ),
    _planned(
        name="spread-late-proxy-returns",
        summary=f"the owner gets its power back, and its kube-proxy is {_LATE_S} s late",
        setting=partial(_arranged, off=True),
        act=_returns_late,
    ),
    _planned(name="spread-roll-speakers", summary="all speakers are replaced in turn", act=roll_speakers),
    _planned(name="spread-roll-pods", summary="all Pods are replaced by ones on other nodes", act=_roll_pods),
    _planned(
        name="spread-scale-up",
        summary="the Pods are scaled up, also onto nodes that had none",
        setting=partial(_arranged, pods=_FEW),
        act=_arrange,
    ),
    _planned(
        name="spread-late-proxy-scale-up",
        summary=f"the Pods are scaled up, and kube-proxy on the new nodes is {_LATE_S} s late",
        setting=partial(_arranged, pods=_FEW),
        act=_scale_up_late,
    ),
    _measured(
        name="spread-affinity",
        summary="32 clients use Services with ClientIP affinity",
        setting=_with_affinity,
        surveys=tuple(partial(surveys.measure_affinity, service=service) for service in _POLICIES),
    ),
    _measured(
        name="spread-links",
        summary="downloads over limited links, and the cost of a packet",
        setting=partial(_arranged, pods=[1]),
        surveys=_LINKS,
    ),
    _measured(
        name="spread-links-off",
        summary="the same without the annotation",
        setting=partial(_arranged, pods=[1], spread=False),
        surveys=_LINKS,
    ),
)
_bgp_death: Final = partial(Case, clients=(("requests", LOCAL), ("connections", LOCAL)), surveys=_SHARES[:1])
NEXT_HOPS: Final = (
    _measured(
        name="spread-bgp-shares",
        summary="4000 connections by BGP, where one node has no endpoint",
        setting=partial(_arranged, pods=(0, 1, 3, 4)),
        surveys=(partial(surveys.shares, service=LOCAL, count=4000, tolerance=0.2),),
    ),
    _bgp_death(
        name="spread-holder-dies",
        summary="a next hop's holder loses power, and its successor has no endpoint",
        setting=partial(_pods_by_role, holders=2, others=0),
        act=owner_dies,
    ),
    _bgp_death(
        name="spread-empty-holder-dies",
        summary="a holder without an endpoint loses power",
        setting=partial(_pods_by_role, holders=0, others=2),
        act=owner_dies,
    ),
    _bgp_death(
        name="spread-standby-dies",
        summary="a node with endpoints loses power, and no holder has one",
        setting=partial(_pods_by_role, holders=0, others=2),
        act=_standby_dies,
    ),
)
CASES: Final = {case.name: case for case in (*LAYER2, *NEXT_HOPS)}


def cases_for(variant: Variant) -> list[str]:
    """The cases that fit a way of announcing, in an order in which each leaves little to do for the next."""
    return [
        case.name
        for case in {"layer2": LAYER2, "next-hops": NEXT_HOPS, "bgp": NEXT_HOPS[:1]}[variant.announce]
    ]
