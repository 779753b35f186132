"""What the comparison with MetalLB accepts, counts, records and shows."""

import json
import re
import tarfile
from xml.etree import ElementTree

import pytest
import yaml
from msgspec.structs import replace

from bench.compare import __main__ as command
from bench.compare import results
from bench.compare.metallb import MANIFEST, PROGRAMS, MetalLB
from bench.compare.results import (
    CLIENTS,
    POLICIES,
    PUBLISHED,
    WINDOW_S,
    Comparison,
    Connections,
    Cost,
    Effect,
    Product,
    Run,
    Step,
)
from bench.compare.steps import fates, per_second
from bench.pages import compare as page
from bench.pages import marks
from bench.series import Facts
from chaos.instruments.traffic_figures import Connection
from chaos.website.clients import Outage, Request
from vipring import __version__


def run(product, seconds=0.5, broken=0):
    outage = Outage(seconds, 2000, {"timeout": round(10 * seconds)})
    effect = Effect(
        dict.fromkeys(CLIENTS, outage),
        dict.fromkeys(POLICIES, Connections(100, broken, 0)),
        Connections(100, broken // 2, 0),
    )
    return Run(
        product=product,
        commit="0123456789ab",
        costs={"speaker": [Cost(40, 20, 0.01), Cost(60, 20, 0.02)], "controller": [Cost(30, 20, 0.001)] * 2},
        new_services_s=[0.1, 0.12, 0.5],
        effects=dict.fromkeys(Step, effect),
        window={name: [(30, 15 * (second < seconds)) for second in range(WINDOW_S)] for name in CLIENTS},
    )


def comparison(*runs):
    return Comparison("v1.34.3", "0.16.2", list(runs), __version__)


def headline(found):
    return page.headline(found, [], marks.recorded("relay"))


def cells(lines, first):
    return [line.strip("| ").split(" | ")[1:3] for line in lines if line.startswith(f"| {first}")]


@pytest.fixture
def directory(tmp_path):
    workloads = [
        {
            "kind": kind,
            "metadata": {"name": name},
            "spec": {"template": {"spec": {"containers": [{"image": f"metallb/{name}:v0.16.2"}]}}},
        }
        for name, kind in zip(PROGRAMS, ("DaemonSet", "Deployment"), strict=True)
    ]
    (tmp_path / MANIFEST).write_text(yaml.safe_dump_all(workloads))
    for name in PROGRAMS:
        (tmp_path / name).write_text(name)
    return tmp_path


@pytest.fixture
def played(tmp_path, monkeypatch):
    """The products of the labs that the command starts."""
    labs = []

    async def play(product, *_):
        labs.append(product)
        return run(product)

    async def image():
        return tmp_path

    monkeypatch.setattr(command, "play", play)
    monkeypatch.setattr(command, "build_image", image)
    monkeypatch.setattr(command, "end_as_interrupted", lambda: None)
    monkeypatch.setattr(command.services, "fresh_facts", lambda: Facts("0123456789ab", "v1.34.3", ()))
    monkeypatch.setattr(results, "FILE", tmp_path / "runs.json")
    monkeypatch.setattr(page, "write", lambda: None)
    return labs


def test_each_program_gets_the_image_that_the_manifest_names(directory):
    archives = MetalLB.read(directory).write_archives(directory)
    with tarfile.open(archives["metallb/speaker:v0.16.2"]) as archive:
        assert json.load(archive.extractfile("manifest.json"))[0]["RepoTags"] == ["metallb/speaker:v0.16.2"]
        assert json.load(archive.extractfile("config.json"))["config"]["Entrypoint"] == ["/speaker"]


@pytest.mark.parametrize(
    ("name", "text", "said"),
    [
        ("speaker", None, "lacks speaker"),
        (MANIFEST, "kind: Pod", "workloads"),
        (MANIFEST, "- 1", "workloads"),
    ],
)
def test_a_wrong_directory_is_refused_in_one_line(directory, played, capsys, name, text, said):
    (directory / name).unlink()
    if text:
        (directory / name).write_text(text)
    assert command.main([f"--metallb={directory}"]) == 1
    (line,) = capsys.readouterr().err.splitlines()
    assert str(directory) in line
    assert said in line
    assert not played


def test_the_products_take_turns_and_all_runs_are_recorded(directory, played):
    assert command.main([f"--metallb={directory}"]) == 0
    assert played == [*PUBLISHED] * 3
    assert results.recorded() == comparison(*map(run, played))


@pytest.mark.parametrize(("commit", "added"), [("0123456789ab", PUBLISHED), ("ba9876543210", ())])
def test_runs_are_added_only_to_those_of_the_same_commit(directory, played, commit, added):
    earlier = replace(run(Product.REPORTER, 9), commit=commit)
    results.record(comparison(earlier))
    assert command.main([f"--metallb={directory}", "--add", "--runs=1"]) == 0
    assert played == [*PUBLISHED]
    assert results.recorded().runs == [earlier, *map(run, added)]


def test_some_steps_of_one_product_are_added_and_replace_nothing(directory, played, monkeypatch):
    async def play(product, _archives, _metallb, _logs, only):
        return Run(product=product, effects=dict.fromkeys(only, run(product).effects[Step.MOVE]))

    monkeypatch.setattr(command, "play", play)
    results.record(comparison(run(Product.METALLB)))
    words = [f"--metallb={directory}", "--runs=1", "--product=vipring", "--step=pause-2", "--step=switch"]
    with pytest.raises(SystemExit):
        command.main(words)
    assert command.main([*words, "--add"]) == 0
    _, added = results.recorded().runs
    assert (added.product, list(added.effects)) == (Product.VIPRING, [Step.PAUSE_2, Step.SWITCH])


def test_no_run_is_added_to_those_of_another_version(directory, played, capsys):
    results.record(Comparison("v1.34.3", "0.15.0", []))
    assert command.main([f"--metallb={directory}", "--add"]) == 1
    assert "MetalLB 0.15.0" in capsys.readouterr().err
    assert not played


def test_a_failed_lab_is_kept_and_repeated_but_not_for_ever(directory, played, monkeypatch):
    async def play(product, *_):
        played.append(product)
        return Run(product=product, error="no address") if product is Product.METALLB else run(product)

    monkeypatch.setattr(command, "play", play)
    assert command.main([f"--metallb={directory}"]) == 1
    assert played == [*PUBLISHED] * 3 + [Product.METALLB] * 3
    assert len(results.recorded().runs) == len(played)


def test_without_metallb_and_in_a_trial_nothing_is_recorded(directory, played):
    assert command.main([]) == 0
    assert played == [Product.REPORTER] * 3
    assert command.main([f"--metallb={directory}", "--trial"]) == 0
    assert not results.FILE.exists()


def test_an_interrupted_request_counts_in_the_first_second():
    seen = [(98.0, "timeout"), (99.5, ""), (99.9, "timeout"), (100.2, ""), (169.9, "502"), (170.0, "502")]
    requests = [Request("a", at, "", error) for at, error in seen] + [Request("b", 101.0, "", "502")]
    assert per_second(requests, "a", 100.0) == [(2, 1), *[(0, 0)] * 68, (1, 1)]


def test_the_readme_has_the_reporters_medians_and_the_page_also_the_worst_run():
    ours = run(Product.REPORTER, 0.4), run(Product.REPORTER, 0.5, broken=3), run(Product.REPORTER, 9)
    found = comparison(run(Product.METALLB, 52.2, broken=100), *ours)
    assert cells(page.measured(found), "Requests fail")[0] == ["52.2", "0.5 (9.0)"]
    assert cells(page.measured(found), "Broken")[0] == ["200", "0 (6)"]
    found.runs.append(run(Product.VIPRING, 1.0))
    lines = headline(found)
    assert cells(lines, "Power cut: new") == [["52 s", "0.5 s"]]
    assert cells(lines, "Planned move") == cells(lines, "Rolling") == [["100 TCP, 50 UDP", "0 TCP, 0 UDP"]]
    assert cells(lines, "Idle") == [["80 MB"] * 2, ["3.2 %"] * 2]


def test_a_new_services_time_is_the_median_of_all_runs():
    found = comparison(run(Product.REPORTER), replace(run(Product.REPORTER), new_services_s=[0.2, 0.3]))
    assert cells(headline(found), "A new Service") == [[marks.UNKNOWN, "0.20 s"]]


def test_the_readme_orders_its_versions_as_numbers():
    found = replace(comparison(run(Product.METALLB, 52.2), run(Product.REPORTER, 0.4)), version="0.10.0")
    head, *_ = page.headline(found, [], {**marks.recorded("relay"), "version": "0.9.0"})
    assert head.endswith("| vipring 0.9.0, 0.10.0 |")


def test_a_reset_counts_only_if_it_comes_while_the_client_still_waits():
    def cut(product, *ends):
        connections = [Connection(0, busy, "", "", 0, error, 100 + after) for busy, error, after in ends]
        found = run(product)
        effect = replace(
            found.effects[Step.DEATH], connections=dict.fromkeys(POLICIES, fates(connections, 100))
        )
        return replace(found, effects={Step.DEATH: effect})

    reset = "ECONNRESET"
    # The idle connection learns of its end only by the request that follows the step.
    theirs = cut(Product.METALLB, (True, reset, 6.4), (True, "timeout", 29.9), (False, reset, 70))
    ours = cut(Product.VIPRING, (True, reset, 5.1), (True, reset, 6.3), (False, reset, 5.2))
    lines = page.measured(comparison(theirs, ours))
    assert cells(lines, "Last reset")[::2] == [["6.4", "6.3"], ["-", "5.2"]]
    assert cells(lines, "Without a reset")[::2] == [["1", "0"], ["1", "0"]]


def test_a_failed_lab_stays_in_the_figures_and_shows_no_zero():
    found = comparison(Run(product=Product.METALLB, error="no address\nmore"), run(Product.VIPRING))
    assert {row.split(" | ")[1] for row in headline(found)[2:-1]} == {"not measured"}
    assert page.measured(found)[-1] == "* `lab 1 (MetalLB): no address`"


def test_the_picture_has_a_bar_for_each_second_with_failures():
    found = comparison(run(Product.METALLB, 50), run(Product.METALLB, 52), run(Product.REPORTER, 0.5))
    paths = ElementTree.fromstring(page.drawn(found)).findall("{*}path")
    theirs, ours = ([float(one) for one in re.findall(r"v-([\d.]+)", path.get("d"))] for path in paths[:2])
    (half,) = ours
    assert theirs == [half] * 50 + [half / 2] * 2
