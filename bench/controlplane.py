"""The controller on a real control plane: how soon a Service has its address, and what that costs the API server.

`python -m bench.controlplane [--repeat 40] [--among 2000] [--burst 5000] [--peer] [--json FILE]`, some 6 minutes. kube-apiserver and
etcd run in a network namespace of their own, and the controller beside them under its own service account. Its pool is an
IPAddressPool. Services are created one by one, then all at once. The controller is restarted among them. At last most are deleted,
and each new Service follows a deletion. `--peer` measures MetalLB's controller v0.12.1 on the same server, in turn.
The first run builds the programs (`chaos.lab.kubernetes.programs`).
"""

import argparse
import random
import statistics
import sys
import tempfile
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from typing import Final

import anyio
import msgspec

from bench.facts import ROOT, commit
from bench.limits import Limit, failures
from bench.yard import enter, ip
from chaos.lab.apply import Applier
from chaos.lab.errors import LabError
from chaos.lab.kubernetes.plane import ControlPlane
from chaos.lab.kubernetes.programs import Source, program
from chaos.results import Figure, figure, to_json
from cluster.api.client import ApiClient
from cluster.api.reflector import Reflector
from cluster.api.watch import Change, Upserted
from cluster.objects import Service

REPEAT: Final = 40
BURST: Final = 5000
AMONG: Final = 2000
RESTARTS: Final = 5
NAMESPACE: Final = "metallb-system"
PEER: Final = "metallb-controller"
PEER_SOURCE: Final = Source("go.universe.tf/metallb", "v0.12.1", "/controller")
BURST_S: Final = 1.0
RESTART_S: Final = 2.0
AFTER_DELETION_MS: Final = 60.0
ADDRESS_MS: Final = 25.0
REQUESTS: Final = 2.0
EVENTS_S: Final = 300.0
ROUNDS: Final = 4
"""With `--peer`, the controllers alternate this often, so that other load affects both alike."""
_QUIET_S: Final = (0.2, 0.5)
_CREATORS: Final = 16
_SERVICES: Final = "/api/v1/namespaces/default/services"
_EVENTS: Final = "/api/v1/namespaces/default/events"
_RESOURCES: Final = f"""\
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {{name: lan, namespace: {NAMESPACE}}}
spec: {{addresses: [198.18.64.0/18]}}
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {{name: lan, namespace: {NAMESPACE}}}
"""
_PEER_CONFIG: Final = f"""\
apiVersion: v1
kind: ConfigMap
metadata: {{name: {PEER}, namespace: {NAMESPACE}}}
data:
  config: |
    address-pools:
    - {{name: lan, protocol: layer2, addresses: [198.18.64.0/18]}}
"""


class One(msgspec.Struct, frozen=True):
    """Services created one after the other; milliseconds from the request until a watch shows the address."""

    who: str
    address: Figure
    requests: dict[str, int]
    """The controller's API requests meanwhile, without watches."""


class Burst(msgspec.Struct, frozen=True):
    """Services created at once; seconds after the last was created."""

    services: int
    created_in_s: float
    addresses_s: float | None
    events_s: float | None
    without_event: int
    requests: dict[str, int]


class Facts(msgspec.Struct, frozen=True):
    """The whole run."""

    commit: str
    rows: tuple[One, ...]
    burst: Burst | None
    limits: tuple[Limit, ...]
    restart: Figure | None = None
    """Seconds from the start of the process until a new Service has its address, among those of the burst."""
    among: int = 0
    after_deletion: One | None = None


class Seen:
    """When a watch first showed an address of each Service."""

    def __init__(self) -> None:
        self.at: dict[str, float] = {}
        self._news = anyio.Event()

    def tell(self, change: Change[Service]) -> None:
        """Take a change of a Service."""
        if isinstance(change, Upserted) and change.obj.status.load_balancer.ingress:
            self.at.setdefault(change.obj.metadata.name, time.monotonic())
            self._news.set()

    async def until(self, count: int) -> None:
        """Wait for so many addresses."""
        while len(self.at) < count:
            self._news = anyio.Event()
            await self._news.wait()


@asynccontextmanager
async def watching(client: ApiClient) -> AsyncIterator[Seen]:
    """A watch of all Services for as long as the block runs."""
    seen = Seen()
    reflector = Reflector(client, _SERVICES, Service, rng=random.Random(1))
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(reflector.run, seen.tell)
        while not reflector.synced:  # noqa: ASYNC110  (it has no event for that)
            await anyio.sleep(0.01)
        yield seen
        tasks.cancel_scope.cancel()


async def create(client: ApiClient, name: str) -> None:
    """A Service that wants an address. There are fewer node ports than Services."""
    spec = {"type": "LoadBalancer", "ports": [{"port": 80}], "allocateLoadBalancerNodePorts": False}
    await client.create(_SERVICES, {"metadata": {"name": name}, "spec": spec}, dict)


async def delete(client: ApiClient, name: str) -> None:
    """Delete a Service."""
    await client.delete(f"{_SERVICES}/{name}")


async def for_all(
    act: Callable[[ApiClient, str], Awaitable[None]], client: ApiClient, names: Iterable[str]
) -> None:
    """Create or delete Services as fast as the server allows."""
    left = iter(names)

    async def some() -> None:
        for name in left:
            await act(client, name)

    async with anyio.create_task_group() as tasks:
        for _ in range(_CREATORS):
            tasks.start_soon(some)


async def quiet(plane: ControlPlane, seconds: float = 3.0) -> None:
    """Wait until the controller has asked for nothing for some seconds."""
    while True:
        before = plane.audit.mark()
        await anyio.sleep(seconds)
        if not plane.audit.work("controller", before):
            return


async def one_by_one(
    plane: ControlPlane, client: ApiClient, names: str, repeat: int, doomed: Sequence[str] = ()
) -> tuple[list[float], Counter[str]]:
    """Create Services in a quiet cluster: the milliseconds of each, and what the controller asked for.

    Right before each, one of the `doomed` Services is deleted.
    """
    rng = random.Random(repeat)
    found = []
    async with watching(client) as seen:
        had = len(seen.at)
        await create(client, f"{names}-first")
        await seen.until(had + 1)
        await quiet(plane)
        before = plane.audit.mark()
        for number in range(repeat):
            await anyio.sleep(rng.uniform(*_QUIET_S))
            if doomed:
                await delete(client, doomed[number])
            name, had, began = f"{names}-{number}", len(seen.at), time.monotonic()
            with anyio.fail_after(60):
                await create(client, name)
                await seen.until(had + 1)
            found.append((seen.at[name] - began) * 1000)
        await quiet(plane)
        return found, plane.audit.work("controller", before)


async def told(client: ApiClient) -> Counter[str]:
    """How many Events each Service has."""
    events, _ = await client.list(_EVENTS, dict, limit=500)
    return Counter(event["involvedObject"]["name"] for event in events)


async def at_once(plane: ControlPlane, client: ApiClient, count: int) -> Burst:
    """Create many Services as fast as the server takes them, and wait for their addresses and Events."""
    names = {f"burst-{number}" for number in range(count)}
    before = plane.audit.mark()
    addresses_s = events_s = None
    async with watching(client) as seen:
        had, began = len(seen.at), time.monotonic()
        await for_all(create, client, sorted(names))
        created = time.monotonic()
        print(f"{count} Services created in {created - began:.1f} s", flush=True)
        with anyio.move_on_after(EVENTS_S):
            await seen.until(had + count)
            addresses_s = max(0.0, max(seen.at[name] for name in names) - created)
            print(f"all have their address {addresses_s:.1f} s later", flush=True)
    missing = names
    while missing and time.monotonic() < created + EVENTS_S:
        await anyio.sleep(5)
        missing = names - set(await told(client))
        events_s = time.monotonic() - created
    print(f"{len(missing)} are without an Event {events_s or 0:.0f} s later", flush=True)
    return Burst(
        count,
        created - began,
        addresses_s,
        None if missing else events_s,
        len(missing),
        dict(plane.audit.work("controller", before)),
    )


@contextmanager
def controller(plane: ControlPlane, who: str = "vipring") -> Iterator[None]:
    """A controller that runs during the block, and is stopped as a kubelet stops it."""
    start = [sys.executable, "-m", "vipring", "controller"]
    if who == PEER:
        start = [str(program(PEER, PEER_SOURCE)), f"--config={PEER}"]
    kubeconfig = plane.kubeconfig_of(NAMESPACE, "controller")
    with plane.running(
        who, [*start, "--port=7472", f"--namespace={NAMESPACE}", f"--kubeconfig={kubeconfig}"]
    ) as process:
        try:
            yield
        except BaseException:
            print(plane.output(who)[-2000:], file=sys.stderr)
            raise
        process.terminate()
        process.wait(30)


async def in_turn(plane: ControlPlane, client: ApiClient, repeat: int, *, peer: bool) -> tuple[One, ...]:
    """Services one by one for each controller; ours is the last."""
    whose = [PEER, "vipring"] if peer else ["vipring"]
    waits: dict[str, list[float]] = {who: [] for who in whose}
    requests: dict[str, Counter[str]] = {who: Counter() for who in whose}
    for number in range(ROUNDS if peer else 1):
        for who in whose:
            with controller(plane, who):
                took, asked = await one_by_one(plane, client, f"{who}-{number}", repeat)
            waits[who] += took
            requests[who] += asked
            print(f"{who}, turn {number + 1}: {statistics.median(took):.1f} ms at the median", flush=True)
    return tuple(One(who, figure(waits[who]), dict(requests[who])) for who in whose)


async def restarts(plane: ControlPlane, client: ApiClient) -> Figure:
    """Seconds from the start of a controller until a Service that waits has its address."""
    found = []
    async with watching(client) as seen:
        for number in range(RESTARTS):
            name, had = f"waiting-{number}", len(seen.at)
            await create(client, name)
            with controller(plane), anyio.fail_after(120):
                began = time.monotonic()
                await seen.until(had + 1)
                found.append(seen.at[name] - began)
                await quiet(plane, 1)
            print(f"restarted among {had}: an address after {found[-1]:.2f} s", flush=True)
    return figure(found)


async def after_deletions(plane: ControlPlane, client: ApiClient, among: int, repeat: int) -> tuple[int, One]:
    """Leave at most `among` Services, then replace one after the other: how many there were, and the times."""
    services, _ = await client.list(_SERVICES, Service)
    names = [one.metadata.name for one in services if one.status.load_balancer.ingress]
    await for_all(delete, client, names[among:])
    kept = names[:among]
    doomed = random.Random(among).sample(kept, min(repeat, len(kept)))
    with controller(plane):
        took, asked = await one_by_one(plane, client, "successor", len(doomed), doomed)
    return len(kept), One("vipring", figure(took), dict(asked))


def for_services(requests: dict[str, int]) -> int:
    """How many requests were for assignments and Events. The pool's counters depend on time, so they do not count."""
    return sum(count for what, count in requests.items() if what != "patch ipaddresspools/status")


async def measure(plane: ControlPlane, repeat: int, burst: int, among: int, *, peer: bool) -> Facts:
    """Each controller in turn, then ours among many Services."""
    measured = commit()
    async with ApiClient.from_kubeconfig(str(plane.kubeconfig)) as client:
        manifests = [ROOT / "manifests" / f"{name}.yaml" for name in ("namespace", "crds", "vipring")]
        for what in (*manifests, _RESOURCES, _PEER_CONFIG):
            await Applier(client).apply(what)
        rows = await in_turn(plane, client, repeat, peer=peer)
        print(*map(line, rows), sep="\n", flush=True)
        ours = rows[-1]
        limits = [
            Limit("a new Service has its address", ours.address.p50, ADDRESS_MS, "ms"),
            Limit(
                "requests for a new Service",
                for_services(ours.requests) / ours.address.n,
                REQUESTS,
                "requests",
            ),
        ]
        if not burst:
            return Facts(measured, rows, None, tuple(limits))
        with controller(plane):
            await one_by_one(plane, client, "before-the-burst", 0)
            many = await at_once(plane, client, burst)
        restart = await restarts(plane, client)
        among, replaced = await after_deletions(plane, client, among, repeat)
        print(f"after a deletion among {among}, {line(replaced)}", flush=True)
    last_s = EVENTS_S if many.addresses_s is None else many.addresses_s
    limits += [
        Limit(f"{burst} Services have their addresses after the last creation", last_s, BURST_S, "s"),
        Limit(
            f"requests for each of {burst} Services",
            for_services(many.requests) / burst,
            REQUESTS,
            "requests",
        ),
        Limit(f"Services without an Event after {EVENTS_S:g} s", many.without_event, 0, "Services"),
        Limit(f"a controller restarted among {burst} Services serves a new one", restart.p50, RESTART_S, "s"),
        Limit(
            f"a new Service has its address after a deletion among {among}",
            replaced.address.p50,
            AFTER_DELETION_MS,
            "ms",
        ),
    ]
    return Facts(measured, rows, many, tuple(limits), restart, among, replaced)


def line(row: One) -> str:
    """A row as a line of output."""
    ms = row.address
    asked = ", ".join(f"{count / ms.n:.2g} {what}" for what, count in sorted(row.requests.items()))
    return f"{row.who}: address after {ms.p50:.1f} ms (p90 {ms.p90:.1f}, max {ms.max:.1f}, n {ms.n}); a Service: {asked}"


def main() -> int:
    """Measure in namespaces of its own. Returns 1 if a limit is broken."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.controlplane", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument(
        "--repeat", type=int, default=REPEAT, help=f"Services created one by one in a turn (default {REPEAT})"
    )
    parser.add_argument(
        "--burst", type=int, default=BURST, help=f"Services created at once (default {BURST}, 0: none)"
    )
    parser.add_argument(
        "--among", type=int, default=AMONG, help=f"Services that stay for the deletions (default {AMONG})"
    )
    parser.add_argument("--peer", action="store_true", help="measure MetalLB's controller in turn with ours")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the facts to FILE as well")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if not args.inside:
        try:
            program("kube-apiserver")
            program("etcd")
            if args.peer:
                program(PEER, PEER_SOURCE)
        except LabError as error:
            raise SystemExit(str(error)) from None
        return enter("bench.controlplane", [*sys.argv[1:], "--inside"], timeout_s=1200)
    ip("link set lo up")
    with (
        tempfile.TemporaryDirectory(prefix="vipring-bench-") as directory,
        ControlPlane(Path(directory), controllers=()) as plane,
    ):
        facts = anyio.run(lambda: measure(plane, args.repeat, args.burst, args.among, peer=args.peer))
    if args.json:
        args.json.write_text(to_json(facts))
    return failures(facts.limits)


if __name__ == "__main__":
    sys.exit(main())
