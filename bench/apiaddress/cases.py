"""The faults. Each case begins in a settled cluster, and undoes its fault at the end."""

import contextlib
import json
import signal
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Final

import anyio

from bench.apiaddress.results import VIPRING
from bench.apiaddress.trial import ADDRESS, OWNER, SERVERS, SUCCESSOR, WITHIN_S, WORKER, Trial, pages_objects
from chaos import install
from chaos.lab.apiserver.store import SERVICE_NETWORK
from chaos.lab.plan import API_PORT, CLIENT

_SERVER: Final = "kube-apiserver"
_WATCH_S: Final = 20.0
"""How long a fault lasts. Both addresses work again well within that time."""
_NODE_GRACE_S: Final = 55.0
"""Longer than Kubernetes takes to find a silent kubelet's Node not ready."""
_ETCD_CUT: Final = "type filter hook input priority 0; tcp dport 2380 drop; tcp sport 2380 drop;"
_MAINTENANCE: Final = "vipring.io/maintenance"


@contextlib.asynccontextmanager
async def _chain(trial: Trial, nodes: Sequence[str], text: str) -> AsyncIterator[None]:
    """Give these nodes one more nftables chain, until the block ends."""
    for node in nodes:
        await trial.run(node, "nft", f"table ip bench {{ chain bench {{ {text} }}; }}")
    yield
    for node in nodes:
        await trial.run(node, "nft", "delete table ip bench")


async def _watch_through_owner(trial: Trial) -> None:
    """Lead the watches of the owner and its successor to the owner's server. kube-proxy does that one time in three."""
    cluster_ip = str(SERVICE_NETWORK[1])
    server = f"{trial.lab.node_address(OWNER)}:{API_PORT}"
    rule = f"type nat hook output priority -150; ip daddr {cluster_ip} tcp dport 443 dnat to {server};"
    async with _chain(trial, (OWNER, SUCCESSOR), rule):
        for node in (OWNER, SUCCESSOR):
            await trial.run(node, "ss", "--kill", "dst", cluster_ip)
        await anyio.sleep(6)


async def power(trial: Trial) -> None:
    """The owner loses power."""
    async with trial.measure("The owner loses power") as result:
        await trial.lab.power_off(OWNER)
        await anyio.sleep(_WATCH_S)
    result.expect_no_later()
    await trial.lab.power_on(OWNER)


async def crash(trial: Trial) -> None:
    """The owner's API server is killed, and stays down."""
    await _watch_through_owner(trial)
    async with trial.measure("The owner's API server crashes") as result:
        await trial.lab.stop_daemon(OWNER, _SERVER)
        await anyio.sleep(_WATCH_S)
    result.expect_no_later()
    await trial.lab.start_daemon(OWNER, _SERVER)


async def etcd(trial: Trial) -> None:
    """The owner's etcd is cut off from the others."""
    await _watch_through_owner(trial)
    async with _chain(trial, [OWNER], _ETCD_CUT), trial.measure("The owner's server loses etcd") as result:
        await anyio.sleep(_WATCH_S)
    result.expect_no_later()


async def all_etcd(trial: Trial) -> None:
    """All members of etcd are cut off from each other."""
    async with _chain(trial, SERVERS, _ETCD_CUT), trial.measure("All servers lose etcd") as result:
        await anyio.sleep(_WATCH_S)
    result.expect(not result.moves, "the address has moved")


async def slow(trial: Trial) -> None:
    """All servers, and then only the owner's, stop for 2 s at a time, and run for half a second in between."""
    for event, nodes in (
        ("All servers stall for 2 s", SERVERS),
        ("The owner's server stalls for 2 s", [OWNER]),
    ):
        async with trial.measure(f"{event} at a time") as result:
            for _ in range(8):
                for number, seconds in ((signal.SIGSTOP, 2.0), (signal.SIGCONT, 0.5)):
                    for node in nodes:
                        await trial.lab.kill(node, _SERVER, number)
                    await anyio.sleep(seconds)
        result.expect(not result.moves, "the address has moved")


async def forbidden(trial: Trial) -> None:
    """The speakers lose the right to read /readyz, which Kubernetes' default roles give to everybody."""
    roles = ("system:discovery", "system:public-info-viewer")
    rules = {}
    async with trial.measure("The check gets HTTP 403") as result:
        for role in roles:
            rules[role] = json.loads(await trial.kubectl("get", "clusterrole", role, "--output=json"))[
                "rules"
            ]
            others = json.dumps({"rules": rules[role]}).replace('"/readyz"', '"/livez"')
            await trial.kubectl("patch", "clusterrole", role, "--type=merge", f"--patch={others}")
        await anyio.sleep(_WATCH_S / 2)
        found = await trial.findings()
    result.note = f"doctor: {', '.join(sorted(found))}"
    result.expect(not result.moves, "the address has moved")
    result.expect("ApiServerCheckOff" in found, "doctor does not say that the check is off")
    for role in roles:
        patch = json.dumps({"rules": rules[role]})
        await trial.kubectl("patch", "clusterrole", role, "--type=merge", f"--patch={patch}")


async def restart(trial: Trial) -> None:
    """The owner's server shuts down with the flags of the manual's page."""
    async with trial.measure("The owner's server restarts gracefully") as result:
        await trial.lab.kill(OWNER, _SERVER, signal.SIGTERM)
        await anyio.sleep(_WATCH_S)
    result.expect(not result.outages[VIPRING].lost, "requests were lost")


async def cold(trial: Trial) -> None:
    """All nodes lose power, and the worker boots first. Then a maintenance and a power cut move the address.

    The advertisement selects all nodes meanwhile, so that the worker is in the address's relay group.
    """
    lab = trial.lab
    advertisement = ("patch", "l2advertisement", "api", f"--namespace={install.NAMESPACE}", "--type=merge")
    await trial.kubectl(*advertisement, '--patch={"spec": {"nodeSelectors": null}}')
    for node in lab.nodes:
        await lab.power_off(node)
    await lab.power_on(WORKER)
    await anyio.sleep(5)
    # A real power failure outlasts the client's ARP entries. With them, it would need no announcement of the address.
    await trial.run(CLIENT.name, "ip", "neighbour", "flush", "all")
    async with trial.measure("All nodes boot, the worker first"):
        for node in SERVERS:
            await lab.power_on(node)
        await anyio.sleep(_WATCH_S)
        await trial.settle()
    # A kubelet reports its Node as not ready while it starts, so only Kubernetes' own verdict counts for the boot.
    lost_at_boot = await _was_unreachable(trial)
    ready_since = await _ready_since(trial)
    async with trial.measure("Then the owner goes into maintenance"):
        await trial.kubectl("label", "node", OWNER, f"{_MAINTENANCE}=true")
        await lab.wait(lambda: trial.is_at(ADDRESS, SUCCESSOR), WITHIN_S, "the address's move")
        await anyio.sleep(_WATCH_S)
    async with trial.measure("Then its successor loses power") as result:
        await lab.power_off(SUCCESSOR)
        await anyio.sleep(_NODE_GRACE_S)
    stayed = not lost_at_boot and ready_since == await _ready_since(trial)
    result.note = "the worker has stayed ready" if stayed else ""
    result.expect(stayed, "the worker's Node was not ready")
    await lab.power_on(SUCCESSOR)
    await trial.kubectl("label", "node", OWNER, f"{_MAINTENANCE}-")
    await lab.apply(pages_objects())


async def _ready_since(trial: Trial) -> str:
    """The status of the worker's condition Ready, and when that last changed."""
    ready = '.status.conditions[?(@.type=="Ready")]'
    fields = f"{{{ready}.status}} {{{ready}.lastTransitionTime}}"
    return await trial.kubectl("get", "node", WORKER, f"--output=jsonpath={fields}")


async def _was_unreachable(trial: Trial) -> bool:
    """Whether the controller manager has ever found the worker's kubelet silent."""
    selector = f"involvedObject.name={WORKER},reason=NodeNotReady,source=node-controller"
    return bool(await trial.kubectl("get", "events", "-A", f"--field-selector={selector}", "--output=name"))


CASES: Final[dict[str, Callable[[Trial], Awaitable[None]]]] = {
    "all-etcd": all_etcd,
    "slow": slow,
    "forbidden": forbidden,
    "crash": crash,
    "etcd": etcd,
    "power": power,
    "restart": restart,
    "cold": cold,
}
