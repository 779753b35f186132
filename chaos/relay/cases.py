"""The cases: what is done to the cluster while clients use it, and what the relay promises for each."""

import contextlib
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from chaos import install
from chaos.instruments import traffic
from chaos.lab.network import awkward
from chaos.lab.network.switch import SWITCH
from chaos.lab.plan import NodePlan
from chaos.relay.flood import flood
from chaos.relay.site import CLOSED, CLUSTER, LOCAL, PORT_BLOCK, WITHIN_S, Site
from chaos.relay.surveys import Measure
from chaos.scenarios.acts import ringport
from chaos.scenarios.acts.pods import renew_speaker, renew_speakers, roll
from chaos.stage import until

Setting = Callable[[Site], contextlib.AbstractAsyncContextManager[None]]

RESET_S: Final = 7.0
"""Clients get their reset so soon after a loss of power, with the default grace period."""
PATIENT_RESET_S: Final = RESET_S + 2.0
"""The same where an earlier case or a busy machine may have made the ring wait longer for the node."""

_BOTH_POLICIES: Final = (
    ("requests", CLUSTER),
    ("connections", CLUSTER),
    ("requests", LOCAL),
    ("connections", LOCAL),
)
_CLUSTER_ONLY: Final = (("requests", CLUSTER), ("connections", CLUSTER), ("requests", CLOSED))
_WITH_FLOWS: Final = (*_BOTH_POLICIES, ("requests", CLOSED), ("flows", CLUSTER))


@contextlib.asynccontextmanager
async def _all_up(site: Site) -> AsyncIterator[None]:
    await site.arrange()
    yield


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """One fault or planned move. Only connections through a node that loses power, or to its Pod, may break."""

    name: str
    summary: str
    act: Callable[[Site], Awaitable[float | None]]
    """Returns when the fault happened, in monotonic seconds, if that is not when it was called."""
    setting: Setting = _all_up
    """The state of the cluster before the clients start."""
    clients: Sequence[tuple[str, str]] = _BOTH_POLICIES
    """Modes of chaos/instruments/traffic.py, each with its Service."""
    source_ports: int = PORT_BLOCK
    """How many ports a client uses in turn."""
    clean_s: float = 1.5
    """The case ends after so long without a failure.

    75 requests miss one dead Pod of four less than once in 10^9 runs.
    """
    keeps_connections: bool = True
    """False where the relay cannot work. Connections may then be reset, but must not hang."""
    resets_within_s: float | None = None
    """Every connection must survive, or get its reset so soon after the fault.

    The idle ones send nothing in that time.
    """
    hang_s: float = traffic.HANG_S
    """A connection that sends waits so long for an answer or a reset."""
    pauses: bool = False
    """Requests may fail as after a loss of power, although every node stays on."""
    most_doomed: float = 1.0
    """The largest part of the open connections that may depend on a node that loses power."""
    shuts_out: bool = False
    """After the fault, every request and every connection must fail."""
    never: Mapping[str, Callable[[Site], Awaitable[int]]] = field(default_factory=dict)
    """Counts that must not grow, by name."""
    prelude: Sequence[Measure] = ()
    """The surveys that run beside the clients, before `act`. They may load or change the site."""
    surveys: Sequence[Measure] = ()
    """The surveys that run after the clients have ended. They too may change the site."""


# -- a node dies --------------------------------------------------------------------------------------------


async def owner_dies(site: Site) -> float:
    """Cut the owner's power."""
    return await site.power_off(site.owner)


async def other_dies(site: Site) -> float:
    """Cut the power of a node that is not the owner."""
    return await site.power_off(site.other)


async def _dies_without_api(site: Site, *, owner: bool) -> float:
    for node in site.up:
        await site.lab.disconnect(node, "mgmt")
    return await site.power_off(site.owner if owner else site.other)


@contextlib.asynccontextmanager
async def _reconnected_afterwards(site: Site) -> AsyncIterator[None]:
    await site.arrange()
    yield
    for node in site.up:
        await site.lab.connect(node, "mgmt")


async def _relaying_node_dies(site: Site) -> float:
    await maintain_owner(site)
    view = await site.stage.status(site.other)
    heir = view.owner(site.addresses[CLUSTER])
    return await site.power_off(next(node for node in site.up if node not in {site.owner, heir}))


# -- planned moves ------------------------------------------------------------------------------------------


async def _restart(site: Site) -> None:
    await renew_speaker(site.stage, site.owner)
    await site.settled()


async def _kill(site: Site) -> float:
    runs = len(site.lab.container_logs(site.owner, "speaker"))

    async def started_again() -> bool:
        return len(site.lab.container_logs(site.owner, "speaker")) > runs

    killed = await site.lab.kill(site.owner, "speaker")
    await until("the speaker is not started again", started_again, WITHIN_S)
    await site.settled()
    return killed


async def roll_speakers(site: Site) -> None:
    """Replace all speakers in turn."""
    await roll(site.stage, site.stage.daemon_set)
    await site.settled()


async def _restart_all(site: Site) -> None:
    await renew_speakers(site.stage, site.owner)
    await site.settled()


async def maintain_owner(site: Site) -> None:
    """Put the owner into maintenance."""
    await site.maintain(site.owner)
    await site.settled()


async def _back_to_normal(site: Site) -> None:
    await site.arrange()


@contextlib.asynccontextmanager
async def _owner_in_maintenance(site: Site) -> AsyncIterator[None]:
    await site.arrange(in_maintenance=[site.owner])
    yield


@contextlib.asynccontextmanager
async def _owner_off(site: Site) -> AsyncIterator[None]:
    await site.arrange(off=[site.owner])
    yield


@contextlib.asynccontextmanager
async def _owner_unknown(site: Site) -> AsyncIterator[None]:
    await site.arrange(off=[site.owner])
    speaker = (await site.stage.speaker_pods())[site.owner].metadata.name
    await site.lab.api.delete(f"/api/v1/nodes/{site.owner}")
    await site.lab.api.delete(
        f"/api/v1/namespaces/{install.NAMESPACE}/pods/{speaker}", gracePeriodSeconds="0"
    )
    yield


async def _pod_terminates(site: Site) -> None:
    (pod,) = site.pods_on(site.owner)
    await site.remove_pod(pod, grace_s=600)
    await site.settled()


# -- wrong verdicts, and networks on which the relay cannot work --------------------------------------------


async def _cut_ring(site: Site, *, everywhere: bool) -> None:
    nodes = site.up if everywhere else [site.other]

    async def given_up() -> bool:
        views = await site.stage.statuses(site.up)
        return all(not (set(nodes) - {node}) & set(view.alive) for node, view in views.items())

    for node in nodes:
        await ringport.block(site.stage, node)
    await until("the ring does not notice the cut", given_up, WITHIN_S)


async def _cut_ring_and_ping(site: Site, *, hooks: Sequence[str]) -> None:
    """A host firewall drops both in these chains. The node still forwards to its Pod."""

    async def given_up() -> bool:
        views = await site.stage.statuses([node for node in site.up if node != site.other])
        return all(site.other not in view.alive for view in views.values())

    matches = (
        *(f"meta l4proto {{ tcp, udp }} th {port} {ringport.RING_PORT}" for port in ("sport", "dport")),
        *(f"{icmp} type {{ echo-request, echo-reply }}" for icmp in ("icmp", "icmpv6")),
    )
    await _drop(site, site.other, hooks, matches)
    await until("the ring does not notice the cut", given_up, WITHIN_S)


async def _drop(site: Site, node: str, hooks: Sequence[str], matches: Sequence[str]) -> None:
    rules = "".join(f"{match} drop; " for match in matches)
    chains = "".join(f"chain {hook} {{ type filter hook {hook} priority 0; {rules}}}; " for hook in hooks)
    await awkward.run(site.lab, node, ["nft", f"table inet ringcut {{ {chains}}}"])


async def _shut_pods(site: Site) -> float:
    """Each node drops what it would forward to its own Pod, while both kinds of relaying go on."""
    await _relaying_node_dies(site)
    for node in site.up:
        plan = site.lab.plan.node(node)
        pods = (f"ip daddr {plan.pod_network}", f"ip6 daddr {plan.pod_network6}")
        await _drop(site, node, ["forward"], pods)
    shut = time.monotonic()
    if site.variant.relay != "off":
        before = {name: await site.relay_counter(name) for name in ("relayed", "second_choices")}

        async def relaying() -> bool:
            return all([await site.relay_counter(name) >= count + 20 for name, count in before.items()])

        await until("nothing is relayed", relaying, WITHIN_S)
    return shut


@contextlib.asynccontextmanager
async def _opened_afterwards(site: Site, setting: Setting = _all_up) -> AsyncIterator[None]:
    async with setting(site):
        yield
        for node in site.up:
            await awkward.run(site.lab, node, ["nft", "add table inet ringcut; delete table inet ringcut"])


async def _avoided_packets(site: Site) -> int:
    return await site.relay_counter("second_choices") + await site.relay_counter("dropped")


async def _deaths(site: Site) -> int:
    logs = (path for node in site.up for path in site.lab.container_logs(node, "speaker"))
    return sum(path.read_bytes().count(b'"memberDead"') for path in logs)


async def _flood(site: Site) -> None:
    await flood(site)


def _source_guard(node: NodePlan, services: Sequence[str]) -> str:
    ours = [str(node.address), str(node.pod_network), *(one for one in services if ":" not in one)]
    ours6 = [
        str(node.address6),
        str(node.pod_network6),
        "fe80::/10",
        "::",
        *(one for one in services if ":" in one),
    ]
    rule = f'add rule bridge guard in iifname "{node.data_port}"'
    return f"{rule} ip saddr != {{ {', '.join(ours)} }} drop\n{rule} ip6 saddr != {{ {', '.join(ours6)} }} drop\n"


@contextlib.asynccontextmanager
async def _sources_filtered(site: Site) -> AsyncIterator[None]:
    """The switch lets a node send only from its own addresses, its Pods' and the Services'."""
    await site.arrange()
    hops = site.stage.way.next_hops if site.stage.way else []
    rules = "".join(_source_guard(node, [*site.addresses.values(), *hops]) for node in site.lab.plan.nodes)
    chain = "add table bridge guard\nadd chain bridge guard in { type filter hook prerouting priority 0; }\n"
    await awkward.run(site.lab, SWITCH, ["nft", chain + rules])
    await site.neighbours_are("alive")
    yield
    await awkward.run(site.lab, SWITCH, ["nft", "delete table bridge guard"])


# -- releases -----------------------------------------------------------------------------------------------


async def delete_relay_tables(site: Site) -> None:
    """A cluster that never ran today's speakers has none of their rules."""
    tables = (
        f"{verb} table {family} vipring_relay" for family in ("ip", "ip6") for verb in ("add", "delete")
    )
    script = "; ".join(tables)
    for node in site.up:
        await awkward.run(site.lab, node, ["nft", script])


_PING_CUT: Final = Case(
    name="ping-cut",
    summary="a node's firewall drops the ring and ping, but its Pod is reachable",
    setting=_opened_afterwards,
    act=partial(_cut_ring_and_ping, hooks=("input", "output")),
    clients=_WITH_FLOWS,
    clean_s=3.0,
    never={"packets kept from a live Pod": _avoided_packets},
)
_ALL: Final = (
    Case(name="maintenance", summary="the owner goes into maintenance", act=maintain_owner),
    Case(
        name="maintenance-ends",
        summary="the owner's maintenance ends",
        setting=_owner_in_maintenance,
        act=_back_to_normal,
    ),
    Case(
        name="bulk",
        summary="a download and an upload of 1 GB each go through a maintenance",
        act=maintain_owner,
        clients=(("download", CLUSTER), ("upload", CLUSTER)),
    ),
    Case(name="pod-terminates", summary="the owner's Pod terminates and still serves", act=_pod_terminates),
    Case(name="restart", summary="the owner's speaker is restarted", act=_restart),
    Case(name="kill", summary="the owner's speaker is killed", act=_kill),
    Case(name="rolling-update", summary="all speakers are replaced in turn", act=roll_speakers),
    Case(name="restart-all", summary="all speakers are restarted at once", act=_restart_all),
    Case(
        name="other-dies",
        summary="a node that is not the owner loses power",
        act=other_dies,
        clients=_CLUSTER_ONLY,
    ),
    Case(
        name="owner-dies",
        summary="the owner loses power",
        act=owner_dies,
        clients=_CLUSTER_ONLY,
        resets_within_s=PATIENT_RESET_S,
    ),
    Case(
        name="node-returns", summary="the owner gets its power back", setting=_owner_off, act=_back_to_normal
    ),
    Case(
        name="new-node",
        summary="a new node joins and becomes the owner",
        setting=_owner_unknown,
        act=_back_to_normal,
    ),
    Case(
        name="other-dies-no-api",
        summary="another node loses power while no node reaches the API server",
        setting=_reconnected_afterwards,
        act=partial(_dies_without_api, owner=False),
        clients=_CLUSTER_ONLY,
    ),
    Case(
        name="owner-dies-no-api",
        summary="the owner loses power while no node reaches the API server",
        setting=_reconnected_afterwards,
        act=partial(_dies_without_api, owner=True),
        clients=_CLUSTER_ONLY,
        resets_within_s=PATIENT_RESET_S,
    ),
    Case(
        name="other-dies-same-ports",
        summary="another node loses power, and the client uses its ports again every 2 s",
        act=other_dies,
        clients=(("requests", CLUSTER),),
        source_ports=100,
        clean_s=4.0,
    ),
    Case(
        name="other-dies-udp",
        summary="another node loses power while new UDP flows start",
        act=other_dies,
        clients=(("requests", CLUSTER), ("flows", CLUSTER)),
    ),
    Case(
        name="relaying-node-dies",
        summary="a node loses power while connections are relayed to one in maintenance",
        act=_relaying_node_dies,
        clients=_CLUSTER_ONLY,
    ),
    Case(
        name="ring-cut",
        summary="one node is cut out of the ring, but still forwards",
        setting=_opened_afterwards,
        act=partial(_cut_ring, everywhere=False),
        clients=_WITH_FLOWS,
    ),
    Case(
        name="ring-cut-all",
        summary="every speaker takes all others for dead",
        setting=_opened_afterwards,
        act=partial(_cut_ring, everywhere=True),
        clients=_WITH_FLOWS,
    ),
    Case(
        name="filtered-ring-cut",
        summary="the same behind a switch that filters source addresses",
        setting=partial(_opened_afterwards, setting=_sources_filtered),
        act=partial(_cut_ring, everywhere=True),
    ),
    _PING_CUT,
    replace(
        _PING_CUT,
        name="one-way-cut",
        summary="its firewall drops them only on output",
        act=partial(_cut_ring_and_ping, hooks=("output",)),
    ),
    replace(
        _PING_CUT,
        name="filtered-ping-cut",
        summary="its firewall drops them only on input, behind a switch that filters source addresses",
        setting=partial(_opened_afterwards, setting=_sources_filtered),
        act=partial(_cut_ring_and_ping, hooks=("input",)),
    ),
    Case(
        name="pods-shut",
        summary="a FORWARD drop shuts all Pods while packets get second chances and second choices",
        setting=_opened_afterwards,
        act=_shut_pods,
        clients=(("requests", CLUSTER), ("connections", CLUSTER)),
        shuts_out=True,
    ),
    Case(
        name="ack-flood",
        summary="a client sends 10,000 bare ACKs a second",
        act=_flood,
        never={"false deaths": _deaths},
    ),
    Case(
        name="filtered-maintenance",
        summary="a maintenance behind a switch that filters source addresses",
        setting=_sources_filtered,
        act=maintain_owner,
        keeps_connections=False,
    ),
)
CASES: Final = {case.name: case for case in _ALL}
"""In an order in which each case leaves little to do for the next."""
