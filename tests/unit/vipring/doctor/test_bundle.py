"""What a bundle keeps, and what `doctor --from` makes of good and bad files."""

import gzip
import json

import anyio
import msgspec
import pytest
from typer.testing import CliRunner

from tests.clusters import snapshot
from tests.released.exits import BUNDLE
from tests.unit.vipring.fakeapi import PODS, fake_api
from vipring.cli import app
from vipring.doctor.gather import LOG_LINES, gather
from vipring.doctor.sharingkeys import objects_without_keys
from vipring.health import bundle
from vipring.health.collecting.collect import Collector
from vipring.health.collecting.objects import service_facts
from vipring.health.snapshot import PodFacts, Snapshot, Speaker
from vipring.history.journals import Journals
from vipring.kube import bundlefile
from vipring.kube.apitypes import DetailedService
from vipring.kube.censor import Censor, reduced, secrets_of
from vipring.kube.client import Where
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
    bundlefile.write(path, bundle.Bundle(snapshot=snapshot(dead=["n2"])))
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
        (lambda _: b"", "it is not a support bundle"),
        (lambda _: b"\xff\x00\n", "it is not a support bundle"),
        (lambda _: b'{"a":' + b"[" * 100_000, "it is not a support bundle"),
        (lambda _: gzip.compress(b'{"kind": "Pod"}'), "it is not a support bundle"),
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


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("pack", [bytes, gzip.compress])
@pytest.mark.parametrize("command", ["doctor", "timeline"])
def test_standard_input_is_read_in_any_encoding(command, pack, encoding):
    data = pack(gzip.decompress(BUNDLE.read_bytes()).decode().encode(encoding))
    said = CliRunner().invoke(app, [command, "--from", "-"], input=data)
    assert said.stdout == CliRunner().invoke(app, [command, "--from", str(BUNDLE)]).stdout != ""


COMMANDS = [["doctor"], ["timeline"], pytest.param(["ui", "--port", "0"], marks=pytest.mark.system)]


def refusal(command, path):
    said = CliRunner().invoke(app, [*command, "--from", str(path)], catch_exceptions=False)
    assert (said.exit_code, said.stdout, said.stderr.count("\n")) == (2, "", 1)
    return said.stderr


@pytest.mark.parametrize("command", COMMANDS)
def test_values_that_do_not_fit_get_one_line(saved, command):
    bundlefile.write(saved, bundle.Bundle(snapshot=snapshot(routed=2), journals=bundle.read(BUNDLE).journals))
    tree = json.loads(gzip.decompress(saved.read_bytes()))
    tree["snapshot"]["table"]["node_sets"] = []
    tree["journals"]["wall"] = 1e300 if command == ["timeline"] else tree["journals"]["wall"]
    saved.write_text(json.dumps(tree))
    assert "the file is inconsistent" in refusal(command, saved)


@pytest.mark.parametrize("command", COMMANDS)
def test_a_small_file_that_would_fill_the_memory_is_not_decoded(saved, command):
    many = b"[" + b"{}," * 500_000 + b"{}]"
    saved.write_bytes(gzip.compress(b'{"snapshot":{"speakers":%b},"journals":{"runs":%b}}' % (many, many), 1))
    assert "too large" in refusal(command, saved)


def test_a_file_is_unpacked_only_up_to_a_limit(saved, monkeypatch):
    monkeypatch.setattr(bundlefile, "MOST_BYTES", 2**20)
    saved.write_bytes(gzip.compress(b" " * 2**21))
    assert "larger than 1 MiB" in refusal(["doctor"], saved)


def test_a_variable_lifts_the_limits(saved, monkeypatch):
    monkeypatch.setattr(bundlefile, "MOST_BYTES", 10)
    monkeypatch.setattr(bundlefile, "MOST_MEMORY", 10)
    assert bundlefile.LARGE in refusal(["doctor"], saved)
    monkeypatch.setenv(bundlefile.LARGE, "1")
    assert bundle.read(saved).snapshot.speakers


def test_a_bundle_with_the_most_lines_of_logs_is_read(saved):
    line = json.dumps({f"field{number}": "value" for number in range(12)}, separators=(",", ":"))
    tree = json.loads(gzip.decompress(saved.read_bytes())) | {"logs": {"n1": [line] * LOG_LINES}}
    saved.write_text(json.dumps(tree))
    assert len(bundle.read(saved).logs["n1"]) == LOG_LINES


@pytest.mark.system
def test_only_the_logs_of_vipring_are_saved(tmp_path):
    programs = {"ours": ["speaker"], "metallb": ["--log-level=debug"]}
    pods = [
        {
            "metadata": {"name": name},
            "spec": {"nodeName": "n1", "containers": [{"name": "speaker", "args": args}]},
        }
        for name, args in programs.items()
    ]
    objects = {PODS: {"items": pods}, f"{PODS}/ours/log": b"started", f"{PODS}/metallb/log": SECRET.encode()}
    seen = Snapshot(
        speakers=tuple(Speaker(node="n1", pod=PodFacts(name=name, uid="login")) for name in programs)
    )

    async def gathered(kubeconfig):
        async with Where(kubeconfig=kubeconfig).client() as client:
            return await gather(client, seen, Journals(), lambda _: None)

    with fake_api(tmp_path, objects=objects) as api:
        report = anyio.run(gathered, api.kubeconfig)
    assert (report.logs, [*report.left_out]) == ({"n1/ours": ["started"]}, ["the log of n1/metallb"])
    assert {speaker.pod.uid for speaker in report.snapshot.speakers} == {""}


@pytest.mark.system
def test_sharing_keys_become_numbers_that_are_equal_for_equal_keys(tmp_path):
    annotations = {
        "a": {"metallb.io/allow-shared-ip": SECRET, "metallb.io/address-pool": "lan"},
        "b": {"metallb.universe.tf/allow-shared-ip": SECRET},
        "c": {"metallb.io/allow-shared-ip": "another-key"},
        "d": {"metallb.io/alow-shared-ip": SECRET},
    }
    services = [
        {
            "metadata": {"namespace": "shop", "name": name, "annotations": own},
            "spec": {"type": "LoadBalancer"},
        }
        for name, own in annotations.items()
    ]
    facts = tuple(service_facts(msgspec.convert(service, DetailedService)) for service in services)

    async def gathered(kubeconfig):
        async with Where(kubeconfig=kubeconfig).client() as client:
            return await gather(client, Snapshot(services=facts), Journals(), lambda _: None)

    with fake_api(tmp_path, objects={"/api/v1/services": {"items": services}}) as api:
        report = anyio.run(gathered, api.kubeconfig)
    assert [list(tree["metadata"]["annotations"].values()) for tree in report.objects] == [
        ["(hidden value 1)", "lan"],
        ["(hidden value 1)"],
        ["(hidden value 2)"],
        ["(hidden value 1)"],
    ]
    assert [service.sharing for service in report.snapshot.services] == ["group 1", "group 1", "group 2", ""]


@pytest.mark.system
def test_the_bundle_of_a_failed_run_has_no_hash_of_a_sharing_key(tmp_path, monkeypatch):
    metadata = {"namespace": "shop", "name": "a", "annotations": {"metallb.io/allow-shared-ip": SECRET}}
    facts = service_facts(msgspec.convert({"metadata": metadata}, DetailedService))

    async def half_read(*_):
        return Snapshot(services=(facts,), failure="the Pods cannot be listed")

    monkeypatch.setattr(Collector, "snapshot", half_read)
    with fake_api(tmp_path) as api:
        doctor("--kubeconfig", api.kubeconfig, "-n", "metallb-system", "--bundle", tmp_path / "bundle.gz")
    assert [service.sharing for service in bundle.read_snapshot(tmp_path / "bundle.gz").services] == [
        "group 1"
    ]


def test_a_sharing_key_is_numbered_in_labels_and_selectors_unless_that_gives_it_away():
    sharing = "metallb.io/allow-shared-ip"

    def objects(key, misplaced, name):
        selectors = [{"matchLabels": {"group": key}, "matchExpressions": [{"values": [key, "other"]}]}]
        services = (
            {"annotations": {sharing: key}, "labels": {"group": key, "tier": "front"}},
            {"annotations": {}, "labels": {sharing: misplaced}},
            {"annotations": {sharing: name}, "labels": {"app": "dns"}},
        )
        return [
            *({"kind": "Service", "metadata": metadata} for metadata in services),
            {"kind": "IPAddressPool", "metadata": {"annotations": {}}, "spec": {"selectors": selectors}},
        ]

    found = objects_without_keys(objects(SECRET, "web", "dns"), shown={"web", "dns"})
    assert found == objects(*(f"(hidden value {number})" for number in (1, 2, 3)))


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
