"""The real reporter process against an API server and a speaker on loopback.

The simulation has a shell of its own. These tests show that reporter/main.py carries out each command of the core too.
"""

import socket
import time
from collections import Counter
from functools import partial
from typing import get_args
from unittest.mock import ANY, Mock

import anyio
import pytest
from structlog.testing import capture_logs

from cluster.markedpods import NAME
from reporter import writes
from reporter.core import Unmarked
from reporter.detector import Reconnect, Request
from reporter.main import Reporter
from reporter.marks import POLICY_PREFIX, RETURNED
from reporter.objects import ConfigMap, Meta
from reporter.options import ReporterOptions
from reporter.probes import Answer, Probe
from reporter.speakers import Ask, MemberList
from tests.unit.cluster.scripted import ScriptedServer, until
from tests.unit.reporter.builders import OTHER

pytestmark = pytest.mark.system

MEMBERS = MemberList("n1", "boot", frozenset({"n1"}), frozenset({"n2"}), False, "r", False, 5.0)
KUBECONFIG = """
current-context: test
contexts: [{name: test, context: {cluster: test}}]
clusters: [{name: test, cluster: {server: "%s"}}]
"""


async def empty_cluster(request, answer):
    """Answer as an API server without objects that has the admission policies, and as a speaker."""
    if request.path == "/members":
        if request.query:
            await answer.status(500, "Broken")
        else:
            await answer.json(MEMBERS)
    elif "watch" in request.query:
        await answer.begin()
        await anyio.sleep_forever()
    elif "dryRun" in request.query:
        await answer.status(422, "Invalid", POLICY_PREFIX)
    else:
        await answer.json({"metadata": {"resourceVersion": "1"}, "items": []})


def take_added(added, _now):
    if not added:
        return None
    return added.pop()


class Bench:
    """A reporter whose real core also gives the commands that a test adds. An empty cluster causes none."""

    def __init__(self, server, kubeconfig):
        self.server = server
        options = ReporterOptions(
            node_name="n1", pod_name="own", namespace="ns", speaker_port=server.port, kubeconfig=kubeconfig
        )
        self.reporter = Reporter(options)
        core = self.reporter.core
        self.core = core
        self.outputs = []
        self.writes = {"take_write": [], "take_publication": []}
        core.take_outputs = lambda real=core.take_outputs: [*real(), *self._take_added_outputs()]
        for name, added in self.writes.items():
            setattr(core, name, partial(take_added, added))
        core.next_deadline = lambda: time.monotonic() + 0.01
        core.receive_answer = Mock()
        core.receive_member_list = Mock()
        core.ask_failed = Mock()

    def _take_added_outputs(self):
        taken = self.outputs
        self.outputs = []
        return taken

    def watches(self):
        """How often each kind has been watched, in all namespaces or in the reporter's own."""
        paths = (each.path for each in self.server.requests if "watch" in each.query)
        return Counter(path.partition("v1/")[2] for path in paths)

    def sent(self, method):
        return [each for each in self.server.requests if each.method == method and "dryRun" not in each.query]


@pytest.fixture
async def bench(tmp_path):
    async with ScriptedServer(empty_cluster) as server, anyio.create_task_group() as tasks:
        (tmp_path / "config").write_text(KUBECONFIG % server.url)
        made = Bench(server, str(tmp_path / "config"))
        tasks.start_soon(made.reporter.run)
        await until(lambda: len(made.watches()) == 6 and made.core.confined)
        yield made
        made.reporter.stop()


def test_each_kind_of_request_has_a_test_below():
    assert set(get_args(Request)) == {Probe, Ask, Reconnect}


async def test_a_probe_is_sent_and_its_answer_reaches_the_core(bench):
    with socket.create_server(("127.0.0.1", 0)) as listening:
        probe = Probe("n2", *listening.getsockname())
        bench.outputs.append(probe)
        await until(lambda: bench.core.receive_answer.called)
    bench.core.receive_answer.assert_called_once_with(probe, ANY, Answer.ACCEPTED)


async def test_a_speaker_is_asked_and_its_answer_or_its_error_reaches_the_core(bench):
    answered = Ask("n1", "127.0.0.1", 0.0)
    failing = Ask("n1", "127.0.0.1", 0.0, "r")
    bench.outputs += [answered, failing]
    await until(lambda: bench.core.receive_member_list.called and bench.core.ask_failed.called)
    bench.core.receive_member_list.assert_called_once_with(answered, MEMBERS, ANY)
    bench.core.ask_failed.assert_called_once_with(failing, "HTTP 500", ANY)


async def test_reconnect_reopens_the_watches_of_the_kinds_that_the_reporter_patches(bench):
    before = bench.watches()
    bench.outputs.append(Reconnect())
    await until(lambda: len(bench.watches() - before) >= 3)
    assert bench.watches() - before == {"pods": 1, "endpointslices": 1, "namespaces/ns/configmaps": 1}


async def test_a_notification_is_logged_and_posted_as_an_event(bench):
    with capture_logs() as lines:
        bench.outputs.append(Unmarked("n2", 3))
        await until(lambda: bench.sent("POST"))
    assert {"event": "marksRemoved", "member": "n2", "pods": 3, "log_level": "info"} in lines
    assert RETURNED.encode() in bench.sent("POST")[0].body


@pytest.mark.parametrize(
    ("source", "write"),
    [
        ("take_write", writes.unmark(OTHER)),
        ("take_publication", writes.publish(ConfigMap(Meta(NAME, "ns"), {}), {"n2": "x"})),
    ],
    ids=["Pod", "ConfigMap"],
)
async def test_a_write_is_sent_and_its_result_reaches_the_core(bench, source, write):
    bench.writes[source].append(write)
    await until(lambda: bench.core.write_counts)
    assert bench.core.write_counts == {(write.kind, "ok"): 1}
    assert [each.path for each in bench.sent("PATCH")] == [write.path]
