"""`vipring drill` as a user runs it, from a machine on the segment: its gap is the one that the lab records."""

from __future__ import annotations

import json
import signal
import time

import anyio
import pytest

from chaos import install
from chaos.stage import Stage, until
from speaker.drill import ANNOTATION
from tests.lab.support.drill_lab import SERVICE, drill, drilled_lab, measured

pytestmark = pytest.mark.alone

AGREES_MS = 100.0
"""Both clients share the cores with everything else here. `python -m tests.lab.support.drill_lab 10` measures how well they agree."""


async def as_it_was(stage: Stage) -> None:
    """No annotation is left, and every speaker is in the ring again."""
    pods = await stage.lab.api.get("/api/v1/namespaces/metallb-system/pods", dict)
    assert [ANNOTATION for pod in pods["items"] if ANNOTATION in pod["metadata"].get("annotations", {})] == []
    await stage.ring_is(stage.nodes, 60)


@pytest.fixture(autouse=True)
def can_be_interrupted():
    """Who runs the tests in the background of a shell has SIGINT ignored, and so would the drill."""
    before = signal.getsignal(signal.SIGINT)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


@pytest.mark.timeout(240)
async def test_a_drill_measures_what_the_lab_measures_and_cleans_up():
    async with drilled_lab() as (lab, vip):
        stage = Stage(lab)

        crash = await measured(lab, vip)
        said = crash.said
        print(f"crash: said {said}, recorded {crash.recorded_ms:.1f} ms")
        assert said.gap_ms == pytest.approx(crash.recorded_ms, abs=AGREES_MS)
        assert said.asked_anew
        if (await stage.status(said.heir)).relay.state == "active":
            assert (said.connections_survived, said.connections_broken) == (5, 0)
        else:
            assert lab.rootless
            assert said.connections_broken > 0
        assert said.heir in set(stage.nodes) - {said.owner}
        assert 0 < said.noticed_ms < min(said.announced_ms, said.served_ms)
        await as_it_was(stage)

        async def interrupt(process) -> None:
            process.send_signal(signal.SIGINT)

        code, _, told = await drill(lab, ["--yes"], once="was told to exit", act=interrupt)
        assert (code, told.splitlines()[-1]) == (130, "vipring: interrupted; the speaker's pod is as it was")
        await as_it_was(stage)

        async def pull_the_plug(_process) -> None:
            await lab.power_off(said.owner)

        async def only_the_address_fails_over():
            return said.owner not in await stage.ready_nodes(SERVICE)

        await stage.label(f"echo-{said.owner}", {install.BACKEND_LABEL: "no"})
        await until(f"the backend on {said.owner} is still there", only_the_address_fails_over, 20)
        dead = await measured(lab, vip, "--by-hand", once="pull the plug", act=pull_the_plug)
        print(f"by hand: said {dead.said}, recorded {dead.recorded_ms:.1f} ms")
        assert dead.said.gap_ms == pytest.approx(dead.recorded_ms, abs=AGREES_MS)
        assert dead.said.heir == said.heir
        assert 0 < dead.said.noticed_ms < dead.said.gap_ms + AGREES_MS


@pytest.mark.timeout(240)
@pytest.mark.slow(seconds=50)
async def test_a_drill_watches_for_as_long_as_a_third_of_the_requests_fail():
    """Two drills watch one power cut. The dead Pod stays an endpoint until the impatient one has given up."""
    async with drilled_lab(website=True) as (lab, vip):
        stage = Stage(lab)
        owner = next(each.owner for each in (await stage.status("n1")).vips if each.address == vip)
        by_hand, watching, times = ["--yes", "--json", "--by-hand"], anyio.Event(), {}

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
