"""nginx and other programs in the network namespaces of a site's Pods, for the parts of bench.relay.

They are children of the benchmark, and not of a container. So it can pin them, stop them and read their CPU time.
"""

import os
import socket
import subprocess
import tempfile
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

import anyio
import msgspec

from chaos.errors import ChaosError
from chaos.lab.tools import tool_environment
from chaos.relay.site import WITHIN_S, Site, service_object
from cluster.objects import Pod

PORT: Final = 80
DOWNLOAD: Final = "download"
DOWNLOAD_BYTES: Final = 256_000
_CONFIG: Final = """user root root;
daemon off;
master_process off;
pid {home}/pid;
events {{ worker_connections {connections}; }}
http {{
  access_log off;
  sendfile on;
  keepalive_requests 1000000000;
  client_header_timeout 1h;
  client_body_temp_path {home}; proxy_temp_path {home}; fastcgi_temp_path {home};
  uwsgi_temp_path {home}; scgi_temp_path {home};
  server {{ listen {port} backlog=4096; root {home}; location = / {{ return 200 "hello\\n"; }} }}
  server {{ listen unix:{home}/status; stub_status; }}
}}
"""


async def pod_entrance(site: Site, name: str, namespace: str = "default") -> list[str]:
    """The words before a command that runs it in a Pod's network namespace. Raises ChaosError."""
    pod = await site.lab.api.get(f"/api/v1/namespaces/{namespace}/pods/{name}", Pod)
    return _entrance(site, pod)


def _entrance(site: Site, pod: Pod) -> list[str]:
    node = os.stat(site.lab.entrance(pod.spec.node_name)[1].removeprefix("--net="))
    # chaos/lab/pods/podnet.py names it, in a directory that only the node's agent sees.
    file = f"root/run/netns/pod-{pod.metadata.uid.replace('-', '')[:10]}"
    for process in sorted(Path("/proc").glob("[0-9]*"), key=lambda path: int(path.name)):
        with suppress(OSError):
            if os.path.samestat((process / "ns" / "net").stat(), node) and (process / file).exists():
                return ["nsenter", f"--net={process / file}"]
    raise ChaosError(f"the Pod {pod.metadata.name} has no network namespace")


def web_service(site: Site, name: str, address: str, namespace: str = "default") -> dict:
    """One of the site's Services, with nginx's port too."""
    service: dict = service_object(name, address, site.variant, namespace)
    service["spec"]["ports"].append({"name": "web", "port": PORT})
    return service


async def reachable(site: Site, host: str, url: str) -> None:
    """Wait until a host of the lab gets an answer. Raises ChaosError."""
    ask = ["curl", "--silent", "--fail", "--noproxy", "*", "--max-time", "1", url]

    async def answered() -> bool:
        return not (await site.lab.run(host, ask))[0]

    await site.lab.wait(answered, WITHIN_S, f"an answer from {url}")


async def label_pod(site: Site, node: str, labels: dict[str, str]) -> Pod:
    """Add labels to the Pod of a node."""
    path = f"/api/v1/namespaces/default/pods/{site.pods_on(node)[0]}"
    await site.lab.api.patch(path, {"metadata": {"labels": labels}}, msgspec.Raw)
    return await site.lab.api.get(path, Pod)


@contextmanager
def child(entrance: Sequence[str], command: Sequence[str]) -> Iterator[subprocess.Popen[str]]:
    """Run a program until the block or this process ends. The wrappers keep its pid."""
    with subprocess.Popen(
        [*entrance, "setpriv", "--pdeathsig", "KILL", *command],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        env=tool_environment(),
        text=True,
    ) as process:
        try:
            yield process
        finally:
            process.kill()


class Nginx(NamedTuple):
    """A running server."""

    pid: int
    home: Path

    def counts(self) -> tuple[int, int]:
        """Its open connections, and its requests so far. Each call counts as one more request."""
        with socket.socket(socket.AF_UNIX) as status:
            status.settimeout(WITHIN_S)
            status.connect(str(self.home / "status"))
            status.sendall(b"GET / HTTP/1.0\r\n\r\n")
            with status.makefile() as answer:
                page = answer.read().partition("\n\n")[2]
        active, _, _, requests, *_ = (int(word) for word in page.split() if word.isdigit())
        return active - 1, requests


@asynccontextmanager
async def nginx(entrance: Sequence[str], connections: int = 1000) -> AsyncIterator[Nginx]:
    """Serve a few bytes at `/`, and a file at DOWNLOAD. Raises ChaosError."""
    with tempfile.TemporaryDirectory(prefix="vipring-bench-") as directory:
        home = Path(directory)
        (home / DOWNLOAD).write_bytes(bytes(DOWNLOAD_BYTES))
        (home / "config").write_text(_CONFIG.format(home=home, port=PORT, connections=connections))
        command = ["prlimit", f"--nofile={connections}:", "nginx", "-e", "stderr", "-c", f"{home}/config"]
        with child(entrance, command) as process:
            while not (home / "pid").exists():
                if process.poll() is not None:
                    raise ChaosError(f"nginx has ended: {process.communicate()[0]}")
                await anyio.sleep(0.002)
            yield Nginx(process.pid, home)
