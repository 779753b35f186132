"""What a bundle keeps, and what `doctor --from` makes of good and bad files."""

import gzip
import json

import pytest
from typer.testing import CliRunner

from tests.clusters import snapshot
from vipring.cli import app
from vipring.health import bundle
from vipring.kube.censor import Censor, reduced, secrets_of
from vipring.kube.objects import LAST_APPLIED

SECRET = "s3cr3t-Xy"
PEERS = "peers:\n- peer-address: 198.18.0.9\n  peer-asn: 1\n  my-asn: 2\n  "


def doctor(*arguments):
    return CliRunner().invoke(app, ["doctor", *map(str, arguments)])


def pod(**container):
    return {"kind": "Pod", "spec": {"containers": [{"name": "speaker", "args": ["speaker"], **container}]}}


def config(text):
    return {"kind": "ConfigMap", "data": {"config": text}}


QUOTED = [
    {"kind": "BGPPeer", "spec": {"password": SECRET}},
    {
        "kind": "BGPPeer",
        "metadata": {"annotations": {LAST_APPLIED: json.dumps({"spec": {"password": SECRET}})}},
    },
    pod(env=[{"name": "METALLB_ML_SECRET_KEY", "value": SECRET}]),
    pod(args=["speaker", f"--ml-secret-key={SECRET}"]),
    pod(args=["speaker", "--ml-secret-key", SECRET]),
    config(f"{PEERS}password: {SECRET}"),
    config(f"{PEERS}password: >-\n    {SECRET}"),
    config(f"{PEERS}password: '{SECRET}'\n ["),
]
"""Where a secret is recognised, so that it is also hidden in a log."""
DROPPED = [
    config(f"{PEERS}pasword: {SECRET}"),
    config(f"{PEERS}# once {SECRET}"),
    pod(env=[{"name": "ODD", "value": SECRET}]),
    pod(args=["speaker", "--ml-secret-key=$(VIPRING_K)"], env=[{"name": "VIPRING_K", "value": SECRET}]),
    pod(args=["sidecar", SECRET]),
    {"kind": "Service", "metadata": {"annotations": {"example.com/auth": SECRET}}},
]


@pytest.mark.parametrize("tree", QUOTED + DROPPED)
def test_no_object_keeps_its_secret(tree):
    whole = {"metadata": {}, **tree}
    whole["metadata"] = {"name": "x", **whole["metadata"]}
    assert SECRET not in json.dumps(reduced(whole))
    if tree in QUOTED:
        assert Censor(secrets_of([whole]), ())(f"refused {SECRET}!") == "refused (hidden)!"


def test_a_token_in_a_log_is_hidden():
    assert Censor((), ())("Bearer eyJhbGciOiJub25lIn0.eyJhIjoxfQ.c2ln ends") == "Bearer (hidden) ends"


@pytest.mark.parametrize("password", ["metallb", "metallb-system", "n1", "speaker"])
def test_a_password_that_is_also_a_name_is_not_given_away(password):
    metadata = {"name": "speaker", "namespace": "metallb-system"}
    flags = ["speaker", "--namespace=metallb-system", f"--ml-secret-key={password}"]
    objects = [
        {**each, "metadata": metadata}
        for each in ({"kind": "BGPPeer", "spec": {"password": password}}, pod(args=flags))
    ]
    censor = Censor(secrets_of(objects), ["metallb-system"])
    peer, speaker = censor([*map(reduced, objects)])
    assert (peer["metadata"]["namespace"], peer["spec"]) == ("metallb-system", {"password": "(hidden)"})
    assert speaker["spec"]["containers"][0]["args"] == [*flags[:2], "--ml-secret-key=(hidden)"]
    line = "speaker on n1 in metallb-system"
    assert censor(f'{line}, "password":"{password}"') == f'{line}, "password":"(hidden)"'


@pytest.fixture
def saved(tmp_path):
    path = tmp_path / "report"
    bundle.write(path, bundle.Bundle(snapshot=snapshot(dead=["n2"])))
    return path


def test_a_bundle_is_private_and_is_read_packed_or_not(saved):
    assert saved.stat().st_mode & 0o777 == 0o600
    packed = doctor("--from", saved)
    assert (packed.exit_code, "NodeDown: node n2" in packed.stdout.splitlines()[1]) == (1, True)
    saved.write_bytes(gzip.decompress(saved.read_bytes()))
    assert doctor("--from", saved).stdout == packed.stdout


def edited(**changes):
    return lambda data: json.dumps(json.loads(gzip.decompress(data)) | changes).encode()


@pytest.mark.parametrize(
    ("damage", "words"),
    [
        (lambda data: data[:-20], "the file is damaged"),
        (lambda data: data[:99] + bytes([data[99] ^ 255]) + data[100:], "the file is damaged"),
        (lambda _: b"", "it is no such bundle"),
        (lambda _: b"\xff\x00\n", "it is no such bundle"),
        (lambda _: b'{"a":' + b"[" * 100_000, "it is no such bundle"),
        (lambda _: gzip.compress(b'{"kind": "Pod"}'), "it is no such bundle"),
        (edited(version=2), "a bundle of version 2"),
        (edited(snapshot={"speakers": 1}), "$.snapshot.speakers"),
    ],
)
def test_a_damaged_or_foreign_file_gets_one_line(saved, damage, words):
    saved.write_bytes(damage(saved.read_bytes()))
    said = doctor("--from", saved)
    assert (said.exit_code, said.stdout, said.stderr.count("\n")) == (2, "", 1)
    assert said.stderr.startswith(f"vipring: --from {saved}: ")
    assert words in said.stderr


def test_timeline_refuses_another_version_too(saved):
    saved.write_bytes(edited(version=2)(saved.read_bytes()))
    said = CliRunner().invoke(app, ["timeline", "--from", str(saved)])
    assert (said.exit_code, "a bundle of version 2" in said.stderr) == (2, True)


def test_a_missing_file_gets_one_line(tmp_path):
    assert doctor("--from", tmp_path / "none").stderr.endswith(": No such file or directory\n")


def test_the_addresses_in_a_file_are_never_connected_to(saved):
    said = doctor("--from", saved, "--connect")
    assert (said.exit_code, "excludes" in said.stderr) == (2, True)


def test_a_bundle_that_cannot_be_written_gets_one_line(tmp_path):
    said = doctor("--kubeconfig", tmp_path / "none", "--bundle", tmp_path / "no" / "file")
    assert (said.exit_code, "ClusterUnreachable" in said.stdout) == (2, True)
    assert said.stderr == f"vipring: --bundle {tmp_path}/no/file: No such file or directory\n"
