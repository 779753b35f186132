"""Faults of nodes, networks and processes. Each ends by itself, and raises AbsentError if its target is absent."""

import contextlib
import os
import signal
from collections.abc import AsyncIterator, Iterable
from typing import Final

import anyio
from msgspec.structs import replace

from chaos.lab.errors import LabError
from chaos.lab.network.switch import SWITCH
from chaos.lab.plan import API_PORT
from chaos.soak import processes
from chaos.soak.objects import NODES, SPARED
from chaos.soak.processes import AbsentError
from chaos.soak.site import Site
from chaos.soak.steps import Action, Step

_UNTIL_NOT_READY_S: Final = 55.0
"""After so long, Kubernetes has noticed that a node is off."""
_UNTIL_YIELD_S: Final = 10.0
"""After so long, a node with heavy packet loss has left its addresses to the others."""
_SPARED_FROZEN_S: Final = 4.0


async def _filter(site: Site, seconds: float, family: str, **rules: str) -> None:
    """Give the switch these rules for a while. Each keyword is a hook."""
    table = f"{family} fault{next(site.numbers)}"
    chains = "".join(
        f"chain at_{hook} {{ type filter hook {hook} priority -250; {rule}; }}\n"
        for hook, rule in rules.items()
    )
    await site.shell(SWITCH, f"nft 'table {table} {{\n{chains}}}'")
    await anyio.sleep(seconds)
    await site.shell(SWITCH, f"nft delete table {table}")


def _ports(site: Site, nodes: Iterable[str], networks: str = "data") -> str:
    plans = [site.lab.plan.node(node) for node in nodes]
    names = [each.data_port for each in plans if networks != "mgmt"]
    names += [each.mgmt_port for each in plans if networks != "data"]
    return "{ " + ", ".join(f'"{name}"' for name in names) + " }"


async def _drop(site: Site, seconds: float, match: str) -> None:
    await _filter(
        site, seconds, "bridge", prerouting=f"iifname {match} drop", postrouting=f"oifname {match} drop"
    )


async def _power_cut(site: Site, step: Step) -> None:
    async with site.locks[step.target]:
        await site.lab.power_off(step.target)
        await anyio.sleep(_UNTIL_NOT_READY_S if step.kind == "long" else step.seconds)
        site.booted_at[step.target] = await site.lab.power_on(step.target)


async def _pause(site: Site, step: Step) -> None:
    # The end of a pause would also wake a frozen kube-proxy.
    async with site.locks[step.target], site.locks[f"kube-proxy {step.target}"]:
        await site.lab.pause(step.target, step.seconds)


async def _frozen_node(site: Site, step: Step) -> None:
    async with site.locks[step.target], site.locks[f"kube-proxy {step.target}"]:
        await site.lab.freeze(step.target)
        await anyio.sleep(_UNTIL_NOT_READY_S if step.kind == "long" else step.seconds)
        await site.lab.thaw(step.target)


async def _link_down(site: Site, step: Step) -> None:
    port = site.lab.plan.node(step.target).data_port
    await site.shell(SWITCH, f"ip link set {port} down")
    await anyio.sleep(step.seconds)
    await site.shell(SWITCH, f"ip link set {port} up")


async def _cut(site: Site, step: Step) -> None:
    await _drop(site, step.seconds, _ports(site, [step.target], step.kind))


async def _loss(site: Site, step: Step) -> None:
    await _drop(site, step.seconds, f"{_ports(site, [step.target])} numgen random mod 100 < {step.kind}")


async def _heavy_loss(site: Site, step: Step) -> None:
    await _loss(site, replace(step, seconds=_UNTIL_YIELD_S + step.seconds))


async def _partition(site: Site, step: Step) -> None:
    nodes = step.target.split(",")
    inside = _ports(site, nodes)
    outside = _ports(site, [each for each in NODES if each not in nodes])
    ways = {"out": f"iifname {inside} oifname {outside}", "in": f"iifname {outside} oifname {inside}"}
    rules = [f"{match} drop" for way, match in ways.items() if step.kind in (way, "both")]
    await _filter(site, step.seconds, "bridge", forward="; ".join(rules))


async def _switch_restart(site: Site, step: Step) -> None:
    if step.kind == "silent":
        # The lab's own filter would let a node that is off return with the switch.
        await _drop(site, step.seconds, _ports(site, NODES))
    else:
        await site.lab.restart_switch(step.seconds, keep_carrier=False)


async def _kill(site: Site, step: Step) -> None:
    os.kill(processes.find(site.lab, step.target, step.kind), signal.SIGKILL)


async def _terminate(site: Site, step: Step) -> None:
    os.kill(processes.find(site.lab, step.target, step.kind), signal.SIGTERM)


async def _freeze(site: Site, step: Step) -> None:
    with processes.frozen(processes.find(site.lab, step.target, step.kind)):
        await anyio.sleep(step.seconds)


async def _replica(site: Site, step: Step) -> None:
    """Kill or freeze a controller or a reporter. On the spared node it is only frozen."""
    role, _, how = step.kind.partition(" ")
    running = (node for node in (step.target, *NODES[::-1]) if role in processes.on_node(site.lab, node))
    if (node := next(running, None)) is None:
        raise AbsentError(f"no {role} runs")
    found = replace(step, kind=role, target=node)
    if node == SPARED:
        # Longer freezes could add up to three failed liveness probes.
        await _freeze(site, replace(found, seconds=min(step.seconds, _SPARED_FROZEN_S)))
    else:
        await (_kill if how == "killed" else _freeze)(site, found)


async def _api_outage(site: Site, step: Step) -> None:
    if step.kind == "restart":
        async with site.locks["api"]:
            await site.lab.operate_control_plane("restart_api")
    else:
        # It hits only the nodes, so the round's changes go on.
        verdict = "drop" if step.kind == "silent" else "reject with tcp reset"
        await _filter(site, step.seconds, "ip", input=f'iifname != "lo" tcp dport {API_PORT} {verdict}')


@contextlib.asynccontextmanager
async def kube_proxy_hangs(site: Site, node: str) -> AsyncIterator[None]:
    """Freeze a node's kube-proxy, and restart it afterwards."""
    async with site.locks[f"kube-proxy {node}"]:
        with processes.frozen(processes.find(site.lab, node, "kube-proxy")):
            yield
            # A node that is off by now starts a new one anyway.
            with contextlib.suppress(LabError):
                await site.lab.kill(node, "kube-proxy", signal.SIGTERM)


async def _kube_proxy(site: Site, step: Step) -> None:
    async with kube_proxy_hangs(site, step.target):
        if step.kind == "flushed":
            await site.shell(step.target, "nft flush ruleset")
        await anyio.sleep(step.seconds)


async def _flush(site: Site, step: Step) -> None:
    commands = {"conntrack": "conntrack --flush", "relay": "nft delete table ip vipring_relay"}
    if step.kind == "relay" and "ip vipring_relay" not in await site.shell(step.target, "nft list tables"):
        raise AbsentError(f"{step.target} has no table of the relay")
    await site.shell(step.target, commands[step.kind])


async def _router(site: Site, step: Step) -> None:
    router = site.lab.routers["frr"]
    async with site.locks["router"]:
        if step.kind == "cleared":
            if (peer := site.lab.node_address(step.target)) not in await router.sessions():
                raise AbsentError(f"{step.target} has no session")
            await router.clear(peer)
        elif step.kind == "restart":
            await router.stop()
            await anyio.sleep(step.seconds)
            await router.start()
        else:
            router.signal(signal.SIGSTOP)
            try:
                await anyio.sleep(step.seconds)
            finally:
                router.signal(signal.SIGCONT)


_PARTS: Final = ("speaker", "speaker", "arp", "ndp", "relay", "relay")
FAULTS: Final = {
    "power-cut": Action(_power_cut, 7, "mortal", ("",) * 15 + ("long",)),
    "pause": Action(_pause, 6, "node"),
    "frozen-node": Action(_frozen_node, 4, "mortal", ("",) * 7 + ("long",)),
    "link-down": Action(_link_down, 5, "node"),
    "cut": Action(_cut, 4, "node", ("data", "mgmt", "both")),
    "loss": Action(_loss, 2, "node", ("20", "50")),
    "heavy-loss": Action(_heavy_loss, 3, "node", ("30", "60")),
    "partition": Action(_partition, 6, "nodes", ("both", "in", "out")),
    "switch-restart": Action(_switch_restart, 2, "", ("silent", "no-carrier")),
    "kill": Action(_kill, 8, "mortal", _PARTS, lasts=False),
    "terminate": Action(_terminate, 2, "mortal", ("speaker",), lasts=False),
    "freeze": Action(_freeze, 7, "mortal", _PARTS),
    "controller": Action(_replica, 4, "node", ("controller killed", "controller frozen")),
    "api-outage": Action(_api_outage, 5, "", ("restart", "silent", "refused", "refused")),
    "kube-proxy": Action(_kube_proxy, 5, "node", ("frozen", "flushed")),
    "flush": Action(_flush, 3, "node", ("conntrack", "relay"), lasts=False),
    "router": Action(_router, 4, "node", ("cleared", "restart", "frozen"), routed=True),
    "kill-bfd": Action(_kill, 1, "mortal", ("bfd",), lasts=False, routed=True),
    "reporter": Action(_replica, 3, "node", ("reporter killed", "reporter frozen"), routed=True),
}
