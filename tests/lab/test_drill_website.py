"""`vipring drill` against a website whose requests go on failing after the failover."""

import json
import time

import anyio
import pytest

from chaos import install
from chaos.stage import Stage
from tests.lab.support.drill_lab import drill, drilled_lab

pytestmark = pytest.mark.alone


@pytest.mark.timeout(240)
@pytest.mark.slow(seconds=50)
async def test_a_drill_watches_for_as_long_as_a_third_of_the_requests_fail():
    """Two drills watch one power cut. The dead Pod stays an endpoint until the impatient one has given up."""
    async with drilled_lab(website=True) as (lab, vip):
        stage = Stage(lab)
        owner = next(each.owner for each in (await stage.status("n1")).vips if each.address == vip)
        # Requests to the dead Pod never end, so each drill would wait another minute.
        by_hand = ["--yes", "--json", "--by-hand", "--hang-timeout=0"]
        watching = anyio.Event()
        times = {}

        code, _, told = await drill(lab, ["--yes", "--url", "http://shop.test/missing"])
        assert code == 1
        assert "HTTP 404): nothing was touched" in told

        async def pull_the_plug(_process) -> None:
            await lab.power_off(owner)
            times["cut"] = time.monotonic()

        async def watches(_process) -> None:
            watching.set()

        async def impatient() -> None:
            await watching.wait()
            # With the same ports, one drill would meet the conntrack entries of the other's failed requests.
            ports = "echo 10000 30000 > /proc/sys/net/ipv4/ip_local_port_range"
            await lab.run("client", ["sh", "-c", ports])
            code, out, told = await drill(
                lab, [*by_hand, "--timeout=10s"], once="pull the", act=pull_the_plug
            )
            await stage.label(f"echo-{owner}", {install.BACKEND_LABEL: "no"})
            times["withdrawn"] = time.monotonic()
            assert (code, json.loads(out)["recovered"]) == (1, False), told
            assert "still fail" in told.splitlines()[-1]

        async with anyio.create_task_group() as group:
            group.start_soon(impatient)
            code, out, told = await drill(
                lab, [*by_hand, "--url=http://shop.test/"], once="pull the", act=watches
            )
        print(told, out)
        said = json.loads(out)
        assert (code, said["recovered"], said["url"]) == (0, True, "http://shop.test/")
        assert said["failing_ms"] / 1000 == pytest.approx(times["withdrawn"] - times["cut"], abs=3)
        assert said["gap_ms"] < said["failing_ms"] / 4
        assert 0.2 < said["lost"] / said["failing_requests"] < 0.55
        assert said["heir"] in set(stage.nodes) - {owner}
        assert (said["connections_survived"], said["connections_broken"]) == (0, 5)
        assert told.count("some requests have failed for") >= 2
