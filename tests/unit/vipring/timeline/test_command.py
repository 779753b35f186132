"""`vipring timeline` on a bundle, and its collector on journals that are served on loopback."""

import gzip
import json
import time
from contextlib import asynccontextmanager
from pathlib import Path

import anyio
import msgspec
import pytest
import uvicorn
from starlette.applications import Starlette
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route
from typer.testing import CliRunner

from tests.unit.vipring.fakeapi import PODS, FakePod, fake_api, kubeconfig
from tests.unit.vipring.timeline.cluster import Cluster, vip
from vipring.cli import app
from vipring.daemon.server import listen
from vipring.history.collect import OBSERVERS, Collector
from vipring.history.merge import merge
from vipring.kube.client import Where
from vipring.kube.pods import RunningPod

runner = CliRunner(env={"COLUMNS": "200"})


@pytest.fixture(scope="module")
def bundle(tmp_path_factory) -> tuple[str, str]:
    """A bundle from after the death of the first Service's owner, and that node."""
    cluster = Cluster()
    dead = cluster.holder(vip(0))
    cluster.kill(dead)
    path = tmp_path_factory.mktemp("timeline") / "bundle.json.gz"
    path.write_bytes(gzip.compress(msgspec.json.encode({"journals": cluster.collect_journals()})))
    return str(path), dead


@pytest.mark.parametrize("name", ["web-0", "default/web-0", str(vip(0))])
def test_a_service_or_an_address_narrows_the_timeline(bundle, name):
    path, dead = bundle
    done = runner.invoke(app, ["timeline", name, "--from", path, "--since", "1m", "--json"])
    (move,) = json.loads(done.stdout)["moves"]
    assert (move["address"], move["from"], move["cause"]) == (str(vip(0)), dead, "nodeDead")
    text = runner.invoke(app, ["timeline", name, "--from", path]).stdout
    assert f"{vip(0)} (default/web-0) moved from {dead} to {move['to']}" in text
    assert f"{vip(0)} is now announced by {move['to']}." in text


def test_a_node_narrows_the_timeline(bundle):
    path, dead = bundle
    told = json.loads(runner.invoke(app, ["timeline", dead, "--from", path, "--json"]).stdout)
    assert {dead in (move["from"], move["to"]) for move in told["moves"]} == {True}
    assert {each["node"] for each in told["members"]} == {dead}


@pytest.mark.parametrize(
    ("arguments", "status", "line"),
    [
        (["nginx"], 1, "no Service, address or node 'nginx' is known; allowed: NAME or NAMESPACE/NAME"),
        (["--since", "10"], 2, '--since: "10" is not a duration; allowed: a number with s, m, h or d'),
        (["--since", "999999999h"], 2, "up to 8760h"),
        (["--from", __file__], 2, "it is not a support bundle; allowed: a file of `vipring doctor --bundle`"),
        (["--from", __file__ + ".gz"], 2, "No such file or directory"),
    ],
)
def test_bad_input_gets_one_line(bundle, arguments, status, line):
    done = runner.invoke(app, ["timeline", "--from", bundle[0], *arguments])
    assert (done.exit_code, len(done.stderr.splitlines())) == (status, 1)
    assert line in done.stderr


@pytest.mark.system
def test_metallbs_speakers_are_named_as_having_no_journal(tmp_path):
    pod = FakePod("n1", b"").listed()
    pod["spec"]["containers"] = [{"name": "speaker", "image": "metallb/speaker:v0.14.9"}]
    objects = {PODS: {"items": [pod]}, f"{PODS}/speaker-n1:7472/proxy/journal": 404}
    with fake_api(tmp_path, objects=objects) as api:
        done = runner.invoke(app, ["timeline", "--kubeconfig", api.kubeconfig])
    assert done.exit_code == 1
    assert (
        "on n1 its speaker is MetalLB's, and keeps no journal; `vipring members --from-logs`" in done.stderr
    )


@asynccontextmanager
async def proxied(cluster: Cluster, directory: Path):
    """The cluster's journals behind an API server's paths. Yields where that is, and the size of each answer."""
    sizes: list[int] = []
    ahead = cluster.now + 10 - time.monotonic()

    async def journal(request):
        process = cluster.up.get(request.path_params["node"])
        if process is None:
            return PlainTextResponse("no route to host", status_code=503)
        body = process.page(request.query_params, time.monotonic() + ahead)
        sizes.append(len(body))
        return Response(body)

    routes = [Route(PODS + "/speaker-{node}:7472/proxy/journal", journal)]
    server = uvicorn.Server(
        uvicorn.Config(Starlette(routes=routes), log_config=None, access_log=False, ws="none")
    )
    with listen("127.0.0.1", 0) as listener:
        config = directory / "kubeconfig"
        config.write_text(kubeconfig(f"http://127.0.0.1:{listener.getsockname()[1]}"))
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(server.serve, [listener])
            yield Where(kubeconfig=str(config)), sizes
            server.should_exit = True


@pytest.mark.system
async def test_the_collector_asks_few_witnesses_and_later_only_for_what_is_new(tmp_path):
    cluster = Cluster(nodes=8, services=800)
    pods = [msgspec.convert(FakePod(name, b"").listed(), RunningPod) for name in cluster.names]
    async with proxied(cluster, tmp_path) as (where, sizes), where.client() as client:
        collector = Collector(where, wait_s=30.0)
        await collector.poll(client, pods)
        runs = collector.journals().runs
        assert sum(len(run.claims.entries) for run in runs) == 800
        seen = [len(run.claims.entries) + len(run.sightings.entries) for run in runs if run.sightings.entries]
        assert seen == [800] * OBSERVERS, "which takes two answers"

        witnesses = [run for run in runs if run.sightings.entries]
        assert all(run.sightings.until == run.answered for run in witnesses), "else it counts as silent since"

        revision = collector.revision
        sizes[:] = []
        await collector.poll(client, pods)
        assert (collector.revision, len(sizes)) == (revision, 8)
        assert max(sizes) < 500

        lost = cluster.of("n8")
        cluster.kill("n8")
        await collector.poll(client, pods)
        assert collector.journals().problems["n8"].reason == "noAnswer"
        cluster.now += 2
        cluster.start("n8")
        await collector.poll(client, pods)
    journals = collector.journals()
    assert ([run.node for run in journals.runs][-2:], journals.problems) == (["n8", "n8"], {})
    assert sorted(entry.address for entry in journals.runs[-1].claims.entries) == lost
    assert collector.revision > revision
    assert len(merge(journals, 0.0).addresses) == 800
