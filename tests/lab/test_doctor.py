"""`vipring doctor` as a user runs it, in one lab whose faults are injected and undone in turn."""

import gzip
import json
import re
import secrets
import sys
from pathlib import Path

import anyio
import msgspec
import pytest
import yaml
from typer.testing import CliRunner

from chaos import install
from chaos.lab.apiserver.audit import WRITES
from chaos.lab.tools import run_tool
from chaos.stage import Stage
from speaker.journal.failovers import APART_S, FLAPPING
from tests.lab.support import host_faults  # noqa: F401 - adds to FAULTS
from tests.lab.support.doctor_faults import (
    CONTROLLERS,
    FAULTS,
    FRR,
    LAST,
    SPEAKERS,
    altered_speaker,
    config_map,
    created,
    give_another_secret,
    has_speaker,
    metallb_webhook,
    owner_of,
    patched,
    service_lb,
    set_speaker_containers,
)
from tests.lab.support.doctor_lab import BGP_PASSWORD, RING_KEY, WEB, doctor, empty_lab, install_vipring
from tests.lab.support.prometheus_api import alerts, query, start_prometheus, until, write_targets
from tests.monitoring.files import RULES
from vipring.cli import app
from vipring.doctor.run import Wanted, examine
from vipring.health.catalog import CATALOG
from vipring.health.catalog.kinds import Subject
from vipring.health.findings import findings
from vipring.kube.client import Where
from vipring.kube.objects import LAST_APPLIED

pytestmark = pytest.mark.timeout(420)
WITHIN_S = 60
ONLY_DOCTOR = {
    "ConnectionFailed",
    "SingleNodeService",
    "OtherLoadBalancer",
    "KubeVipInPool",
    "LeftoverWebhook",
    "CpuLimit",
}
"""Their checks are slow, or need further rights."""


@pytest.fixture(scope="module")
async def bare():
    async with empty_lab() as lab:
        yield lab


@pytest.fixture(scope="module")
async def lab(bare):
    await install_vipring(bare)
    return bare


async def eventually(ask, holds, pause_s=0.5, within_s=WITHIN_S):
    answer = None
    with anyio.move_on_after(within_s):
        while True:
            answer = await ask()
            if holds(answer):
                return answer
            await anyio.sleep(pause_s)
    raise AssertionError(f"not within {within_s} s; last: {answer}")


async def found(lab):
    """doctor's findings without the start of an interpreter, for waiting."""
    snapshot, _ = await examine(Where(kubeconfig=str(lab.kubeconfig)), Wanted(), lambda _: None)
    return findings(snapshot)


async def document(lab, *words):
    """A command's exit status and JSON. It connects to no Service, so it needs no interpreter on the client."""
    asked = [*words, "--json", f"--kubeconfig={lab.kubeconfig}"]
    done = await anyio.to_thread.run_sync(CliRunner().invoke, app, asked)
    assert done.stdout, (words, done.stderr, done.exception)
    return done.exit_code, json.loads(done.stdout)


async def contradictions(lab, kind):
    """Where a command that has the subject of the fault `kind` says something else than `status`."""
    _, status = await document(lab, "status")
    fault = next((each for each in status["findings"] if each["id"] == kind), None)
    if fault is None:
        return [] if kind in ONLY_DOCTOR else [f"status lacks {kind}"]
    subject = CATALOG[kind].subject
    service = next(iter(fault["services"]), "default/web")
    commands = {
        ("members",): Subject.RING in subject,
        ("peers",): Subject.BGP in subject,
        ("plan", "--live"): Subject.CONFIG in subject or fault["services"],
        ("explain", service): subject & (Subject.RING | Subject.CONFIG) or fault["services"],
        ("explain", "default/routed"): Subject.BGP in subject,
    }
    known = {(each["id"], each["severity"], *each["nodes"]) for each in status["findings"]}
    lines = []
    for words, has_subject in commands.items():
        code, said = await document(lab, *words)
        shown = {(each["id"], each["severity"], *each["nodes"]) for each in said.get("findings", ())}
        if has_subject and (kind, fault["severity"], *fault["nodes"]) not in shown:
            lines.append(f"{words} lacks {kind}")
        if shown - known:
            lines.append(f"only {words} has {shown - known}")
        if code and status["summary"].startswith("All is well:"):
            lines.append(f"{words} fails while all is well: {said['errors']}")
    return lines


async def healthy(lab):
    """Earlier faults may have moved addresses, which is remembered for 15 minutes."""
    await eventually(lambda: found(lab), lambda all_: {each.id for each in all_} <= {"AddressFlapping"})


async def test_before_an_installation(bare):
    config = yaml.safe_dump({"kind": "KubeProxyConfiguration", "mode": "nftables"})
    async with created(bare, config_map("kube-system", "kube-proxy", **{"config.conf": config})):
        assert await doctor(bare, "--pre") == (0, "The cluster is ready for vipring.\n", "")
    async with created(bare, service_lb(), metallb_webhook()):
        said = await eventually(lambda: doctor(bare, "--pre", "--json"), lambda said: "svclb" in said.text)
    ids = [each["id"] for each in json.loads(said.text)["findings"]]
    assert (said.code, ids) == (1, ["OtherLoadBalancer", "LeftoverWebhook", "NotChecked"])
    said = await doctor(bare)
    assert (said.code, "NotInstalled" in said.text) == (2, True)


async def create_user(lab, name, *rules):
    """Create a service account with these rights, and return its kubeconfig."""
    account = {"kind": "ServiceAccount", "name": name, "namespace": "default"}
    rbac = {"apiVersion": "rbac.authorization.k8s.io/v1", "metadata": {"name": name}}
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": name}
    await lab.apply(
        [
            {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name}},
            {**rbac, "kind": "ClusterRole", "rules": list(rules)},
            {**rbac, "kind": "ClusterRoleBinding", "roleRef": role, "subjects": [account]},
        ]
    )
    request = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}}
    token = await lab.api.create(f"/api/v1/namespaces/default/serviceaccounts/{name}/token", request, dict)
    config = yaml.safe_load(lab.kubeconfig.read_text())
    config["users"][0]["user"] = {"token": token["status"]["token"]}
    path = lab.run_dir / f"kubeconfig-{name}"
    path.write_text(yaml.safe_dump(config))
    return path


async def test_a_healthy_lab_gets_one_line_and_is_not_changed(lab, tmp_path):
    kubeconfig = await create_user(lab, "almighty", {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]})
    await healthy(lab)
    said = await doctor(lab, kubeconfig=kubeconfig)
    assert said == (0, "All is well: 3 of 3 addresses announced, 3 of 3 speakers ready.\n", "")
    said = await doctor(lab, "--connect", f"--bundle={tmp_path}/b", kubeconfig=kubeconfig)
    assert (said.code, said.text.count("\n"), "3 of 3 connections opened" in said.text) == (0, 1, True), said
    assert "do not answer ping by default" in said.errors
    audit = await lab.api.get("/lab/requests", dict)
    asked = [each for each in audit["requests"] if each["user"].endswith(":almighty")]
    assert {"pods/log", "pods/proxy", "deployments.apps"} <= {each["resource"] for each in asked}
    assert [each for each in asked if each["verb"] in WRITES or each["resource"] == "secrets"] == []


async def test_what_the_user_may_not_read_is_said_to_be_unchecked(lab):
    rule = {
        "apiGroups": [""],
        "resources": ["pods", "pods/proxy", "nodes", "services"],
        "verbs": ["get", "list"],
    }
    await healthy(lab)
    kubeconfig = await create_user(lab, "humble", rule)
    said = await doctor(lab, kubeconfig=kubeconfig)
    assert (said.code, said.text.splitlines()[0]) == (2, "Cannot tell whether all is well.")
    for check in (
        "other load balancers",
        "leftover webhooks",
        "Services on a single node",
    ):
        assert f"NotChecked: {check}: 403 Forbidden" in said.text
    assert "strictARP" not in said.text, "the speakers know that themselves"


async def test_a_bundle_has_no_secret_and_gives_the_same_findings(lab, tmp_path):
    planted = {place: secrets.token_hex(8) for place in ("former", "variable", "other", "map", "comment")}

    def change(container):
        container["env"] += [
            {"name": "VIPRING_TOKEN", "value": planted["variable"]},
            {"name": "UNHEARD_OF", "value": planted["other"]},
        ]
        container["resources"]["limits"]["cpu"] = "1"

    applied = json.dumps({"spec": {"password": planted["former"]}})
    annotate, undo = ({"metadata": {"annotations": {LAST_APPLIED: value}}} for value in (applied, None))
    text = (
        f"# was {planted['comment']}\npeers:\n"
        f"- {{peer-address: 198.18.0.9, peer-asn: 1, my-asn: 2, password: {planted['map']}}}\naddress-pools: []"
    )
    path = tmp_path / "report.json.gz"
    async with (
        patched(lab, FRR, annotate, undo),
        created(lab, config_map(install.NAMESPACE, "unused", config=text)),
        altered_speaker(lab, "n2", change),
    ):
        await eventually(lambda: found(lab), lambda all_: [each.id for each in all_] == ["CpuLimit"])
        live = await doctor(lab, "--json", f"--bundle={path}")
    assert live.code == 1, live
    saved = gzip.decompress(path.read_bytes()).decode()
    token = yaml.safe_load(lab.kubeconfig.read_text())["users"][0]["user"]["token"]
    secret = {**planted, "ring": RING_KEY, "bgp": BGP_PASSWORD, "token": token}
    assert [place for place, each in secret.items() if each in saved] == []
    for kept in ("VIPRING_TOKEN", "UNHEARD_OF", "198.18.0.9", '"peerASN":64500', "serviceAnnounced"):
        assert kept in saved
    assert (len(json.loads(saved)["logs"]), json.loads(saved)["left_out"]) == (5, {})
    read = await doctor(lab, "--json", f"--from={path}", kubeconfig=Path("/nonexistent"))
    assert (read.code, read.text) == (live.code, live.text)
    assert "198.18.1.1" in await run_tool([sys.executable, "-m", "vipring", "timeline", f"--from={path}"])


async def test_a_rolling_update_raises_no_error(lab):
    await healthy(lab)
    stage = Stage(lab)
    seen = []
    old = {pod.metadata.name for pod in (await stage.speaker_pods()).values()}
    template = {"metadata": {"annotations": {"restarted": "now"}}}
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 1}}
    await lab.api.patch(SPEAKERS, {"spec": {"updateStrategy": strategy, "template": template}}, msgspec.Raw)
    await lab.api.patch(CONTROLLERS, {"spec": {"template": template}}, msgspec.Raw)

    async def record_findings():
        """Returns how many speakers are new."""
        said = await doctor(lab, "--json")
        seen.append((said.code, json.loads(said.text)["findings"]))
        seen.append((0, msgspec.to_builtins(await found(lab))))
        return len({pod.metadata.name for pod in (await stage.speaker_pods()).values()} - old)

    # The speakers start one after the other, while doctor competes for the CPU. So each has its own deadline.
    await eventually(record_findings, lambda new: new >= 2, pause_s=0)
    await eventually(record_findings, lambda new: new == 3, pause_s=0)
    await eventually(record_findings, lambda _: not seen[-1][1], pause_s=0)
    everything = [each for _, all_ in seen for each in all_]
    print(f"{len(seen)} looks")
    faults = [each for each in everything if each["severity"] != "note"]
    assert not faults, json.dumps(faults)
    assert {code for code, _ in seen} == {0}
    assert "PodStarting" in {each["id"] for each in everything}


@pytest.fixture
async def prometheus(lab, tmp_path):
    """The folder of a Prometheus that scrapes the healthy lab."""
    await healthy(lab)
    process = await start_prometheus(lab, tmp_path)
    try:
        await until(lab, "count(vipring_speaker_ready == 1) == 3")
        yield tmp_path
    finally:
        process.terminate()
        await process.wait()


async def faults_of_status(lab):
    _, status = await document(lab, "status")
    return [each for each in status["findings"] if each["severity"] != "note"]


async def only_alert(lab, name):
    """Wait until this alert fires and no other is pending, and return it."""
    (alert,) = await eventually(
        lambda: alerts(lab),
        lambda all_: [(each["labels"]["alertname"], each["state"]) for each in all_] == [(name, "firing")],
        within_s=180,
    )
    return alert


async def is_cured(lab):
    await eventually(lambda: faults_of_status(lab), lambda all_: not all_)
    await until(lab, "count(vipring_speaker_ready == 1) == 3 and min(vipring_members{state='alive'}) == 3")
    await eventually(lambda: alerts(lab), lambda all_: not all_)


@pytest.mark.slow(seconds=170)
async def test_a_wrong_secret_gives_one_alert_and_one_finding_and_the_remedy_cures_it(lab, prometheus):
    async with altered_speaker(lab, "n3", give_another_secret) as usual:
        await set_speaker_containers(lab, usual)
        await write_targets(lab, prometheus)
        alert = await only_alert(lab, "VipringRingSecretMismatch")
        (fault,) = await faults_of_status(lab)
        print(alert["annotations"], fault)
        assert (fault["id"], fault["node"]) == (alert["labels"]["finding"], "n3")
        assert alert["annotations"]["description"].startswith("The secret on n3 differs")
        # These alerts wait for longer than this test runs.
        for name in ("VipringSpeakerUnreachable", "VipringSpeakerNotReady"):
            assert not await query(lab, re.sub(r" offset \w+", "", RULES[name]["expr"]))

        (pod,) = re.findall(r"Load that with `kubectl delete pod -n \S+ (\S+)`", fault["remedy"])
        await lab.api.delete(f"/api/v1/namespaces/{install.NAMESPACE}/pods/{pod}")
        await has_speaker(lab, "n3")
        await write_targets(lab, prometheus)
        await is_cured(lab)
        fired = await query(lab, 'count by (alertname) (last_over_time(ALERTS{alertstate="firing"}[1h]))')
        assert [each["metric"]["alertname"] for each in fired] == ["VipringRingSecretMismatch"]


@pytest.mark.slow(seconds=70)
@pytest.mark.usefixtures("prometheus")
async def test_a_flapping_node_gives_one_alert_and_one_finding_and_the_remedy_cures_it(lab):
    node = await owner_of(lab, WEB)
    announced = f'metallb_speaker_announced{{ip="{WEB}", node%s"{node}"}}'
    for _ in range(FLAPPING):
        await until(lab, f"{announced % '='} unless on () {announced % '!='}")
        await lab.disconnect(node)
        try:
            await until(lab, announced % "!=")
            await anyio.sleep(APART_S)  # the fault itself
        finally:
            await lab.connect(node)
        for fault in await faults_of_status(lab):
            print(fault["id"], fault["cause"], fault["remedy"])
    alert = await only_alert(lab, "VipringAddressFlapping")
    (fault,) = await eventually(lambda: faults_of_status(lab), lambda all_: len(all_) == 1)
    print(alert["annotations"], fault)
    assert (fault["id"], fault["node"]) == (alert["labels"]["finding"], alert["labels"]["node"])
    assert fault["node"] == node

    (label,) = re.findall(rf"`kubectl label node {node} (\S+)=true`", fault["remedy"])
    on, off = ({"metadata": {"labels": {label: value}}} for value in ("true", None))
    async with patched(lab, f"/api/v1/nodes/{node}", on, off):
        await is_cured(lab)
    await until(lab, announced % "=")
    await is_cured(lab)


@pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=[pytest.mark.slow(seconds=slow)] * bool(slow))
        for name, (*_, slow) in sorted(FAULTS.items(), key=lambda each: each[0] in LAST)
    ],
)
async def test_the_first_three_lines_name_cause_and_node_and_no_command_contradicts(lab, name):
    inject, kind, arguments, slow = FAULTS[name]
    await healthy(lab)
    async with inject(lab) as words:

        def named(said):
            _, cause, remedy = [*said.text.splitlines(), "", "", ""][:3]
            return f" {kind}: " in cause and all(word in f"{cause}\n{remedy}" for word in words)

        if not arguments:
            await eventually(lambda: found(lab), lambda all_: all_ and all_[0].id == kind, 1, WITHIN_S + slow)
        said = await eventually(lambda: doctor(lab, *arguments), named, 2, WITHIN_S + slow)
        print(said.text)
        # The commands run one after the other, so a fault that is still spreading may need a second look.
        await eventually(lambda: contradictions(lab, kind), lambda lines: not lines, 1, WITHIN_S)
    assert (said.code == 0) == said.text.splitlines()[1].startswith("note ")
