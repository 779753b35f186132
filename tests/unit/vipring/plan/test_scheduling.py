"""Which Nodes get a speaker by the manifest."""

from pathlib import Path

import pytest
import yaml

from vipring.kube.scheduling import OS_LABEL, TOLERATED
from vipring.plan.livenodes import live_speakers
from vipring.plan.objectfiles import load

MANIFEST = Path(__file__).parents[4] / "manifests" / "vipring.yaml"


def test_the_manifest_says_the_same():
    (daemons,) = (one for one in yaml.safe_load_all(MANIFEST.read_text()) if one["kind"] == "DaemonSet")
    pod = daemons["spec"]["template"]["spec"]
    assert pod["nodeSelector"] == {OS_LABEL: "linux"}
    assert {(each["key"], each["operator"], each["effect"]) for each in pod["tolerations"]} == {
        (key, "Exists", "NoSchedule") for key in TOLERATED
    }


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("metadata: {name: n, labels: {kubernetes.io/os: linux}}", None),
        ("metadata: {name: n, labels: {kubernetes.io/os: windows}}", "runs windows"),
        (
            "metadata: {name: n}, spec: {taints: [{key: dedicated, effect: NoSchedule}]}",
            "has the taint dedicated",
        ),
        ("metadata: {name: n}, spec: {taints: [{key: dedicated, effect: PreferNoSchedule}]}", None),
        (
            "metadata: {name: n}, spec: {taints: [{key: node.kubernetes.io/unschedulable, effect: NoSchedule}]}",
            None,
        ),
        (
            "metadata: {name: n}, spec: {taints: [{key: node-role.kubernetes.io/control-plane, effect: NoSchedule}]}",
            None,
        ),
        (
            "metadata: {name: n}, spec: {taints: [{key: node-role.kubernetes.io/master, effect: NoExecute}]}",
            "has the taint node-role.kubernetes.io/master",
        ),
    ],
)
def test_a_node_without_a_speaker_does_not_announce(text, why):
    objects = load([("x", f"{{kind: Node, {text}}}\n---\n{{kind: Node, metadata: {{name: other}}}}")])
    assert objects.errors == []
    assert objects.nodes["n"].hindrance == why
    found = live_speakers([], objects.nodes)
    assert found.live == (("n", "other") if why is None else ("other",))
    assert [remark.split(":")[0] for remark in found.remarks] == ([] if why is None else [f"n {why}"])
