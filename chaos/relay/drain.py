"""What the cases of `--cordon-is-maintenance` in nodes.py do: set the flag, cordon nodes, and drain and reboot one."""

import contextlib
import itertools
import sys
from collections.abc import AsyncIterator
from typing import Final

import anyio

from chaos.errors import ChaosError
from chaos.instruments import backend, running, timed_downloads
from chaos.kubectl import Kubectl
from chaos.relay.cases import Setting
from chaos.relay.site import CLUSTER, LOCAL, PORT_BLOCK, PORT_SHIFT, WITHIN_S, Site
from chaos.scenarios.acts.pods import speakers_rolled
from chaos.stage import until

GRACE_S: Final = 10
"""An evicted backend serves for so long after SIGTERM."""
REBOOT_AFTER_S: Final = 10.0
_FLAG: Final = "--cordon-is-maintenance"
_RECORDS: Final = "timed-downloads"

_numbers: Final = itertools.count()


# -- the flag, and cordons ----------------------------------------------------------------------------------


async def _set_flag(site: Site, *, on: bool) -> None:
    pods = (await site.stage.speaker_pods()).values()
    if any((_FLAG in pod.spec.containers[0].args) != on for pod in pods):
        await site.helm.upgrade(f"--set=speaker.cordonIsMaintenance={str(on).lower()}", "--wait")
        await speakers_rolled(site.stage)


@contextlib.asynccontextmanager
async def without_flag(site: Site) -> AsyncIterator[None]:
    """All nodes are up, and no speaker has the flag."""
    await site.arrange()
    await _set_flag(site, on=False)
    await site.settled()
    yield


@contextlib.asynccontextmanager
async def with_flag(site: Site, *, spread: bool = False) -> AsyncIterator[None]:
    """All nodes are up, and all speakers have the flag. Afterwards no node is cordoned."""
    await site.arrange()
    await _set_flag(site, on=True)
    await site.arrange()
    if spread:
        await site.annotate(spread=True)
    yield
    await _uncordon_all(site)


@contextlib.asynccontextmanager
async def owner_cordoned(site: Site, setting: Setting = without_flag) -> AsyncIterator[None]:
    """The owner is cordoned, and keeps its addresses."""
    async with setting(site):
        await site.stage.cordon(site.owner, True)
        await site.settled()
        yield
        await _uncordon_all(site)


async def _uncordon_all(site: Site) -> None:
    for node in site.up:
        await site.stage.cordon(node, False)
    site.in_maintenance.clear()


async def turn_flag_on(site: Site) -> None:
    """Roll the flag out, which moves the addresses off the cordoned owner."""
    await _set_flag(site, on=True)
    site.in_maintenance.add(site.owner)
    await site.settled()


async def cordon_all(site: Site) -> None:
    """Cordon one node after the other, the owner first. With the last one, the addresses return to the owner."""
    for node in _owner_first(site):
        await site.stage.cordon(node, True)
        site.in_maintenance.add(node)
        if site.in_maintenance == set(site.up):
            site.in_maintenance.clear()
        await site.settled()


def _owner_first(site: Site) -> list[str]:
    return sorted(site.stage.nodes, key=lambda node: node != site.owner)


# -- a drain and a reboot -----------------------------------------------------------------------------------


async def drain_and_reboot(site: Site, *, place: int) -> None:
    """Drain one node, cut its power, boot it, uncordon it, and give it a new Pod. `place` 0 is the owner."""
    node = _owner_first(site)[place]
    kubectl = Kubectl(site.stage, lambda _: None)
    if not kubectl.installed:
        raise ChaosError("kubectl is not installed; install it with: apt-get install kubernetes-client")
    async with _downloading(site):
        site.in_maintenance.add(node)
        for name in site.pods_on(node):
            del site.pods[name]
            site.exited.add(name)
        # The backends belong to no controller, hence --force.
        options = "--ignore-daemonsets", "--delete-emptydir-data", "--force", f"--grace-period={GRACE_S}"
        await kubectl.run("drain", node, *options, f"--timeout={WITHIN_S:g}s")
        await anyio.sleep(REBOOT_AFTER_S)
        await site.power_off(node)
        await site.stage.ring_is(site.up, WITHIN_S)
        await site.power_on(node)
        await site.settled()
        await kubectl.run("uncordon", node)
        site.in_maintenance.remove(node)
        await site.add_pods([node])
        await site.settled()


class _Downloads(running.Instrument):
    _stop_within_s = 2 * (timed_downloads.DOWNLOAD_S + timed_downloads.STALL_S)


@contextlib.asynccontextmanager
async def _downloading(site: Site) -> AsyncIterator[None]:
    """Downloads of all ages are under way from both Services."""
    run = site.lab.client_exec if site.stage.way is None else site.lab.far_client_exec
    clients: list[_Downloads] = []
    with contextlib.ExitStack() as stack:
        for service in (CLUSTER, LOCAL):
            path = site.lab.run_dir / f"{_RECORDS}-{next(_numbers)}-{service}.txt"
            first = site.take_ports()
            target = site.addresses[service], PORT_SHIFT + backend.BULK_PORT
            words = *target, "--ports", first, first + PORT_BLOCK, "--out", path
            process = await run([sys.executable, "-I", "-S", timed_downloads.__file__, *map(str, words)])
            clients.append(_Downloads("download client", process, path))
            stack.callback(clients[-1].kill)

        async def one_is_over() -> bool:
            return all(client.lines() for client in clients)

        await until("no download ends", one_is_over, WITHIN_S)
        yield
        async with anyio.create_task_group() as tasks:
            for client in clients:
                tasks.start_soon(client.stop)


async def broken_downloads(site: Site) -> int:
    """How many downloads have broken in this lab so far."""
    records = (path.read_text(encoding="utf-8") for path in site.lab.run_dir.glob(f"{_RECORDS}-*"))
    return sum(line != timed_downloads.OK for record in records for line in record.splitlines())
