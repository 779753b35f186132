"""`vipring migrate` behind FRR, which keeps the sessions of MetalLB's speakers and refuses new ones."""

import json

import anyio
import pytest

from chaos.lab.lab import Lab
from chaos.lab.plan import NODE_ASN, ROUTER_ASN, ROUTERS
from chaos.lab.settings import LabSettings
from tests.interop.metallb_images import images
from tests.kube.migration import IDLE, User
from tests.unit.vipring.migrate.installations import Installation, thing

METALLB = Installation(15, flags=("--ignore-exclude-lb",))
ROUTER = str(ROUTERS["frr"].address)
ABSENT = "198.18.9.9"
REFUSE = """nft add table inet test && nft 'add chain inet test in { type filter hook input priority 0; }' &&
nft 'add rule inet test in tcp dport 179 tcp flags & (syn|ack) == syn reject with tcp reset'"""


def peer(name, address):
    spec = {"myASN": NODE_ASN, "peerASN": ROUTER_ASN, "peerAddress": address, "connectTime": "1s"}
    return thing("BGPPeer", METALLB.namespace, name, spec=spec)


@pytest.mark.slow(seconds=80)
async def test_a_router_that_refuses_the_new_speakers_stops_the_move_after_one_node(tmp_path):
    programs = images("0.15.2") | {METALLB.image("controller"): IDLE}
    async with Lab(settings=LabSettings(kubernetes="real", images=programs, routers=("frr",))) as lab:
        user = User(lab, METALLB)
        counts = []
        by_bgp = thing("BGPAdvertisement", METALLB.namespace, "all")
        await user.install(by_bgp, peer("frr", ROUTER), peer("absent", ABSENT))

        async def next_hops():
            routes = await lab.routers["frr"].kernel_routes()
            return min(len(routes.get(f"{each}/32", ())) for each in user.addresses.values())

        async def all_three():
            return await next_hops() == 3

        async def count():
            while True:
                counts.append(await next_hops())
                await anyio.sleep(0.2)

        async def moved():
            pods = json.loads(await user.kubectl("get pods -l component=speaker -o json"))["items"]
            return {pod["spec"]["nodeName"] for pod in pods if "vipring" in str(pod["spec"])}

        async def migrate_until_stopped(*flags):
            return json.loads(await user.migrate("--yes", "--json", *flags, status=1))

        await lab.wait(all_three, 60, "three next hops")
        assert (await lab.run("frr", ["sh", "-c", REFUSE]))[0] == 0
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(count)
            (refusal,) = (await migrate_until_stopped())["refusals"]
            assert f"--skip-peer {ABSENT}" in refusal

            # The controller starts under the long time limit.
            script = await user.migrate("--dry-run", "--skip-peer=absent")
            (tmp_path / "begin.sh").write_text(script.partition("Replace the speaker on")[0])
            await user.run("sh", str(tmp_path / "begin.sh"))

            problem = (await migrate_until_stopped("--skip-peer=absent", "--timeout=15"))["problem"]
            assert problem.startswith(
                f"after 15 s: n1 has no BGP session with {ROUTER}:179 (connection refused)"
            )
            await migrate_until_stopped("--skip-peer=absent", "--timeout=2")
            assert await moved() == {"n1"}

            (tmp_path / "rest.sh").write_text(
                await user.migrate("--dry-run", "--skip-peer=absent", "--timeout=2")
            )
            await user.run("sh", str(tmp_path / "rest.sh"), status=1)
            assert await moved() == {"n1"}

            assert (await lab.run("frr", ["nft", "delete", "table", "inet", "test"]))[0] == 0
            await user.migrate("--yes", "--skip-peer=absent")
            assert await moved() == {"n1", "n2", "n3"}
            await lab.wait(all_three, 10, "three next hops")
            tasks.cancel_scope.cancel()
        print(f"{len(counts)} looks at the router's next hops")
        assert min(counts) == 2
