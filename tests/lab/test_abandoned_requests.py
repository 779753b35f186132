"""Real processes under requests whose clients do not wait for the answer, while the API server hangs.

The functions named `inside_…` run in namespaces of their own. With `-s`, they print the figures of each route.
"""

import select
import socket
import ssl
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import anyio
import anyio.to_thread
import pytest

from chaos.lab.apiserver.faults import Faults
from tests.lab.support.processes import Process, Stage, members, set_up_network
from tests.namespaces import ISOLATED

REQUESTS = 5000
PER_S = 500
THREADS = 25
"""Each abandons a request when its next one is due, which is after 50 ms."""
GROWTH_MB = 10.0
PROBE_TIMEOUT_S = 2.0
"""As in the manifests."""
CLIENT = "198.18.0.14"
SPEAKER = "198.18.0.11"
HTTPS_PORT = 9120
PROBES = ("/healthz", "/readyz", "/metrics")
COMMON = (*PROBES, "/status")


@dataclass(frozen=True)
class Target:
    process: Process
    host: str
    port: int


def abandon(host: str, port: int, path: str) -> float:
    """Send the requests, with its number for `{}` in each path. Returns their rate per second."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname = False
    tls.verify_mode = ssl.CERT_NONE
    began = time.monotonic()

    def send(number: int) -> None:
        def wait_for_turn(turn: int) -> None:
            # This sets the rate of the requests, and waits for nothing.
            time.sleep(max(0.0, began + turn / PER_S - time.monotonic()))

        wait_for_turn(number)
        request = f"GET {path.format(number)} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer t{number}\r\n\r\n"
        with socket.create_connection((host, port), 10, source_address=(CLIENT, 0)) as client:
            if port != HTTPS_PORT:
                client.sendall(request.encode())
                wait_for_turn(number + THREADS)
            # That port closes most connections at once. A handshake for each would slow this client down.
            elif not select.select([client], [], [], 0.04)[0]:
                with suppress(OSError), tls.wrap_socket(client) as secure:
                    secure.sendall(request.encode())
                    wait_for_turn(number + 2 * THREADS)

    with ThreadPoolExecutor(THREADS) as threads:
        list(threads.map(send, range(REQUESTS)))
    return REQUESTS / (time.monotonic() - began)


async def probe(target: Target, path: str) -> float:
    """Ask as the kubelet does. Returns the seconds until the answer."""
    began = time.monotonic()
    with anyio.fail_after(PROBE_TIMEOUT_S):
        async with await anyio.connect_tcp(target.host, target.port) as stream:
            await stream.send(f"GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n".encode())
            code = int((await stream.receive()).split()[1])
    # These speakers share one interface, so none can prove its link and stay ready.
    assert code == 200 or (path, code) == ("/readyz", 503), path
    return time.monotonic() - began


async def flood_and_check(target: Target, routes: list[tuple[int, str]]) -> None:
    """The growth counts from before the first route."""
    before_mb = target.process.rss_mb()
    failed = []
    for port, path in routes:
        peak_mb = before_mb
        slowest_s = 0.0

        async def observe() -> None:
            nonlocal peak_mb, slowest_s
            while True:
                slowest_s = max(slowest_s, *[await probe(target, each) for each in PROBES])
                peak_mb = max(peak_mb, target.process.rss_mb())
                await anyio.sleep(0.2)

        async with anyio.create_task_group() as tasks:
            tasks.start_soon(observe)
            rate = await anyio.to_thread.run_sync(abandon, target.host, port, path)
            tasks.cancel_scope.cancel()
        print(
            f"{target.process.name} {port} {path}: {rate:.0f} a second, "
            f"{peak_mb - before_mb:+.1f} MB, slowest probe {slowest_s:.2f} s"
        )
        if peak_mb - before_mb > GROWTH_MB or rate < 0.9 * PER_S:
            failed.append((port, path))
    assert failed == []
    assert [line for line in target.process.lines() if line["level"] == "error"] == []


async def inside_speaker(tmp_path: Path) -> None:
    set_up_network(4)
    async with Stage(tmp_path) as stage:
        await stage.create_cluster(3)
        speaker = stage.start_speaker(1, flags=[f"--secure-metrics-port={HTTPS_PORT}"])
        others = [stage.start_speaker(2), stage.start_speaker(3)]
        stage.start_controller()
        for number in range(20):
            await stage.create_service(f"web-{number}")

        async def settled() -> bool:
            status = await stage.status(1)
            alive = list(members(status).values()) == ["alive"] * 3
            return alive and len(status["vips"]) == 20

        await stage.until("a ring with all addresses", settled)
        streamed = await stage.http.get(f"http://{SPEAKER}:7472/members?keepalive=true")
        assert streamed.headers["transfer-encoding"] == "chunked"
        revision = streamed.json()["revision"]
        stage.server.set_faults(Faults(hang=True))
        paths = (
            *(f"/members?after={revision}", f"/members?after={revision}&keepalive=true", "/members"),
            "/status?service=default/unwatched-{}",
            *(*COMMON, "/status?view=brief", "/status?view=table", "/journal", "/unknown"),
        )
        routes = [*((7472, path) for path in paths), (HTTPS_PORT, "/metrics")]
        try:
            await flood_and_check(Target(speaker, SPEAKER, 7472), routes)
        finally:
            stage.server.set_faults(Faults())
        assert [line for each in (speaker, *others) for line in each.events("memberDead")] == []
        speaker.popen.kill()
        await stage.until("a real death in the log", lambda: others[0].events("memberDead"))


async def inside_controller_and_reporter(tmp_path: Path) -> None:
    set_up_network(4)
    async with Stage(tmp_path) as stage:
        await stage.create_cluster(1)
        controller = stage.start_controller()
        reporter = stage.start_reporter()
        await stage.create_service("web")
        await stage.until("an address", lambda: stage.ip("web"))
        await stage.until("the reporter's start", reporter.lines)
        for process, port, more in ((controller, 7473, ["/status?view=services"]), (reporter, 7474, [])):
            routes = [(port, path) for path in (*COMMON, *more)]
            await flood_and_check(Target(process, "127.0.0.1", port), routes)


@pytest.mark.alone
@pytest.mark.slow(seconds=120)
@pytest.mark.timeout(240)
@pytest.mark.parametrize("name", [name for name in globals() if name.startswith("inside_")])
def test_abandoned_requests_cost_a_bounded_amount(name: str) -> None:
    inner = [sys.executable, "-m", "pytest", "-q", "-s", "-p", "no:cacheprovider", "--timeout=220"]
    command = [*ISOLATED, *inner, "-o", "python_functions=inside_*", f"{__file__}::{name}"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=230, check=False)
    print(done.stdout)
    assert done.returncode == 0, f"{done.stdout[-4000:]}{done.stderr[-2000:]}"
    assert "1 passed" in done.stdout
