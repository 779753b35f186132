"""What `vipring manifests` prints and refuses. tests/kube/test_manifests.py applies it."""

import json
import re

import pytest
from typer.testing import CliRunner

from vipring.cli import app
from vipring.install import command
from vipring.manifests import documents, path


def manifests(*words):
    return CliRunner().invoke(app, ["manifests", *words], env={"KUBECONFIG": "missing"})


def test_it_prints_the_files_that_kustomize_takes():
    (base,) = documents(path("kustomization.yaml").read_text())
    done = manifests("--offline", "--no-secret")
    assert documents(done.stdout) == [
        tree for name in base["resources"] for tree in documents(path(name).read_text())
    ]
    assert done.stderr.startswith("vipring: no node can pull registry.invalid/vipring:v")


def test_the_job_replaces_the_key_and_another_image_gives_it_another_name():
    def added(image):
        words = "--offline", "--image", image, "-n", "edge"
        without = documents(manifests(*words, "--no-secret").stdout)
        trees = documents(manifests(*words, "--secret-job").stdout)
        assert trees[: len(without)] == without
        return trees[len(without) :]

    account, role, binding, job = added("example/vipring:v1")
    assert {tree["metadata"]["namespace"] for tree in (account, role, binding, job)} == {"edge"}
    assert role["rules"] == [{"apiGroups": [""], "resources": ["secrets"], "verbs": ["create"]}]
    assert added("example/vipring:v1")[-1] == job
    assert added("other/vipring:v1")[-1]["metadata"]["name"] != job["metadata"]["name"]
    # A Flux variable in the image changes the Job without changing its name.
    assert job["metadata"]["annotations"]["kustomize.toolkit.fluxcd.io/force"] == "enabled"


def test_offline_each_run_has_a_new_key():
    runs = [manifests("--offline", "--json", "--image", "example/vipring@sha256:00") for _ in range(2)]
    first, second = (json.loads(done.stdout)["items"][1]["data"]["secretkey"] for done in runs)
    assert first != second


def test_without_a_kubeconfig_it_prints_and_says_what_was_not_checked():
    done = manifests("--image", "example/vipring:v1")
    assert done.exit_code == 0
    assert {"CustomResourceDefinition", "Secret", "DaemonSet"} <= {
        tree["kind"] for tree in documents(done.stdout)
    }
    assert done.stderr.startswith("vipring: there is no kubeconfig, so no cluster was checked.")


@pytest.mark.parametrize(
    ("words", "status", "said"),
    [
        (["-n", "Edge"], 2, '--namespace: "Edge" is not a valid name; allowed: '),
        (["-n", ""], 2, '--namespace: "" is not a valid name; allowed: '),
        (["--image", ""], 2, '--image: "" is not a valid image name; allowed: '),
        (["--image", "/vipring:v1"], 2, '--image: "/vipring:v1" is not a valid image name; allowed: '),
        (["--context", "edge"], 1, "missing: cannot be read"),
    ],
)
def test_bad_input_gets_one_line_and_no_output(words, status, said):
    done = manifests(*words)
    assert (done.exit_code, done.stdout, len(done.stderr.splitlines())) == (status, "", 1)
    assert done.stderr.startswith(f"vipring: {said}")


def test_a_kubeconfig_that_only_kubectl_may_be_able_to_use_stops_it(tmp_path):
    (tmp_path / "config").write_text("current-context: edge")
    done = CliRunner().invoke(app, ["manifests"], env={"KUBECONFIG": str(tmp_path / "config")})
    assert (done.exit_code, done.stdout) == (1, "")
    assert done.stderr.endswith("; --offline prints the manifests without reading the cluster\n")


def test_the_reporter_comes_last_with_the_image_and_the_namespace():
    words = ("--offline", "--no-secret", "--image", "example/vipring:v1", "-n", "edge")
    text = path("reporter.yaml").read_text().replace("metallb-system", "edge")
    added = documents(re.sub(r"image: \S+", "image: example/vipring:v1", text))
    assert documents(manifests(*words, "--reporter").stdout) == documents(manifests(*words).stdout) + added


@pytest.mark.parametrize(("version", "status"), [((1, 29), 1), ((1, 30), 0), ((2, 0), 0), (None, 0)])
def test_the_reporter_needs_kubernetes_1_30(monkeypatch, version, status):
    monkeypatch.setattr(command, "_find_installed", lambda *_: ("edge", command._Present(version=version)))
    done = manifests("--reporter", "--image", "example/vipring:v1")
    refusal = "vipring: --reporter: its admission policies need Kubernetes 1.30 or later, and this is 1.29\n"
    assert (done.exit_code, done.stderr, bool(done.stdout)) == (status, refusal * status, not status)
    assert manifests("--image", "example/vipring:v1").exit_code == 0
