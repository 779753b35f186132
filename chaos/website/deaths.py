"""A power cut or a pause in the ordinary cluster, and what its sites and its open connections notice.

All functions raise ChaosError, LabError or ClusterError.
"""

import contextlib
import time
from collections.abc import AsyncIterator, Mapping
from typing import Final

import anyio
import msgspec

from chaos.instruments import running as instruments
from chaos.instruments import tiers, traffic
from chaos.instruments.heldconnections import Connection
from chaos.instruments.traffic_figures import TrafficRecord
from chaos.instruments.webclient import Client
from chaos.stage import until
from chaos.website import acts, clients, forecasts, held, metrics, objects, steering
from chaos.website.clients import REUSING, TO_CLUSTER_IP, Outage
from chaos.website.objects import APP, BACK, CALLER, FRONT, SITES
from chaos.website.results import Count, Result, Time, patient
from chaos.website.site import OWNER, WITHIN_S, Site, entrance

GIVE_UP_S: Final = 45.0
"""Without resets, some connections hang for many minutes."""
REUSED_PORTS: Final = 100
_PORTS: Final = range(2000, 32000, 10_000)
"""Deaths take turns with these blocks of source ports.

A failed SYN leaves a conntrack entry for two minutes.
"""
_KEPT_PORTS: Final = range(61_000, 65_000, 1000)
"""The blocks of source ports of the connections through an owner. They are above those that the kernel chooses."""
_AFTER_PAUSE_S: Final = 20.0
"""By then, TCP has retransmitted, and a grace period of 30 s would have ended."""


async def worst_death(site: Site, *, traefik_flags: tuple[str, ...] = ()) -> Result:
    """The owner dies with etcd's leader, and with the API server of the other Traefiks."""
    await _prepare(site, traefik_flags)
    rows = (await forecasts.take(site.lab.kubeconfig, OWNER)).by_name()
    await steering.steer(site, OWNER)
    result = await _play_death(site, OWNER, steered=True)
    classes = {name: rows[objects.host(name)].today.outage for name in SITES}
    return msgspec.structs.replace(result, times=result.times | forecasts.compared(classes, result.outages))


async def random_death(site: Site) -> Result:
    """Any node dies, with whatever it happens to have."""
    await _prepare(site, ())
    node = site.rng.choice(site.lab.nodes)
    print(f"  VIPRING_SEED={site.seed} has chosen {node}", flush=True)
    result = await _play_death(site, node, steered=False)
    return msgspec.structs.replace(result, note=f"{result.note} (seed {site.seed})")


async def death_with_clients(site: Site) -> Result:
    """`worst_death`, while 100 connections lead through the owner."""
    await _prepare(site, ())
    await steering.steer(site, OWNER)
    async with _through(site, OWNER, _KEPT_PORTS[0]) as client:
        result = await _play_death(site, OWNER, steered=True)

        async def all_ended() -> bool:
            ended = len(client.record().connections)
            return ended == traffic.CONNECTIONS or time.monotonic() > site.last_cut + GIVE_UP_S

        await until("connections stay open", all_ended, WITHIN_S)
        # Whatever is still open has hung until now.
        await client.stop()
    return msgspec.structs.replace(result, times=result.times | hang_times(client.record(), site.last_cut))


async def pause(site: Site, *, seconds: float) -> Result:
    """The owner pauses. Connections lead through it, through another owner, and from other nodes to its Pods."""
    await _prepare(site, ())
    doomed = await _pods_on(site, OWNER)
    caller = entrance(await site.pod(CALLER, site.lab.nodes[-1]))
    holders = [(caller, await _inside(site, doomed)), (site.outside, _outside(site, OWNER, doomed))]
    async with (
        _through(site, OWNER, _KEPT_PORTS[1]) as own,
        _through(site, site.other_owner(OWNER), _KEPT_PORTS[2]) as other,
        held.holding(site.lab.run_dir, holders) as holding,
        acts.recorded(site) as changes,
    ):
        site.ring_is_fresh = False
        paused_at = await site.lab.pause(OWNER, seconds)
        print(f"  {OWNER} was paused at {acts.wall_clock(paused_at)}", flush=True)
        await anyio.sleep(_AFTER_PAUSE_S)
        await site.boot_and_settle()
        broken = list(holding.ends())
        await own.stop()
        await other.stop()
    kept = [*own.record().connections, *other.record().connections]
    broken += [f"port {one.port}: {one.error}" for one in kept if one.error]
    counts = {Count.OPEN: len(kept) + len(holding.names), Count.BROKEN: len(broken)}
    return Result(
        counts=counts | acts.mark_counts(changes, OWNER, len(site.layout.marked_apps)), note=", ".join(broken)
    )


@contextlib.asynccontextmanager
async def _through(site: Site, owner: str, first_port: int) -> AsyncIterator[instruments.Traffic]:
    """Busy and idle connections from outside through an owner to the Pods of all nodes."""
    client = await instruments.start_traffic(
        site.lab.client_exec,
        site.lab.run_dir / f"connections-{first_port}.jsonl",
        "connections",
        site.spare_addresses[objects.entrances(owner)[1]],
        80,
        range(first_port, first_port + _KEPT_PORTS.step),
        http=True,
        hang_s=GIVE_UP_S,
    )

    async def opened() -> bool:
        return client.record().ready

    try:
        await until("the connections do not open", opened, WITHIN_S)
        yield client
    finally:
        client.kill()


def hang_times(record: TrafficRecord, cut: float) -> dict[Time, float]:
    """When the last busy and the last idle connection have ended."""
    return {
        kind: round(max(one.ended for one in record.connections if one.busy == busy) - cut, 3)
        for kind, busy in ((Time.OWNERS_BUSY, True), (Time.OWNERS_IDLE, False))
    }


async def _pods_on(site: Site, node: str) -> dict[str, str]:
    return {app: (await site.pod(app, node)).metadata.name for app in (APP, BACK)}


async def _prepare(site: Site, traefik_flags: tuple[str, ...]) -> None:
    await site.start_afresh()
    await site.set_traefik_flags(traefik_flags)
    await site.boot_and_settle()


async def _play_death(site: Site, node: str, *, steered: bool) -> Result:
    lab = site.lab
    survivors = [other for other in lab.nodes if other != node]
    doomed = await _pods_on(site, node)
    caller = entrance(await site.pod(CALLER, survivors[-1]))
    for other in survivors:
        front = (await site.pod(FRONT, other)).status.pod_ip
        await steering.fetch(lab, other, f"http://{front}:{tiers.HTTP_PORT}/tie/{doomed[BACK]}")
    first_port = _PORTS[site.deaths % len(_PORTS)]
    senders = {
        "outside": (site.outside, clients.of_sites(site, (FRONT, *SITES), first_port, 1000)),
        "pod": (caller, _pod_clients(await site.cluster_ip(APP), first_port)),
    }
    holders = [(caller, await _inside(site, doomed)), (site.outside, _outside(site, node, doomed))]
    async with (
        clients.running(lab.run_dir, senders) as running,
        held.holding(lab.run_dir, holders) as holding,
        acts.recorded(site) as changes,
    ):
        await acts.warm_up(running, {name: doomed[BACK if name == FRONT else APP] for name in running.names})
        before = await metrics.resets(site, survivors)
        note = await steering.describe(site, node, steered=steered)
        holding.require_open()
        cut = await site.power_off(node)
        print(f"  {node} lost power at {acts.wall_clock(cut)}", flush=True)

        async def all_ended() -> bool:
            return set(holding.ends()) == holding.names or time.monotonic() > cut + GIVE_UP_S

        await until("connections stay open", all_ended, WITHIN_S)
        clean = await running.clean_for(acts.CLEAN_S, since=cut, until=cut + GIVE_UP_S)
        ends = holding.ends()
        watched_s = time.monotonic() - cut
        outages = {name: clients.outage(running.requests(), name, cut) for name in running.names}
    hangs = {
        Time(name): round(ends[name].at - cut if name in ends else watched_s, 3) for name in holding.names
    }
    counts = acts.mark_counts(changes, node, len(site.layout.marked_apps))
    counts[Count.CUT_SHORT] = int(not clean or set(ends) != holding.names)
    counts[Count.COUNTED] = metrics.increase(before, await metrics.resets(site, survivors))
    counts[Count.UNRECORDED] = int(not await metrics.in_timeline(site, node, counts[Count.COUNTED]))
    counts[Count.UNMARKED_EARLY] = len(changes.unmarked())
    seen = patient(outages[name] for name in (FRONT, *SITES))
    times = request_times(outages) | seen.times | dict(sorted(hangs.items()))
    return Result(times | acts.mark_times(changes, node, cut), counts | seen.counts, outages, note=note)


def request_times(outages: Mapping[str, Outage]) -> dict[Time, float]:
    """For how long each kind of request has failed."""
    fresh_s = outages[TO_CLUSTER_IP].seconds
    return {
        Time.SITES: max(outages[name].seconds for name in SITES),
        Time.TWO_TIERS: outages[FRONT].seconds,
        Time.FRESH_PORTS: fresh_s,
        Time.REUSED_PORTS: round(outages[REUSING].seconds - fresh_s, 3),
    }


def _pod_clients(cluster_ip: str, first_port: int) -> list[Client]:
    fresh = first_port + REUSED_PORTS
    return [
        Client(REUSING, cluster_ip, source_ports=(first_port, fresh)),
        Client(TO_CLUSTER_IP, cluster_ip, source_ports=(fresh, first_port + _PORTS.step)),
    ]


async def _inside(site: Site, doomed: Mapping[str, str]) -> list[Connection]:
    return [
        Connection(Time.GRPC, "grpc", await site.cluster_ip(BACK), tiers.GRPC_PORT, doomed[BACK]),
        Connection(Time.POOLED, "pooled", await site.cluster_ip(APP), tied_to=doomed[APP]),
    ]


def _outside(site: Site, node: str, doomed: Mapping[str, str]) -> list[Connection]:
    """These enter at an owner that survives. With BGP, no address has an owner."""
    if site.layout.bgp:
        return []
    traefik, direct = (site.spare_addresses[name] for name in objects.entrances(site.other_owner(node)))
    return [
        Connection(Time.WEBSOCKET, "websocket", traefik, tied_to=doomed[BACK], host=objects.host(BACK)),
        Connection(Time.SILENT, "idle", direct, tied_to=doomed[APP]),
    ]
