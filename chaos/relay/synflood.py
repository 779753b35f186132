"""A flood of SYNs at a Service of a second namespace, which fills that namespace's client list. IPv4 only."""

import contextlib
import re
import sys
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Final

from chaos.errors import ChaosError
from chaos.instruments import backend, synflood
from chaos.lab.network import awkward
from chaos.lab.network.switch import SWITCH
from chaos.relay.cases import Setting
from chaos.relay.processes import speaker_processes
from chaos.relay.site import LOCAL, PORT_SHIFT, SPARE, WITHIN_S, Site, pod_object, service_object
from chaos.relay.surveys import Growth
from chaos.stage import until

_NAMESPACE: Final = "flooded"
_PORT: Final = PORT_SHIFT + backend.LINE_PORT
_ROUTE: Final = ("blackhole", str(synflood.SOURCES))


@contextlib.asynccontextmanager
async def with_target(site: Site, setting: Setting) -> AsyncIterator[None]:
    """The owner also announces that Service. The router discards all answers to the flood."""
    address = site.addresses[SPARE]
    # With policy Cluster, the owner would run out of ports for its SNAT.
    service = service_object(LOCAL, address, site.variant, _NAMESPACE)
    pods = {f"backend-{node}": node for node in site.stage.nodes}

    async def answers() -> bool:
        connect = ["timeout", "1", "bash", "-c", f": > /dev/tcp/{address}/{_PORT}"]
        owners = {view.owner(address) for view in (await site.stage.statuses(site.up)).values()}
        return owners == {site.owner} and (await site.lab.run(site.client.name, connect))[0] == 0

    async with setting(site):
        await site.lab.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": _NAMESPACE}})
        await site.lab.apply(
            [service, *(pod_object(*each, site.variant, _NAMESPACE) for each in pods.items())]
        )
        await until("the second namespace's Service does not answer", answers, WITHIN_S)
        await awkward.run(site.lab, SWITCH, ["ip", "route", "replace", *_ROUTE])
        yield
        await site.lab.api.delete(f"/api/v1/namespaces/{_NAMESPACE}/services/{LOCAL}")
        for name in pods:
            await site.lab.api.delete(f"/api/v1/namespaces/{_NAMESPACE}/pods/{name}", gracePeriodSeconds="0")


def _resident_kb(pid: int) -> int:
    return int(Path(f"/proc/{pid}/status").read_text(encoding="ascii").partition("VmRSS:")[2].split()[0])


async def _listed(site: Site, node: str) -> int:
    _, table = await site.lab.run(node, ["nft", "--numeric", "--stateless", "list table ip vipring_relay"])
    lists = re.findall(r"set clients_\d+ \{.*?elements = \{(.*?)\}", table, re.DOTALL)
    return max((elements.count(",") + 1 for elements in lists), default=0)


async def flood(site: Site) -> Growth:
    """Send one flood. Raises ChaosError, and OSError if a process has ended meanwhile."""
    before = {pid: _resident_kb(pid) for node in site.up for pid in speaker_processes(site, node)}
    command = [sys.executable, "-I", "-S", synflood.__file__, site.addresses[SPARE], str(_PORT)]
    began = time.monotonic()
    code, output = await site.lab.run(site.client.name, command)
    if code != 0:
        raise ChaosError(f"the flood failed: {output.strip()}")
    seconds = time.monotonic() - began
    most_kb = max(_resident_kb(pid) - kb for pid, kb in before.items())
    listed = max([await _listed(site, node) for node in site.up])
    views = (await site.stage.statuses(site.up)).values()
    size = max(each.size for view in views for each in view.relay.client_lists)
    return Growth(synflood.SYNS, seconds, len(before), most_kb, listed, size)
