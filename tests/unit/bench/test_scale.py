"""The parts of the benchmark of large clusters that need no lab."""

import asyncio

import pytest

from bench.pages import scale
from bench.scale import results
from bench.scale.clients import Clients
from bench.scale.layout import POD_NETWORK, REAL, SERVICES, Layout
from bench.scale.results import Run
from chaos.lab.apiserver.store import SERVICE_NETWORK


@pytest.mark.parametrize("size", [100, 300])
def test_a_death_is_the_same_work_at_every_size(size):
    layout = Layout(size)
    assert len(layout.stubs) + len(REAL) == size
    assert len(layout.endpoints) == SERVICES
    assert {len(set(layout.pairs([name]))) for name in layout.victims} == {10}


def test_no_pod_can_have_a_cluster_ip():
    assert not POD_NETWORK.overlaps(SERVICE_NETWORK)


def test_failed_runs_stay_on_the_page_and_those_of_other_commits_go(tmp_path):
    results.record(tmp_path, "stubs-today-100", Run("status", "earlier", 1.0, {"seconds": 1}))
    for run in (
        Run("status", "abc", 1.0, failure="no result"),
        Run("status", "abc", 1.0, {"seconds": 16, "lines": 9, "code": 0}),
    ):
        results.record(tmp_path, "stubs-today-1000", run)
    page = "\n".join(scale.measured(results.recorded(tmp_path)))
    assert "| failed; 16.0 |" in page
    assert "time of status: 16 s, at most 15" in page
    assert "earlier" not in page
    assert "step status: no result" in page


@pytest.mark.system
@pytest.mark.parametrize(("answer", "broken"), [(b"pod\n", 0), (b"", 1)])
def test_a_connection_without_an_answer_is_broken(answer, broken):
    async def serve(reader, writer):
        await reader.readline()
        writer.write(answer)
        writer.close()

    async def count():
        async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
            clients = Clients(server.sockets[0].getsockname()[1])
            await clients.hold_connection("new", "127.0.0.1", 0)
        return clients.figures["new"], clients.figures["new_broken"]

    assert asyncio.run(count()) == (1, broken)
