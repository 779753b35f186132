"""Reads the files of manifests/gitops/ as their tools would."""

import re
import shlex
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

import yaml
from typer.testing import CliRunner

from chaos.lab.kubernetes.programs import tool
from tests.chart.helm import GITOPS
from vipring.cli import app

EXAMPLE_REGISTRY = "registry.example/you"


class Wanted(NamedTuple):
    """What a tool asks of Helm."""

    release: str
    namespace: str
    chart: str
    version: str
    values: dict


def flux(found: dict[str, dict]) -> Wanted:
    release = found["HelmRelease/metallb"]
    name, namespace = release["metadata"]["name"], release["metadata"]["namespace"]
    chart = release["spec"]["chart"]["spec"]
    source = found["{kind}/{name}".format_map(chart["sourceRef"])]
    assert (source["metadata"]["namespace"], source["spec"]["type"]) == (namespace, "oci")
    address = f"{source['spec']['url']}/{chart['chart']}"
    return Wanted(name, namespace, address, chart["version"], release["spec"]["values"])


def argocd(found: dict[str, dict]) -> Wanted:
    spec = found["Application/metallb"]["spec"]
    repository = found["Secret/vipring-charts"]["stringData"]
    source = spec["source"]
    helm = spec["source"]["helm"]
    assert (repository["url"], repository["enableOCI"]) == (source["repoURL"], "true")
    address = f"oci://{source['repoURL']}/{source['chart']}"
    namespace = spec["destination"]["namespace"]
    return Wanted(helm["releaseName"], namespace, address, source["targetRevision"], helm["valuesObject"])


def k3s(found: dict[str, dict]) -> Wanted:
    (chart,) = found.values()
    spec = chart["spec"]
    assert spec["failurePolicy"] == "abort"
    values = yaml.safe_load(spec["valuesContent"])
    return Wanted(chart["metadata"]["name"], spec["targetNamespace"], spec["chart"], spec["version"], values)


def kustomized(directory: Path, more: str = "") -> str:
    """The objects of the example for Kustomize, after the command in its comment. `more` is added to the file."""
    overlay = shutil.copytree(GITOPS / "kustomize", directory / "overlay")
    text = (overlay / "kustomization.yaml").read_text()
    (overlay / "kustomization.yaml").write_text(text + more)
    ((words, file),) = re.findall(r"vipring (manifests .*) > (\S+)", text)
    (overlay / file).write_text(CliRunner().invoke(app, shlex.split(words)).stdout)
    return subprocess.run(
        [tool("kustomize"), "build", overlay], capture_output=True, text=True, check=True
    ).stdout
