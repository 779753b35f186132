"""No output of a move shows a key or a password."""

import base64
import gzip
import json
import re

import pytest
import typer
from typer.testing import CliRunner

from tests.unit.vipring.migrate.installations import ALL, Installation, thing
from tests.unit.vipring.migrate.paper import Paper
from vipring.kube.objects import LAST_APPLIED
from vipring.kube.redaction import redacted
from vipring.migrate import command
from vipring.migrate.metallb import secrets_in
from vipring.migrate.script import Script

KEY = "-made-up"
VARIABLE = {"name": "METALLB_ML_SECRET_KEY", "value": KEY}


def add_last_applied(paper):
    earlier = json.dumps({"spec": {"template": {"spec": {"containers": [{"env": [VARIABLE]}]}}}})
    paper.speaker.tree["metadata"]["annotations"] = {LAST_APPLIED: earlier}


@pytest.mark.parametrize(
    "change",
    [
        lambda paper: paper.speaker.container["args"].append(f"--ml-secret-key={KEY}"),
        lambda paper: paper.speaker.container["args"].extend(["-ml-secret-key", KEY]),
        lambda paper: paper.speaker.container["env"].append(VARIABLE),
        lambda paper: paper.controller.container["env"].append(
            {"name": "HTTPS_PROXY", "value": f"http://me:{KEY}@proxy"}
        ),
        lambda paper: paper.speaker.pod["containers"].append(
            {"name": "logs", "image": "logs", "env": [{"name": "API_TOKEN", "value": KEY}]}
        ),
        lambda paper: paper.add(
            "ConfigMap", "frr-startup", data={"frr.conf": f"neighbor 198.18.0.1 password {KEY}"}
        ),
        add_last_applied,
    ],
)
@pytest.mark.parametrize("flags", [[], ["--json"], ["--json", "--back"]], ids=str)
def test_a_dry_run_asks_for_files(change, flags, monkeypatch, tmp_path):
    paper = Paper(Installation(13, mode="frr"))
    change(paper)
    move = paper.forward()
    if "--back" in flags:
        paper.take(move.actions)
        move = paper.back()
    monkeypatch.setattr(command._Run, "look", lambda _: move)
    app = typer.Typer()
    app.command()(command.migrate)
    for more, status in (([], 1), ([f"--files={tmp_path}"], 0)):
        done = CliRunner().invoke(app, ["--dry-run", "-n", "metallb-system", *flags, *more])
        packed = re.findall(r"H4sI[A-Za-z0-9+/=]+", done.output)
        assert "made-up" not in done.output + str(
            [gzip.decompress(base64.b64decode(each)) for each in packed]
        )
        assert (done.exit_code, "add --files" in done.output) == (status, bool(status))
    assert {path.stat().st_mode & 0o777 for path in tmp_path.iterdir()} == {0o600}


@pytest.mark.parametrize("start", ALL[::5], ids=str)
def test_names_and_paths_of_secrets_are_printed(start):
    paper = Paper(start)
    paper.controller.container["args"] += [
        "--webhook-secret=metallb-webhook-cert",
        "--ml-secret-name",
        "memberlist",
    ]
    assert all(map(Script().add_command, paper.forward().actions))


def test_messages_of_the_api_server_lose_what_they_quote():
    secrets = secrets_in(thing("BGPPeer", "lb", "router", spec={"password": 'a"b'}))
    assert (
        redacted('denied: {"password":"a\\"b"} has a"b', secrets)
        == 'denied: {"password":"(hidden)"} has (hidden)'
    )


@pytest.mark.parametrize(
    ("args", "env", "secrets"),
    [
        (["--ml-secret-key=$(K)"], {}, set()),
        (["--ml-secret-key", "$(K)"], {"K": "$(L)", "L": "ab", "M": "cd"}, {"ab"}),
        (["--ml-secret-key=ab$(K)"], {"K": "cd"}, {"ab$(K)", "cd"}),
        (["--tls-private-key=/etc/x", "--tls-key", "/etc/y"], {"TLS_KEY": "/etc/z"}, set()),
        (["run --tls-private-key=/etc/x"], {}, set()),
        (["--ml-secret-key=/abc/d", "run --ml-secret-key=/abc/e"], {}, {"/abc/d", "/abc/e"}),
        (["--key=/9j/4A+b"], {"PASSWORD": "/abc/d"}, {"/9j/4A+b", "/abc/d"}),
        (["--ml-secret-key=ab cd"], {}, {"ab cd"}),
        (["-c", "run --ml-secret-key='ab cd' --port=1"], {}, {"ab cd"}),
    ],
)
def test_a_key_is_the_whole_value_and_neither_a_reference_nor_a_path(args, env, secrets):
    container = {"args": args, "env": [{"name": name, "value": value} for name, value in env.items()]}
    assert secrets_in(thing("Pod", "lb", "speaker", spec={"containers": [container]})) == secrets
