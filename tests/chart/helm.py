"""Runs Helm for tests."""

import json
import os
import subprocess
from pathlib import Path
from unittest import mock

import yaml

from chaos.lab.kubernetes.programs import tool
from tools.publish import package_chart

MANIFESTS = Path(__file__).parents[2] / "manifests"
CHART = MANIFESTS / "chart"
GITOPS = MANIFESTS / "gitops"
BEFORE = "6c15b58c"
"""The last release without a reporter."""
VALUES = yaml.safe_load((CHART / "values.yaml").read_text())
NAMESPACE = "metallb-system"
VERSIONS = ("helm3", "helm4")


def are_values(text: str) -> bool:
    """Whether a block of YAML holds values of the chart, and no Kubernetes object."""
    first = next(yaml.safe_load_all(text))
    return isinstance(first, dict) and first.keys() <= VALUES.keys()


def objects(text: str) -> dict[str, dict]:
    """The objects of a YAML text, by KIND/NAME."""
    found = [each for each in yaml.load_all(text, yaml.CSafeLoader) if each]
    named = {f"{each['kind']}/{each['metadata']['name']}": each for each in found}
    assert len(named) == len(found)
    return named


def of_kind(found: dict[str, dict], kind: str) -> dict[str, dict]:
    return {each["metadata"]["name"]: each for each in found.values() if each["kind"] == kind}


def workload(found: dict[str, dict], part: str) -> dict:
    named = of_kind(found, "DaemonSet" if part == "speaker" else "Deployment")
    (only,) = (each for name, each in named.items() if name.endswith(part))
    return only


def hook_job(found: dict[str, dict]) -> dict:
    (only,) = of_kind(found, "Job").values()
    return only


def pod(found: dict[str, dict], part: str) -> dict:
    return workload(found, part)["spec"]["template"]["spec"]


def container(found: dict[str, dict], part: str) -> dict:
    return pod(found, part)["containers"][0]


class Helm:
    """One of VERSIONS, in one namespace. Without a kubeconfig it reaches no cluster."""

    def __init__(self, version: str, home: Path, kubeconfig: Path | None = None, namespace: str = NAMESPACE):
        self.version = version
        self.namespace = namespace
        self.program = tool(version)
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(home),
            "KUBECONFIG": str(kubeconfig or home / "no-kubeconfig"),
        }

    def __call__(self, *arguments: str | Path, values: dict | None = None, fails: bool = False) -> str:
        """Output of one command; of what it says on stderr when it is to fail."""
        given = [] if values is None else ["--values=-"]
        done = subprocess.run(
            [self.program, f"--namespace={self.namespace}", *arguments, *given],
            input=json.dumps(values),
            capture_output=True,
            text=True,
            env=self.environment,
            check=False,
        )
        shown = f"{self.version} {arguments}: {done.returncode}\n{done.stdout[-2000:]}\n{done.stderr}"
        assert (done.returncode != 0) is fails, shown
        return done.stderr if fails else done.stdout

    def package(self, name: str, work: Path) -> Path:
        """The chart that `make push` publishes under this name, but with the default image."""
        (work / "helm").symlink_to(self.program)
        with mock.patch.dict(os.environ, self.environment | {"PATH": str(work)}):
            return package_chart("registry.invalid/vipring", work, name)

    def render(self, values: dict | None = None, *, release="metallb", chart=CHART) -> dict[str, dict]:
        """What a release consists of, without its hook."""
        return objects(self("template", release, chart, "--no-hooks", values=values))


def notes(helm: Helm, values: dict) -> str:
    output = helm("install", "metallb", CHART, "--dry-run=client", "--output=json", values=values)
    return " ".join(json.loads(output)["info"]["notes"].split())
