"""The router configurations and resources of docs/reference/bgp.md, with real routers and a speaker's sessions."""

import contextlib
import subprocess
import sys

import pytest

from chaos.lab.routers import manual
from chaos.lab.routers.bird import Bird
from chaos.lab.routers.frr import Frr
from chaos.lab.waiting import wait
from tests.interop.network import network

pytestmark = [pytest.mark.interop, pytest.mark.anyio]
ROUTER = "router"
NODES = ["n1", "n2"]
SERVICE = "198.51.100.0/32"
SOON_S = 20.0


@pytest.fixture
def anyio_backend():
    return "asyncio"


def start(host, text, stack):
    """Run a speaker on a node."""
    program = subprocess.Popen([*host.enter, sys.executable, "-m", "tests.interop.page_speaker", text])
    stack.callback(program.wait)
    stack.callback(program.kill)


async def hops(router):
    return (await router.kernel_routes()).get(SERVICE, frozenset())


async def reaches(router, expected):
    async def there():
        return await hops(router) == expected

    await wait(there, SOON_S, f"{SERVICE} by {', '.join(sorted(expected))}")


@pytest.mark.parametrize("kind", [Frr, Bird])
async def test_the_page_configures_a_router(kind, tmp_path):
    """It learns the ways through both nodes, and BFD watches them."""
    with contextlib.ExitStack() as stack:
        net = stack.enter_context(network([ROUTER, *NODES]))
        nodes = {net.addresses[node] for node in NODES}
        config = manual.router_config(kind.__name__.lower(), nodes)
        async with kind(config, enter=net.hosts[ROUTER].enter, directory=tmp_path) as router:
            for node in NODES:
                start(net.hosts[node], manual.example("yaml"), stack)
            await reaches(router, nodes)

            async def watched():
                sessions = await router.sessions()
                return {address for address in nodes if sessions[address].bfd == "up"} == nodes

            await wait(watched, SOON_S, "BFD is up")
