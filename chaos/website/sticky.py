"""Sticky sessions, by Traefik's cookie and through a ClusterIP, while a node with one of their Pods pauses or dies.

All functions raise ChaosError, LabError or ClusterError.
"""

import contextlib
import time
from collections.abc import AsyncIterator, Sequence
from typing import Final

from chaos.errors import ChaosError
from chaos.instruments.webclient import Client
from chaos.stage import until
from chaos.website import acts, clients, objects, steering
from chaos.website.clients import Request
from chaos.website.objects import AFFINITY, CALLER, COOKIE, LOCAL
from chaos.website.results import Count, Result, Time
from chaos.website.site import OWNER, WITHIN_S, Site, add_addresses, entrance

SESSIONS: Final = 30
"""Of each kind."""
NODE: Final = "n2"
"""It fails. The sessions enter the cluster on the other nodes."""
_KINDS: Final = {COOKIE: Time.COOKIE_SESSIONS, AFFINITY: Time.AFFINITY_SESSIONS}
_PORTS: Final = 500
_FIRST_PORT: Final = 2000
_SOURCES: Final = range(100, 250, SESSIONS)
"""Each death gets a new block of source addresses, because affinity keeps the earlier ones on the surviving nodes."""


async def pause(site: Site, *, seconds: float) -> Result:
    """The node's other Pods must get their marks, because otherwise the case shows nothing.

    So etcd's leader is elsewhere.
    """
    await _prepare(site)
    await steering.move_etcd_leader(site.lab, OWNER)
    async with _sessions(site) as running, acts.recorded(site) as changes:
        site.ring_is_fresh = False
        paused_at = await site.lab.pause(NODE, seconds)
        counts = await _until_recovered(running, paused_at)
    return Result(counts=counts | acts.mark_counts(changes, NODE, len(site.layout.marked_apps)))


async def death(site: Site) -> Result:
    """The node dies with etcd's leader, and with the API server of the other Traefiks."""
    await _prepare(site)
    await steering.steer(site, NODE)
    async with _sessions(site) as running:
        cut = await site.power_off(NODE)
        counts = await _until_recovered(running, cut)
        requests = running.requests()
    times = {
        column: max(_answered_after_s(requests, name, cut) for name in running.names if name.startswith(kind))
        for kind, column in _KINDS.items()
    }
    return Result(times, counts)


def _answered_after_s(requests: Sequence[Request], session: str, cut: float) -> float:
    answers = (one for one in requests if one.client == session and one.started > cut and not one.outcome)
    return round(min(one.started + (one.waited or 0) for one in answers) - cut, 3)


async def _prepare(site: Site) -> None:
    await site.start_afresh()
    await site.lab.apply(objects.sticky_applications(site.layout.nodes))

    async def served() -> bool:
        return {len(await site.stage.ready_nodes(kind)) for kind in _KINDS} == {site.layout.nodes}

    await until("some Pods of the sticky sessions are no ready endpoints", served, WITHIN_S)
    await site.boot_and_settle()


@contextlib.asynccontextmanager
async def _sessions(site: Site) -> AsyncIterator[clients.Clients]:
    lab = site.lab
    caller = await site.pod(CALLER, lab.nodes[-1])
    cluster_ip = await site.cluster_ip(AFFINITY)
    block = _SOURCES[site.deaths % len(_SOURCES)]
    sources = [str(lab.plan.nodes[-1].pod_network[block + n]) for n in range(SESSIONS)]
    await add_addresses(caller, sources)

    def session(kind: str, number: int, address: str, source: str = "") -> Client:
        first = _FIRST_PORT + number * _PORTS
        return Client(
            f"{kind} {number}",
            address,
            source_ports=(first, first + _PORTS),
            sources=(source,),
            host=objects.host(kind),
            per_s=2,
            patient=True,
            session=True,
        )

    places = {
        "outside": (site.outside, [session(COOKIE, n, site.addresses[LOCAL]) for n in range(SESSIONS)]),
        "pod": (entrance(caller), [session(AFFINITY, n, cluster_ip, one) for n, one in enumerate(sources)]),
    }
    doomed = {(await site.pod(kind, NODE)).metadata.name for kind in _KINDS}
    async with clients.running(lab.run_dir, places) as running:
        began = time.monotonic()
        if not await running.clean_for(2.0, since=began, until=began + WITHIN_S):
            raise ChaosError("requests fail before the fault")
        if unused := doomed - {one.pod for one in running.requests()}:
            raise ChaosError(f"no session has reached {', '.join(sorted(unused))}")
        yield running


async def _until_recovered(running: clients.Clients, fault: float) -> dict[Count, int]:
    if not await running.clean_for(acts.CLEAN_S, since=time.monotonic(), until=fault + acts.GIVE_UP_S):
        raise ChaosError("some sessions do not recover")
    requests = running.requests()
    pods = [{one.pod for one in requests if one.client == name and not one.outcome} for name in running.names]
    return {
        Count.MOVED: sum(len(each) > 1 for each in pods),
        Count.ERRORS: sum(clients.outage(requests, name, fault).patient_failed for name in running.names),
    }
