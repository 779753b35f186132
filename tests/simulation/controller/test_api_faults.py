"""Two whole controllers meet every fault of the embedded API server, over HTTP and in virtual time.

Services come and go during the fault, and the pool has exactly one address for each. So a lost address leaves a Service
without one.
"""

import random
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

import anyio
import httpx2
import pytest

from chaos.lab.apiserver.faults import Faults
from chaos.lab.apiserver.server import ApiServer, listening_socket
from cluster.api.transport import Transport
from tests.seed import chosen_seed
from tests.simulation.controller.clock import run_virtually
from tests.simulation.controller.installed import (
    NAMESPACE,
    SERVICES,
    Services,
    controller,
    install,
    none_left,
)

LEASES = "leases.coordination.k8s.io"
REPLACED = 10


@dataclass(frozen=True)
class Case:
    """`faults` are put in force anew with each Service that is replaced.

    `most` bounds the requests of both controllers meanwhile.
    """

    faults: Faults
    most: int
    seconds: float = 60
    away: bool = False
    holder_cut_off: bool = False
    half_open: bool = False
    lost_answers: float = 0.0
    healed_within_s: float = 90


CASES = {
    "healthy": Case(Faults(), 130, healed_within_s=1),
    "500": Case(Faults(error_code=500, drop=True), 220),
    "500 for every other request": Case(Faults(error_code=500, error_share=0.5), 280),
    "500 for the Lease": Case(Faults(error_code=500, resources=(LEASES,)), 120),
    "429 with Retry-After": Case(Faults(error_code=429, retry_after_s=10), 40),
    "409 for Services": Case(Faults(error_code=409, resources=("services",)), 700),
    "409 for every other request": Case(
        Faults(error_code=409, error_share=0.5, resources=("services", LEASES)), 300
    ),
    # Each of the 80 broken watches costs a comparison of versions too.
    "dropped connections": Case(Faults(drop=True), 300 + 80),
    "lost answers": Case(Faults(), 350, lost_answers=0.5),
    "half-open connections": Case(Faults(), 130, half_open=True, healed_within_s=660),
    "requests that arrive a minute late": Case(Faults(hang=True), 60),
    "410 storm of statuses": Case(Faults(gone="status", drop=True, forget=True), 400),
    "410 storm of events": Case(Faults(gone="event", drop=True, forget=True), 400),
    "the holder of the Lease is cut off": Case(Faults(), 200, holder_cut_off=True, healed_within_s=0),
    "ten minutes away": Case(Faults(forget=True), 1300, seconds=600, away=True),
}


class Body(httpx2.AsyncByteStream):
    """An answer that can fall silent for ever, without an end."""

    def __init__(self, stream: httpx2.AsyncByteStream) -> None:
        self.stream = stream
        self.chunks = aiter(stream)
        self.silent = False

    def __aiter__(self) -> AsyncIterator[bytes]:
        return self

    async def __anext__(self) -> bytes:
        chunk = await anext(self.chunks, None)
        if self.silent:
            await anyio.sleep_forever()
        if chunk is None:
            raise StopAsyncIteration
        return chunk

    async def aclose(self) -> None:
        await self.stream.aclose()


class Network:
    """Stands between clients and server. It counts requests, also those that never arrive."""

    def __init__(self, server: ApiServer, rng: random.Random, monkeypatch: pytest.MonkeyPatch) -> None:
        self.server = server
        self.pods = {server.mint_token(NAMESPACE, "controller"): pod for pod in ("a", "b")}
        self.cut_off = ""
        self.without_lease: list[str] = []
        self.requests = 0
        self.lost_answers = 0.0
        self.bodies: list[Body] = []
        send = Transport.handle_async_request

        async def carry(transport: Transport, request: httpx2.Request) -> httpx2.Response:
            self.requests += 1
            pod = self.pods[request.headers["authorization"].removeprefix("Bearer ")]
            if request.method != "GET" and "/services/" in request.url.path and pod != self.holder():
                self.without_lease.append(f"{pod}: {request.method} {request.url.path}")
            if pod == self.cut_off:
                raise httpx2.ConnectError("no route")
            response = await send(transport, request)
            if rng.random() < self.lost_answers:
                await response.aclose()
                raise httpx2.ReadError("the answer was lost")
            response.stream = Body(response.stream)
            self.bodies.append(response.stream)
            return response

        monkeypatch.setattr(Transport, "handle_async_request", carry)

    def holder(self) -> str:
        (lease,) = self.server.store.revisions.records(LEASES)
        return lease.obj["spec"]["holderIdentity"].partition("_")[0]


async def suffer(
    case: Case, server: ApiServer, network: Network, services: Services, rng: random.Random
) -> None:
    network.requests = 0
    network.lost_answers = case.lost_answers
    for body in network.bodies:
        body.silent = case.half_open
    if case.holder_cut_off:
        network.cut_off = network.holder()
    if case.away:
        await server.pause()
    for number in range(REPLACED):
        server.set_faults(case.faults)
        services.delete(rng.choice(sorted(services.addresses)))
        services.create(f"new-{number}")
        await anyio.sleep(case.seconds / REPLACED)
    network.lost_answers = 0.0
    network.cut_off = ""
    server.set_faults(Faults())
    await server.resume()


@pytest.mark.heavy
@pytest.mark.system
@pytest.mark.parametrize("name", CASES)
def test_no_address_is_lost_or_given_twice(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    case = CASES[name]
    seed = chosen_seed()
    kubeconfig = tmp_path / "kubeconfig"
    rng = random.Random(seed)

    async def play() -> None:
        server = ApiServer([listening_socket("127.0.0.1")], seed=seed, rbac=True)
        async with server, anyio.create_task_group() as tasks:
            await install(server, kubeconfig)
            services = Services(server, monkeypatch)
            for number in range(SERVICES):
                services.create(f"old-{number}")
            network = Network(server, rng, monkeypatch)
            for token, pod in network.pods.items():
                tasks.start_soon(controller(pod, tmp_path / pod, server.kubeconfig(token=token), rng).run)
            await none_left(services.untold, 30)

            await suffer(case, server, network, services, rng)
            during = network.requests
            healed = anyio.current_time()
            await none_left(services.unserved, case.healed_within_s)
            print(
                f"{name}: {during} requests in {case.seconds} s; served {anyio.current_time() - healed:.0f} s later"
            )
            await none_left(services.untold, 90)
            assert services.wrongs == []
            assert network.without_lease == []
            assert during <= case.most
            tasks.cancel_scope.cancel()

    run_virtually(play)
