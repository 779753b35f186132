"""What a speaker pays for a large cluster whose Services are not its own.

`python -m bench.other_services [--seconds 60] [--json FILE]`, about 5 min. Three speakers with the relay announce 20 Services of
a real kube-apiserver. They are measured alone first. The cluster then grows to 200 Nodes and 3000 ClusterIP Services with 10,000
endpoints. The speakers restart, and are measured while 20 of those endpoints change each second and the Nodes report their status.
"""

import argparse
import random
import sys
import time
from collections.abc import Awaitable, Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from ipaddress import IPv4Address
from pathlib import Path
from statistics import median
from typing import Final

import anyio
import msgspec

from bench.facts import commit
from bench.limits import Limit, failures
from bench.objects import FIRST_NODE, FIRST_VIP, LABELS, NAMESPACE, POOLS
from bench.processes import Reading, Usage, usage
from bench.speaker_rest import Kubelet
from bench.yard import API, Yard, enter, until
from chaos.lab.kubernetes.plane import ControlPlane
from chaos.results import to_json
from cluster.api.client import ApiClient

SPEAKERS: Final = 3
OWN: Final = 20
NODES: Final = 200
OTHERS: Final = 3000
CHANGES_PER_S: Final = 20
NODE_REPORT_S: Final = 300
"""How often a kubelet writes an unchanged status."""
SETTLE_S: Final = 15.0
ADDED_MB: Final = 10.0
ADDED_CPU: Final = 50.0
"""Per cent."""
_SERVICES: Final = "/api/v1/namespaces/default/services"
_SLICES: Final = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
_FIRST_POD: Final = IPv4Address("198.19.0.0")
_FIRST_FAR_NODE: Final = IPv4Address("198.19.255.0")

Write = Callable[[ApiClient], Awaitable[object]]


class Row(msgspec.Struct, frozen=True):
    """The speakers' main processes in one cluster. Their child processes see no Service of others."""

    nodes: int
    others: int
    changes_per_s: float
    speakers: tuple[Usage, ...]

    def typical(self, figure: str) -> float:
        """The median of one figure of Usage."""
        return median(getattr(each, figure) for each in self.speakers)


class Facts(msgspec.Struct, frozen=True):
    """The whole run."""

    commit: str
    seconds: float
    rows: tuple[Row, Row]
    limits: tuple[Limit, ...]


class RealYard(Yard):
    """A Yard around kube-apiserver, with its Nodes, its speakers' Pods and OWN Services."""

    def _start_api(self, stack: ExitStack) -> None:
        plane = stack.enter_context(ControlPlane(self.directory, address=str(API), controllers=()))
        self.kubeconfig = plane.kubeconfig
        config = {"config": f"address-pools:\n- {{name: lan, protocol: layer2, addresses: [{POOLS[0]}]}}\n"}
        self.write([lambda api: api.create("/api/v1/namespaces", {"metadata": {"name": NAMESPACE}}, dict)])
        path = f"/api/v1/namespaces/{NAMESPACE}/configmaps"
        self.write([lambda api: api.create(path, {"metadata": {"name": "config"}, "data": config}, dict)])
        self.write(partial(each, number) for each in (add_node, add_speaker) for number in range(SPEAKERS))
        self.write(partial(add_load_balancer, number) for number in range(OWN))

    def write(self, writes: Iterable[Write], per_s: float = 0.0) -> None:
        """Do these writes, as fast as possible or at this rate."""
        left, began = enumerate(writes), time.monotonic()

        async def some(api: ApiClient) -> None:
            for number, each in left:
                if per_s:
                    await anyio.sleep(max(0.0, began + number / per_s - time.monotonic()))
                await each(api)

        async def all_of_them() -> None:
            async with (
                ApiClient.from_kubeconfig(str(self.kubeconfig)) as api,
                anyio.create_task_group() as tasks,
            ):
                for _ in range(6):
                    tasks.start_soon(some, api)

        anyio.run(all_of_them)


def node_status(number: int) -> dict[str, object]:
    """A Node's status of realistic size. Most of it is the list of images."""
    address = FIRST_NODE + number if number < SPEAKERS else _FIRST_FAR_NODE + number
    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    kinds = ("MemoryPressure", "DiskPressure", "PIDPressure", "Ready")
    return {
        "addresses": [{"type": "InternalIP", "address": str(address)}],
        "conditions": [
            {"type": each, "status": str(each == "Ready"), "lastHeartbeatTime": now} for each in kinds
        ],
        "images": [
            {"names": [f"team/app-{each}@sha256:{each:064x}", f"team/app-{each}:1"]} for each in range(50)
        ],
    }


async def add_node(number: int, api: ApiClient) -> None:
    """Create a Node. One without a speaker gets an address on another segment."""
    name = f"n{number + 1}"
    metadata = {"name": name, "labels": {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux"}}
    await api.create("/api/v1/nodes", {"metadata": metadata, "status": node_status(number)}, msgspec.Raw)


async def report_node(number: int, api: ApiClient) -> None:
    """A kubelet's report."""
    await api.patch(f"/api/v1/nodes/n{number + 1}/status", {"status": node_status(number)}, msgspec.Raw)


async def add_speaker(number: int, api: ApiClient) -> None:
    """The Pod by which the others find a speaker."""
    name, pods = f"speaker-n{number + 1}", f"/api/v1/namespaces/{NAMESPACE}/pods"
    spec = {"nodeName": f"n{number + 1}", "containers": [{"name": "speaker", "image": "vipring"}]}
    await api.create(pods, {"metadata": {"name": name, "labels": LABELS}, "spec": spec}, msgspec.Raw)
    status = {"phase": "Running", "podIP": str(FIRST_NODE + number)}
    await api.patch(f"{pods}/{name}/status", {"status": status}, msgspec.Raw)


def endpoints(count: int, nodes: int, rng: random.Random) -> list[dict[str, object]]:
    """The endpoints of ready Pods on random nodes."""
    return [
        {
            "addresses": [str(_FIRST_POD + rng.randrange(1, 60_000))],
            "nodeName": f"n{rng.randint(1, nodes)}",
            "conditions": {"ready": True, "serving": True, "terminating": False},
            "targetRef": {"kind": "Pod", "namespace": "default", "name": f"pod-{rng.getrandbits(64):x}"},
        }
        for _ in range(count)
    ]


async def add_service(api: ApiClient, name: str, kind: str, pods: list[dict[str, object]]) -> None:
    """A Service and its slice, labelled as by Helm."""
    labels = {f"app.kubernetes.io/{key}": name for key in ("name", "instance", "version", "managed-by")}
    spec = {"type": kind, "ports": [{"port": 80}], "selector": {"app": name}}
    await api.create(_SERVICES, {"metadata": {"name": name, "labels": labels}, "spec": spec}, msgspec.Raw)
    metadata = {"name": name, "labels": labels | {"kubernetes.io/service-name": name}}
    piece = {"metadata": metadata, "addressType": "IPv4", "endpoints": pods, "ports": [{"port": 8080}]}
    await api.create(_SLICES, piece, msgspec.Raw)


async def add_load_balancer(number: int, api: ApiClient) -> None:
    """One of the speakers' own Services, with its address."""
    await add_service(api, f"web-{number}", "LoadBalancer", endpoints(3, SPEAKERS, random.Random(number)))
    status = {"loadBalancer": {"ingress": [{"ip": str(FIRST_VIP + number)}]}}
    await api.patch(f"{_SERVICES}/web-{number}/status", {"status": status}, msgspec.Raw)


def replicas(number: int) -> int:
    """Of 100 Services, one has 100 endpoints, nine have 10, and the others have one or two."""
    return 100 if number % 100 == 0 else 10 if number % 10 == 0 else 1 + (number % 100 < 60)


async def add_other(number: int, api: ApiClient) -> None:
    """A ClusterIP Service."""
    await add_service(
        api, f"app-{number}", "ClusterIP", endpoints(replicas(number), NODES, random.Random(number))
    )


async def change_other(number: int, rng: random.Random, api: ApiClient) -> None:
    """New endpoints in its slice."""
    await api.patch(
        f"{_SLICES}/app-{number}", {"endpoints": endpoints(replicas(number), NODES, rng)}, msgspec.Raw
    )


def churn(seconds: float) -> list[Write]:
    """The writes of so many seconds. Any endpoint is as likely to change as another."""
    rng = random.Random(1)
    chosen = rng.choices(range(OTHERS), [*map(replicas, range(OTHERS))], k=int(seconds * CHANGES_PER_S))
    writes: list[Write] = [partial(change_other, number, rng) for number in chosen]
    writes += (
        partial(report_node, rng.randrange(NODES)) for _ in range(int(seconds * NODES / NODE_REPORT_S))
    )
    rng.shuffle(writes)
    return writes


def measure(yard: RealYard, seconds: float, writes: list[Write]) -> tuple[tuple[Usage, ...], float]:
    """Start the speakers, and measure them while these writes are done. Also returns the seconds that those took."""
    yard.start_speakers()
    until("all addresses announced", lambda: sum(map(yard.announced, yard.nodes)) >= OWN)
    kubelet = Kubelet(yard)
    kubelet.wait(SETTLE_S)
    before = {each.pid: Reading.of(each.pid) for each in yard.speakers.values()}
    with ThreadPoolExecutor(1) as beside:
        began = time.monotonic()
        written = beside.submit(yard.write, writes, len(writes) / seconds)
        kubelet.wait(seconds)
        written.result()
    took = time.monotonic() - began
    found = tuple(usage(pid, reading, Reading.of(pid)) for pid, reading in before.items())
    if (owned := yard.owned()) != OWN:
        raise SystemExit(f"bench.other_services: {owned} of {OWN} addresses had one owner")
    for each in yard.speakers.values():
        each.terminate()
        each.wait()
    return found, took


def run(seconds: float) -> Facts:
    """Both clusters, one after the other."""
    measured = commit()
    with RealYard(nodes=SPEAKERS, services=OWN, relay="on") as yard:
        print("measuring the small cluster", flush=True)
        alone = Row(SPEAKERS, 0, 0.0, measure(yard, seconds, [])[0])
        print(f"adding {NODES - SPEAKERS} Nodes and {OTHERS} Services", flush=True)
        yard.write(partial(add_node, number) for number in range(SPEAKERS, NODES))
        yard.write(partial(add_other, number) for number in range(OTHERS))
        print("measuring the large cluster", flush=True)
        found, took = measure(yard, seconds, churn(seconds))
    among = Row(NODES, OTHERS, CHANGES_PER_S * seconds / took, found)
    memory = among.typical("private_dirty_mb") - alone.typical("private_dirty_mb")
    limits = (
        Limit("added memory", memory, ADDED_MB, "MB"),
        Limit("added CPU time", 100 * (among.typical("core") / alone.typical("core") - 1), ADDED_CPU, "%"),
    )
    return Facts(measured, seconds, (alone, among), limits)


def main() -> int:
    """Measure in namespaces of its own. Returns 1 if a limit is broken."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.other_services", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--seconds", type=float, default=60.0, help="each window (default 60)")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the facts to FILE as well")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if not args.inside:
        return enter("bench.other_services", [*sys.argv[1:], "--inside"], timeout_s=1800 + 2 * args.seconds)
    facts = run(args.seconds)
    for row in facts.rows:
        print(
            f"{row.nodes} Nodes, {row.others} other Services, {row.changes_per_s:.1f} changes a second: "
            f"{row.typical('private_dirty_mb'):.1f} MB, {1000 * row.typical('core'):.1f} millicores"
        )
    if args.json:
        args.json.write_text(to_json(facts))
    return failures(facts.limits)


if __name__ == "__main__":
    sys.exit(main())
