"""What kubectl's users type: -o, -h, flags before the command, help, svc/NAME, durations and completion."""

import json
import os
import re
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

from tests.released.exits import BUNDLE
from tests.unit.vipring.fakeapi import PODS, FakePod, fake_api
from vipring import __version__, manual
from vipring.cli import app
from vipring.group import command_first
from vipring.health.catalog import CATALOG
from vipring.health.catalog import manual as place
from vipring.kube.client import SourceError, Where
from vipring.kube.installation import locate_service
from vipring.times import duration

STATUS = json.loads(Path(__file__).with_name("status.json").read_text())


def run(*words):
    return CliRunner(env={"COLUMNS": "200"}).invoke(
        app, [*map(str, words)], prog_name="vipring", catch_exceptions=False
    )


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("-n plan --context=a -ojson status --all", "status -n plan --context=a -ojson --all"),
        ("--kubeconfig status explain web", "explain --kubeconfig status web"),
        ("--version status", "--version status"),
        ("-n", "-n"),
    ],
)
def test_global_flags_move_behind_the_command(typed, meant):
    assert command_first(typed.split()) == meant.split()


@pytest.mark.parametrize("command", ["doctor", "timeline"])
def test_each_format_has_the_same_document(command):
    expected = json.loads(run(command, "--from", BUNDLE, "--json").stdout)
    as_yaml = run("-o", "yaml", command, "--from", BUNDLE).stdout
    assert (as_yaml.startswith("{"), yaml.safe_load(as_yaml)) == (False, expected)
    assert json.loads(run(command, "--from", BUNDLE, "--json").stdout) == expected
    assert json.loads(run(command, "--from", BUNDLE, "--output=json").stdout) == expected


@pytest.mark.parametrize(
    ("typed", "line"),
    [
        ("status -o wide", "is not a format; allowed: json, yaml"),
        ("status --timeout soon", "is not a duration; allowed: seconds, or a number with s, m, h or d"),
        ("status --timeout -1", "allowed: at least 0s"),
        ("migrate --timeout 500ms", "allowed: at least 1s"),
        ("timeline --since 1h --since-time 2026-11-22", "exclude each other"),
        ("timeline --since-time yesterday", "is not a time; allowed: 2026-11-22"),
        ("timeline --until yesterday", "is not a time; allowed: 2026-11-22"),
        (f"timeline --since 1h --until 2h --from {BUNDLE}", "the period starts after its end"),
        ("doctor --api-address api.example.test", "takes one IPv4 or IPv6 address"),
        (f"doctor --api-address 198.18.1.1 --from {BUNDLE}", "excludes --api-address"),
        ("help BfdDwn", "did you mean BfdDown?"),
        ("help ../README.md", "no help on"),
        ("-n shop", "a command is missing"),
    ],
    ids=lambda text: text[:30],
)
def test_a_mistake_gets_one_line(typed, line):
    said = run(*typed.split())
    assert (said.exit_code, said.stdout, said.stderr.count("\n")) == (2, "", 1)
    assert line in said.stderr


def test_version_works_through_an_alias_for_a_cluster():
    assert run("--context", "edge", "version").stdout == run("--version").stdout == f"vipring {__version__}\n"
    assert json.loads(run("-o", "json", "version").stdout) == {"version": __version__}


def test_the_help_has_sections_and_standard_words():
    page = run("-h").stdout
    assert page == run("help").stdout
    assert re.findall(r"^(\w.*) Commands:\n  (\w+)", page, re.MULTILINE)[0] == ("Diagnostic", "status")
    assert "...\n" not in page.partition("Commands:")[2]
    commands = re.findall(r"^  ([a-z][a-z-]+)  ", page.partition("Commands:")[2], re.MULTILINE)
    # These have argparse's help.
    for command in set(commands) - {"speaker", "controller", "reporter", "demo", "chaos", "lab"}:
        own = run(command, "-h").stdout
        assert own == run("help", command).stdout
        assert own.startswith(f"Usage: vipring {command} ")
        assert not re.search("goodbye|witness|story|in a box", own + page)


def test_every_finding_has_an_entry_whose_links_can_be_followed():
    for kind in CATALOG:
        text = manual.entry(kind)
        assert text == manual.entry(place(kind))
        assert (text.splitlines()[0], text.count("\n#"), "](" in text) == (f"### {kind}", 0, False)
        assert [each for each in re.findall(r"`vipring help (\S+)`", text) if not manual.entry(each)] == []
    assert run("help", "bfddown", "--context", "edge").stdout.startswith("### BfdDown\n")


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("2d", 172800),
        ("1d12h", 129600),
        ("1h30m", 5400),
        ("10 min", 600),
        ("1 0m", None),
        ("d", None),
        ("1dd", None),
        ("", None),
    ],
)
def test_a_duration_may_have_days(text, seconds):
    assert duration(text) == seconds


@pytest.mark.parametrize("timeout", ["0", "0s", "0d"])
def test_a_timeout_is_a_number_or_a_duration(timeout, tmp_path):
    said = run("status", "--wait", "--timeout", timeout, "--kubeconfig", tmp_path / "none")
    assert "gave up waiting after 0 s" in said.stderr


def test_a_period_in_the_past_ends_where_it_is_told_to():
    def timeline(*words):
        return json.loads(run("timeline", "svc/echo-1", "--from", BUNDLE, "--json", *words).stdout)

    away, back = timeline()["moves"]
    middle = round((away["at"] + back["at"]) / 2, 3)
    between = datetime.fromtimestamp(middle, UTC).isoformat()
    before = timeline("--until", between)
    assert (before["moves"], before["since"], before["until"]) == ([away], middle - 3600, middle)
    assert before["addresses"][0]["periods"][-1]["end"] == middle
    assert [each["at"] for each in timeline("--since-time", between)["moves"]] == [back["at"]]
    assert "is now" not in run("timeline", "echo-1", "--from", BUNDLE, "--until", between).stdout


def speaker_that_knows(*services):
    def answer(key):
        problem = None if key in services else "serviceNotFound"
        return json.dumps(STATUS | {"service": {"service": key, "problem": problem}}).encode()

    return FakePod("n1", answer)


@pytest.mark.system
@pytest.mark.parametrize(
    ("text", "namespace", "existing", "key"),
    [
        ("web", "default", [], "default/web"),
        ("web", "shop", ["default/web"], "shop/web"),
        ("svc/web", "shop", [], "shop/web"),
        ("shop/web", "shop", [], "shop/web"),
        ("service/web", None, [], "default/web"),
        ("services/web", None, ["services/web", "default/web"], "services/web"),
        ("web", "metallb-system", ["default/web", "metallb-system/web"], "default/web"),
        ("web", "metallb-system", ["metallb-system/web"], "metallb-system/web"),
        ("web", "metallb-system", [], "default/web"),
    ],
)
def test_the_installation_is_found_beside_the_services_namespace(tmp_path, text, namespace, existing, key):
    with fake_api(tmp_path, speaker_that_knows(*existing)) as api:
        where, found = locate_service(Where(kubeconfig=api.kubeconfig), namespace, text)
    assert (where.namespace, found) == ("metallb-system", key)


@pytest.mark.system
def test_a_namespace_with_speakers_or_beside_a_full_name_is_the_installation(tmp_path):
    pod = FakePod("n1", b"").listed()
    objects = {
        PODS.replace("metallb-system", "edge"): {"items": [pod]},
        PODS.replace("metallb-system", "secret"): 403,
    }
    with fake_api(tmp_path, speaker_that_knows(), objects=objects) as api:
        located = [
            locate_service(Where(kubeconfig=api.kubeconfig), *typed)
            for typed in (("edge", "web"), ("typo", "shop/web"), ("secret", "web"))
        ]
    assert [(where.namespace, key) for where, key in located] == [
        ("edge", "default/web"),
        ("typo", "shop/web"),
        ("metallb-system", "secret/web"),
    ]
    with fake_api(tmp_path) as api, pytest.raises(SourceError, match="in namespace shop, and no namespace"):
        locate_service(Where(kubeconfig=api.kubeconfig), "shop", "web")


@pytest.mark.system
def test_services_nodes_and_contexts_are_completed(tmp_path):
    services = [
        {"metadata": {"namespace": namespace, "name": name}, "spec": {"type": kind}}
        for namespace, name, kind in (("shop", "web", "LoadBalancer"), ("shop", "db", "ClusterIP"))
    ]
    objects = {
        "/api/v1/services": {"items": services},
        "/api/v1/nodes": {"items": [{"metadata": {"name": "n1"}}]},
        "/api/v1/namespaces": 403,
    }
    with fake_api(tmp_path, objects=objects) as api:

        def offered(line):
            words = f"vipring --kubeconfig {api.kubeconfig} {line}"
            asked = {
                "_VIPRING_COMPLETE": "complete_bash",
                "COMP_WORDS": words,
                "COMP_CWORD": str(words.count(" ")),
            }
            return (
                CliRunner(env=asked).invoke(app, prog_name="vipring", catch_exceptions=False).output.split()
            )

        assert offered("explain ") == offered("drill sh") == ["shop/web"]
        assert offered("explain -n shop ") == ["shop/web", "svc/web", "web"]
        assert offered("timeline ") == ["n1", "shop/web"]
        assert offered("peers --node ") == offered("migrate --skip-node ") == ["n1"]
        assert offered("--context ") == offered("status --context ") == ["c"]
        assert offered("status -n ") == offered("explain --context none ") == []
        assert offered("status -o y") == ["yaml"]
        assert offered("help BfdD") == ["BfdDown"]
        assert offered("time") == ["timeline"]
        code = "from vipring.__main__ import complete; complete()"
        command = [sys.executable, "-c", code, "explain", ""]
        environment = os.environ | {"KUBECONFIG": api.kubeconfig}
        assert subprocess.check_output(command, env=environment, text=True) == "shop/web\n:0\n"
    assert "_VIPRING_COMPLETE=complete_bash" in run("completion", "bash").stdout


@pytest.mark.system
@pytest.mark.parametrize(
    ("entry", "words", "commands"),
    [("main", ["--help"], []), ("complete", [""], []), ("main", ["-n", "edge", "doctor", "-h"], ["doctor"])],
)
def test_only_the_typed_command_is_imported(entry, words, commands):
    script = (
        "import atexit, sys; atexit.register(lambda: print(*sys.modules, file=sys.stderr))\n"
        f"from vipring.__main__ import {entry}; {entry}()"
    )
    done = subprocess.run([sys.executable, "-c", script, *words], capture_output=True, text=True, check=True)
    assert "doctor" in done.stdout
    assert re.findall(r"\bvipring\.(\w+)\.command\b", done.stderr) == commands
    assert commands or "httpx2" not in done.stderr.split()


@pytest.mark.system
def test_the_help_of_migrate_loads_nothing_that_plans_a_move():
    command = [sys.executable, "-X", "importtime", "-m", "vipring", "migrate", "--help"]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert set(re.findall(r"\bvipring\.migrate\.(\w+)", done.stderr)) <= {"command", "errors"}


@pytest.mark.system
def test_a_plan_from_files_imports_nothing_that_collects_from_a_cluster():
    script = (
        "import atexit, sys; atexit.register(lambda: print(*sys.modules, file=sys.stderr))\n"
        "from vipring.__main__ import main; main()"
    )
    command = [sys.executable, "-c", script, "plan", "-f", "-"]
    node = "kind: Node\nmetadata: {name: n1}"
    done = subprocess.run(command, input=node, capture_output=True, text=True, check=False)
    assert "no Service of type LoadBalancer" in done.stdout
    assert "vipring.health.collecting" not in done.stderr
