"""A parent chart that uses MetalLB's named templates gets the same names and labels from this chart.

The expected values are those that MetalLB's chart 0.16.1 gave for these parents.
"""

import json
import shutil
from pathlib import Path

import pytest

from tests.chart.helm import CHART, Helm, of_kind

POOL = """
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  name: {{ include "metallb.fullname" CONTEXT }}
  labels:
    {{- include "metallb.labels" CONTEXT | nindent 4 }}
  annotations:
    {{- include "metallb.selectorLabels" CONTEXT | nindent 4 }}
    short: {{ include "metallb.name" CONTEXT }}
    chart: {{ include "metallb.chart" CONTEXT }}
spec: {addresses: [198.18.1.0/28]}
"""
LONG = "a" * 62
PARENTS = [
    ("metallb", "metallb", {}, "metallb", "metallb"),
    ("network", "prod", {}, "network", "prod-network"),
    ("network", "my-network-1", {}, "network", "my-network-1"),
    ("vipring", "lb", {}, "vipring", "lb-vipring"),
    ("network", "vipring", {}, "network", "vipring-network"),
    ("network", "prod", {"nameOverride": "lb"}, "lb", "prod-lb"),
    ("network", "prod", {"fullnameOverride": f"{LONG}-b"}, "network", LONG),
    ("network", "prod", {"nameOverride": f"{LONG}-b"}, LONG, f"prod-{LONG[:58]}"),
]
"""The parent's name, the release and the values, with the name and the full name that they give."""


def pool(helm: Helm, folder: Path, about: dict, release: str, values: dict, context: str = ".") -> dict:
    """Render a parent whose dependency is called metallb, and return the metadata of its pool."""
    shutil.copytree(CHART, folder / "charts" / "vipring")
    dependency = {"name": "vipring", "version": "*", "alias": "metallb"}
    (folder / "Chart.yaml").write_text(
        json.dumps({"apiVersion": "v2", "dependencies": [dependency], **about})
    )
    (folder / "templates").mkdir()
    (folder / "templates" / "pool.yaml").write_text(POOL.replace("CONTEXT", context))
    (found,) = of_kind(helm.render(values, release=release, chart=folder), "IPAddressPool").values()
    return found["metadata"]


@pytest.mark.parametrize(("parent", "release", "values", "name", "full_name"), PARENTS)
def test_a_parents_objects_keep_their_names_and_labels(
    helm, tmp_path, parent, release, values, name, full_name
):
    found = pool(
        helm, tmp_path, {"name": parent, "version": "1.0.0+b", "appVersion": "1.10"}, release, values
    )
    selector = {"app.kubernetes.io/name": name, "app.kubernetes.io/instance": release}
    assert found["name"] == full_name
    assert found["annotations"] == selector | {"short": name, "chart": f"{parent}-1.0.0_b"}
    assert found["labels"] == selector | {
        "helm.sh/chart": f"{parent}-1.0.0_b",
        "app.kubernetes.io/version": "1.10",
        "app.kubernetes.io/managed-by": "Helm",
    }


def test_a_parent_without_an_app_version_gets_no_such_label(helm, tmp_path):
    found = pool(helm, tmp_path, {"name": "network", "version": "1.0.0"}, "prod", {})
    assert "app.kubernetes.io/version" not in found["labels"]


def test_a_parent_may_ask_for_the_subcharts_own_names(each_helm, tmp_path):
    found = pool(
        each_helm, tmp_path, {"name": "network", "version": "1.0.0"}, "prod", {}, ".Subcharts.metallb"
    )
    assert (found["name"], found["labels"]["app.kubernetes.io/name"]) == ("prod-metallb", "metallb")
