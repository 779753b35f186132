"""The reporter's reports in the timeline: one entry for each death, on the clock of the machine that asks."""

import gzip
import json
from datetime import UTC, datetime

import anyio
import msgspec
import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from reporter.status import Ending, ReporterStatus, ReportStatus
from tests.unit.vipring.fakeapi import FakePod, fake_api
from tests.unit.vipring.timeline.cluster import EPOCH, Cluster, vip
from vipring.cli import app
from vipring.history.collect import Collector
from vipring.history.incidents import incidents
from vipring.history.journals import Replica
from vipring.history.merge import merge
from vipring.history.reports import answered
from vipring.history.select import select, until
from vipring.kube.client import Where
from vipring.kube.pods import reporters
from vipring.ui.documents import history


def text(at, wrong_s=0.0):
    return "" if at is None else datetime.fromtimestamp(EPOCH + at + wrong_s, UTC).isoformat()


class Death:
    """The first Service's owner was declared dead `at`, a minute ago."""

    def __init__(self, wrong_s=0.0):
        cluster = Cluster()
        self.node = cluster.holder(vip(0))
        self.others = [each for each in cluster.names if each != self.node]
        for each in self.others:
            cluster.up[each].wrong_s = wrong_s
        cluster.kill(self.node)
        cluster.now += 60
        self.journals = cluster.collect_journals()
        (self.at,) = (each.at - EPOCH for each in merge(self.journals, 0).members if each.event == "dead")

    def replica(self, number, *spans, wrong_s=0.0, trip_s=0.004, **fields):
        """A span is the start, the end and the ending of a report, in seconds after the verdict."""
        now = self.journals.now
        reports = tuple(
            ReportStatus(
                **{
                    "node": self.node,
                    "at": text(self.at + start, wrong_s),
                    "marked": 3,
                    "marked_at": text(self.at + start + 0.05, wrong_s),
                    "ending": ending,
                    "ended_at": text(end and self.at + end, wrong_s),
                }
                | fields
            )
            for start, end, ending in spans
        )
        return Replica(
            pod=f"r{number}",
            node=self.others[number],
            now=text(now - 0.002, wrong_s),
            sent=now - trip_s,
            received=now,
            reports=reports,
        )

    def timeline(self, *replicas, since=50.0):
        return merge(replace(self.journals, reporters=replicas), EPOCH + since)

    def after(self, moment):
        return round(moment - EPOCH - self.at, 2)


@pytest.fixture(scope="module")
def death():
    return Death()


@pytest.mark.parametrize("wrong_s", [0.0, 300.0, -7.0])
def test_two_replicas_make_one_entry_of_the_death_whatever_their_clocks(death, wrong_s):
    found = death.timeline(
        death.replica(0, (0.2, 12, "returned"), marked=2),
        death.replica(1, (0.1, 12.1, "returned"), wrong_s=wrong_s, spared={"volume": 1}),
    )
    (report,) = found.reports
    moments = report.declared_dead_at, report.at, report.marked_at, report.ended_at
    assert [*map(death.after, moments)] == [0, 0.1, 0.15, 12.1]
    assert (report.reporters, report.group) == (("r0", "r1"), found.moves[0].group)
    assert [each.clock_offset_s for each in found.reporters] == pytest.approx([0, wrong_s], abs=0.01)
    lines = [each for each in incidents(found) if each.kind in {"member", "report"}]
    assert [each.text for each in lines[-2:]] == [
        f"{death.node}: declared dead",
        f"{death.node}: the reporter marked 3 Pods as not ready; "
        "after 12 s the node answered again, so the marks were removed",
    ]
    assert lines[-1].detail == "declared dead, reported +0.10 s, first mark +0.15 s; spared: 1 with a volume"
    assert [death.node in each.names for each in history(found).lines if each.kind == "report"] == [True]


def test_after_a_slow_answer_the_clock_of_the_nodes_speaker_counts():
    death = Death(wrong_s=40.0)
    (report,) = death.timeline(death.replica(0, (0.1, None, ""), wrong_s=40.0, trip_s=1.2)).reports
    assert death.after(report.at) == 0.1


def test_two_deaths_of_one_node_stay_apart(death):
    spans = (0.1, 1, "returned"), (1.5, None, "")
    found = death.timeline(death.replica(0, *spans))
    assert [(death.after(each.at), each.ending) for each in found.reports] == [(0.1, "returned"), (1.5, None)]
    spans = (0.1, 1, "returned"), (5, 6, "rebooted")
    found = death.timeline(death.replica(0, *spans), death.replica(1, *spans))
    assert [(each.ending, len(each.reporters)) for each in found.reports] == [
        ("returned", 2),
        ("rebooted", 2),
    ]


def test_a_report_holds_until_the_last_replica_that_answers_ends_it(death):
    holding = death.replica(0, (0.1, None, ""))
    ended = death.replica(1, (0.1, 3, "overruled"))
    silent = replace(holding, problem="it does not answer")
    endings = [
        death.timeline(*each).reports[0].ending for each in ([holding, ended], [silent, ended], [silent])
    ]
    assert endings == [None, "overruled", "unknown"]


def test_each_ending_has_its_words(death):
    lines = {
        each.text.partition("; ")[2]
        for ending in ("", *Ending)
        for each in incidents(death.timeline(death.replica(0, (0.1, 3 if ending else None, ending))))
        if each.kind == "report"
    }
    assert len(lines) == len(Ending) + 1
    assert not [line for line in lines if line.removeprefix("after 2.90 s ") in set(Ending)]


def test_a_report_without_marks_or_a_verdict_on_record(death):
    found = death.timeline(death.replica(0, (0.1, None, ""), node="n9", marked=0, marked_at=""))
    (line,) = (each for each in incidents(found) if each.kind == "report")
    assert (line.text, line.detail) == (
        "n9: the reporter marked no Pod as not ready; the report still holds",
        "",
    )
    assert select(found, "n9").reports == found.reports


def test_a_period_and_a_name_select_reports(death):
    replica = death.replica(0, (0.1, 12, "confirmed"))
    found = death.timeline(replica)
    assert until(found, EPOCH + death.at).reports == ()
    assert [(each.ending, each.ended_at) for each in until(found, EPOCH + death.at + 5).reports] == [
        (None, None)
    ]
    assert [len(death.timeline(replica, since=death.at + each).reports) for each in (5, 20)] == [1, 0]
    assert [len(select(found, name).reports) for name in (death.node, death.others[0], "web-0")] == [1, 0, 1]


def test_a_reader_keeps_the_reports_of_a_replica_that_restarts(death):
    before = death.replica(0, (0.1, None, ""))
    later = death.replica(0, (70, None, ""))
    status = ReporterStatus("", before.node, True, before.now, reports=before.reports)
    assert answered(before, status, 0, 0).reports == before.reports
    after = answered(before, replace(status, reports=later.reports), 0, 0)
    assert [each.ending for each in after.reports] == ["unknown", ""]


def test_a_confirmed_report_may_have_ended_with_the_deletion_of_its_node(death, tmp_path):
    journals = replace(death.journals, reporters=(death.replica(0, (0.1, 4.6, "confirmed")),))
    path = tmp_path / "bundle"
    path.write_bytes(gzip.compress(msgspec.json.encode({"journals": journals})))
    said = CliRunner().invoke(app, ["timeline", "--from", str(path)])
    assert "Kubernetes agreed, or the Node was deleted" in " ".join(said.stdout.split())


def test_a_bundle_has_the_reports_and_one_with_a_bad_time_is_left_out(death, tmp_path):
    replicas = death.replica(0, (0.1, 45, "confirmed")), death.replica(1, (0.1, None, ""), at="soon")
    path = tmp_path / "bundle"
    path.write_bytes(
        gzip.compress(msgspec.json.encode({"journals": replace(death.journals, reporters=replicas)}))
    )
    said, document = (
        CliRunner().invoke(app, ["timeline", "--from", str(path), *more]) for more in ([], ["--json"])
    )
    assert "marked 3 Pods as not ready; after 45 s Kubernetes agreed" in said.stdout
    assert [(each["node"], each["marked"]) for each in json.loads(document.stdout)["reports"]] == [
        (death.node, 3)
    ]


@pytest.mark.system
def test_the_collector_asks_each_replica_and_remembers_one_that_is_gone(tmp_path):
    report = ReportStatus("n3", text(-5), 2)
    body = msgspec.json.encode(ReporterStatus("", "n1", True, text(0), reports=(report,)))
    pods = FakePod("n1", body, component="reporter"), FakePod("n2", 503, component="reporter")

    async def twice(where):
        async with where.client() as client:
            collector = Collector(where, wait_s=30.0)
            found = []
            for listed in (await reporters(client, where.namespace), ()):
                await collector.poll(client, (), listed)
                found.append(merge(collector.journals(), 0))
            return found

    with fake_api(tmp_path, *pods) as api:
        first, second = anyio.run(twice, Where(kubeconfig=api.kubeconfig))
    assert {each.node: bool(each.problem) for each in first.reporters} == {"n1": False, "n2": True}
    assert [(each.node, each.ending) for each in (*first.reports, *second.reports)] == [
        ("n3", None),
        ("n3", "unknown"),
    ]
    assert second.reports[0].ended_at - second.reports[0].at == pytest.approx(5, abs=0.002)
