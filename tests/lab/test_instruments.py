"""Probe, observer, tap and neighbour watcher against real hosts.

The hosts are two namespaces behind a bridge, both with the kernel's own ARP or NDP.
"""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from chaos.instruments import neighbour_figures, observer_figures, probe_figures, recorder_figures
from tests.lab.support import two_hosts
from tests.namespaces import ISOLATED

pytestmark = pytest.mark.slow(seconds=10)

A, B = two_hosts.MACS["a"], two_hosts.MACS["b"]


@pytest.fixture(scope="module", params=[4, 6], ids=["ipv4", "ipv6"])
def measured(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> tuple[Path, dict[str, object]]:
    out = tmp_path_factory.mktemp("measured")
    done = subprocess.run(
        [*ISOLATED, sys.executable, "-m", two_hosts.__name__, str(out), str(request.param)],
        capture_output=True,
        text=True,
        timeout=50,
        check=False,
        cwd=Path(__file__).parents[2],
    )
    assert done.returncode == 0, (
        f"two_hosts: {done.stdout}{done.stderr}\nneeds: apt-get install iproute2 util-linux"
    )
    return out, {**json.loads(done.stdout), "vip": two_hosts.VIPS[request.param]}


def records(
    out: Path,
) -> tuple[probe_figures.ProbeRecord, probe_figures.ProbeRecord, observer_figures.ObserverRecord]:
    def read(name: str) -> list[str]:
        return (out / f"{name}.jsonl").read_text().splitlines(keepends=True)

    return (
        probe_figures.parse(read("udp")),
        probe_figures.parse(read("http")),
        observer_figures.parse(read("observer")),
    )


def test_all_three_end_by_themselves_with_whole_records(measured: tuple[Path, dict[str, object]]) -> None:
    out, facts = measured
    udp, http, seen = records(out)
    assert facts["codes"] == [0] * 5
    assert udp.complete
    assert http.complete
    assert seen.end is not None


def test_probe_sees_the_outage_and_who_answers(measured: tuple[Path, dict[str, object]]) -> None:
    out, facts = measured
    fault, back = float(str(facts["fault"])), float(str(facts["back"]))
    udp, http, _ = records(out)
    for record in (udp, http):
        gap = probe_figures.longest_gap(record, fault=fault)
        assert gap.start < back < gap.end, "the gap covers the time without an owner"
        assert gap.seconds >= back - float(str(facts["gone"])) - probe_figures.noise_s(record)
        assert probe_figures.sent_and_lost(record, since=fault)[1] > 0
    assert {answer.by for answer in udp.answered} == {"a", "b"}
    assert probe_figures.longest_gap(udp, fault=fault).by == "b"
    assert {answer.by for answer in http.answered} == {"200"}


def test_observer_sees_one_owner_two_owners_and_none(measured: tuple[Path, dict[str, object]]) -> None:
    out, facts = measured
    fault, back = float(str(facts["fault"])), float(str(facts["back"]))
    _, _, seen = records(out)
    states = [interval.owners for interval in observer_figures.intervals(seen, str(facts["vip"]))]
    assert states[-5:] == [{A}, {A, B}, {B}, frozenset(), {B}]
    assert observer_figures.two_owners_s(seen, since=0, until=fault) > 0
    assert observer_figures.two_owners_s(seen, since=fault, until=float(seen.end or 0)) == 0
    silent = observer_figures.no_owner_s(seen, since=fault, until=float(seen.end or 0))
    assert silent == pytest.approx(back - fault, abs=0.5)


def test_the_tap_sees_what_the_two_say_to_others(measured: tuple[Path, dict[str, object]]) -> None:
    out, facts = measured
    seen = recorder_figures.parse((out / "frames.jsonl").read_text().splitlines(keepends=True)).frames
    replies = [frame for frame in seen if (frame.kind, frame.sender) == ("reply", facts["vip"])]
    assert {frame.mac for frame in replies} == {A, B}
    assert {frame.mac for frame in replies if frame.at > float(str(facts["back"]))} == {B}
    assert all(frame.to not in (A, B) for frame in replies)


def test_the_client_forgets_and_learns_again(measured: tuple[Path, dict[str, object]]) -> None:
    out, facts = measured
    record = neighbour_figures.parse((out / "neighbour.jsonl").read_text().splitlines(keepends=True))
    assert len(record.deleted) > 3
    assert {entry.mac for entry in record.entries} == {"", A, B}
    assert neighbour_figures.right_s(record, B, since=float(str(facts["back"]))) == 0
