"""What guards a release. tests/kube/test_published.py pushes to a real registry."""

import hashlib
import json
import os
import re
import socket
import subprocess
import tarfile
from contextlib import nullcontext

import pytest
import yaml

from chaos.lab.kubernetes.programs import TOOLS, tool
from tests.unit.pages import GUIDE, REFERENCE
from tools import publish
from tools.build_image import ROOT, BuildError
from tools.publish import Registry, check_tested
from vipring import __version__

WORKFLOW = ROOT / ".github/workflows/ci.yaml"


@pytest.mark.parametrize(
    ("text", "host", "prefix"),
    [
        ("registry.example", "registry.example", "registry.example"),
        ("oci://registry.example/a-b/c_d/", "registry.example", "registry.example/a-b/c_d"),
        ("localhost/team", "localhost", "localhost/team"),
        ("nas:5000/team", "nas:5000", "nas:5000/team"),
        ("127.0.0.1:5000", "127.0.0.1:5000", "127.0.0.1:5000"),
    ],
)
def test_a_registry_is_a_host_and_a_path(text, host, prefix):
    assert Registry.parse(text) == (host, prefix)


@pytest.mark.parametrize(
    "text",
    ["team", "team/images", "https://registry.example", "registry.example/Team", "registry.example/a:1"],
)
def test_anything_else_is_refused(text):
    with pytest.raises(
        BuildError, match=r"is not HOST\[:PORT\]\[/PATH\] in lower case; for example: make push"
    ):
        Registry.parse(text)


@pytest.mark.parametrize("text", ["registry.example", "localhost.example:5000", "198.18.0.1:5000"])
def test_only_loopback_may_go_without_tls(text):
    assert not Registry.parse(text).speaks_plain_http()


@pytest.mark.system
def test_a_registry_on_loopback_that_does_not_run_is_named():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        host = f"127.0.0.1:{closed.getsockname()[1]}"
        with pytest.raises(BuildError, match=f"no registry answers at {host}"):
            Registry.parse(host).speaks_plain_http()


def test_a_url_without_tls_gets_the_variable_for_that():
    with pytest.raises(BuildError, match=r"REGISTRY=registry\.example/team PLAIN_HTTP=1"):
        Registry.parse("http://nas:5000")


def push_and_locate_charts(monkeypatch, layout, refused, answer):
    def push_chart(package, charts, _):
        if refused in f"{charts}/{package}":
            raise BuildError(answer)
        return charts

    monkeypatch.setattr(publish, "_push_chart", push_chart)
    packages = {name: name for name in publish.CHARTS}
    place, pushed = publish.push_charts(Registry.parse("nas:5000/you"), packages, layout, plain=False)
    assert pushed == dict.fromkeys(packages, f"oci://{place}")
    return place


@pytest.mark.parametrize(("layout", "path"), [("auto", "/charts"), ("nested", "/charts"), ("flat", "")])
def test_the_charts_stay_nested_where_that_works(monkeypatch, layout, path):
    assert push_and_locate_charts(monkeypatch, layout, "nothing", "") == f"nas:5000/you{path}"


@pytest.mark.parametrize(
    "answer", ["401: Unauthorized", "push access denied", "NAME_INVALID", "status code 404"]
)
def test_the_charts_go_beside_the_image_if_the_nested_path_is_refused(monkeypatch, answer):
    assert push_and_locate_charts(monkeypatch, "auto", "/charts", answer) == "nas:5000/you"


@pytest.mark.parametrize(
    ("layout", "refused", "answer", "complaint"),
    [
        ("auto", "/charts", "503: Service Unavailable", "add CHART_LAYOUT=flat"),
        ("auto", "/charts", "connection reset by peer", "add CHART_LAYOUT=flat"),
        ("nested", "/charts", "denied", "add CHART_LAYOUT=flat"),
        ("auto", "/charts/metallb", "denied", "^denied$"),
        ("auto", "/you", "denied", "^denied$"),
    ],
)
def test_no_other_failure_moves_the_charts(monkeypatch, layout, refused, answer, complaint):
    with pytest.raises(BuildError, match=complaint):
        push_and_locate_charts(monkeypatch, layout, refused, answer)


def test_an_archive_counts_as_tested_only_with_its_own_digest(tmp_path):
    one, other, checksums = (tmp_path / name for name in ("one.tar", "other.tar", "tested.sha256"))
    for archive in (one, other):
        archive.write_bytes(b"image")
    checksums.write_text(f"{hashlib.sha256(b'image').hexdigest()}  one.tar\n")
    check_tested([one], checksums)
    with pytest.raises(BuildError, match=r"other\.tar is not the tested image"):
        check_tested([one, other], checksums)
    one.write_bytes(b"rebuilt")
    with pytest.raises(BuildError, match=r"one\.tar is not the tested image"):
        check_tested([one], checksums)


@pytest.mark.parametrize(
    ("built", "asked", "complaint"),
    [
        ("registry", "auto", None),
        ("registry", "registry", None),
        ("debian", "debian", None),
        ("debian", "auto", "with BASE=registry, or add BASE=debian to release the fallback"),
        ("debian", "registry", "with BASE=registry"),
        ("registry", "debian", "with BASE=debian$"),
        (None, "auto", "with BASE=registry"),
    ],
)
def test_a_release_has_the_fallback_as_its_base_only_on_request(tmp_path, built, asked, complaint):
    labels = {"vipring.base": built} if built else {}
    archive = tmp_path / "image.tar"
    with tarfile.open(archive, "w") as files:
        for name, content in (("manifest.json", [{"Config": "c"}]), ("c", {"config": {"Labels": labels}})):
            (tmp_path / name).write_text(json.dumps(content))
            files.add(tmp_path / name, name)
    with pytest.raises(BuildError, match=complaint) if complaint else nullcontext():
        publish.check_base([archive], asked)


def test_the_workflow_tests_and_publishes_only_the_dockerfiles_own_base():
    assert yaml.safe_load(WORKFLOW.read_text())["jobs"]["check"]["env"]["BASE"] == "registry"
    assert "debian" not in WORKFLOW.read_text() + (ROOT / ".ci/run").read_text().partition("\nset ")[2]


def test_the_manual_names_the_image_of_this_version():
    text = "".join(page.read_text() for page in (ROOT / "README.md", *GUIDE, *REFERENCE))
    assert set(re.findall(r"(?:\.invalid|REGISTRY|REGISTRY:\?\})/vipring:v(\d[\w.-]*\w)", text)) == {
        __version__
    }
    assert set(re.findall(r"export VERSION=(\S+)", text)) == {__version__}


def make(*arguments):
    return subprocess.run(["make", *arguments], cwd=ROOT, capture_output=True, text=True, check=False)


@pytest.mark.system
def test_push_asks_for_a_registry():
    done = make("push", "REGISTRY=")
    assert done.returncode != 0
    assert "image: REGISTRY is not set; for example: make push REGISTRY=" in done.stderr


@pytest.mark.system
def test_only_a_yes_asks_for_plain_http():
    for value in ("", "0", "false", "1"):
        assert ("--plain-http" in make("--dry-run", "push", f"PLAIN_HTTP={value}").stdout) == (value == "1")


@pytest.mark.system
def test_only_the_version_is_a_tag_to_publish():
    assert make("check-tag", f"TAG=v{__version__}").returncode == 0
    for tag in ("", __version__, f"v{__version__}-rc1", "v0.1.0"):
        done = make("check-tag", f"TAG={tag}")
        assert done.returncode != 0
        assert f"the tag is '{tag}', but vipring/__init__.py asks for v{__version__}" in done.stderr


@pytest.mark.system
@pytest.mark.timeout(600)
def test_the_workflow_passes_actionlint():
    done = subprocess.run([tool("actionlint"), WORKFLOW], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


def test_the_workflow_publishes_by_make_and_only_after_the_checks():
    jobs = yaml.safe_load(WORKFLOW.read_text())["jobs"]
    scripts = {name: "\n".join(step.get("run", "") for step in job["steps"]) for name, job in jobs.items()}
    targets = {name: re.findall(r"\bmake ([a-z-]+)", script) for name, script in scripts.items()}
    assert targets == {
        "list": ["check-tag"],
        "check": [],
        "publish": ["push"],
        "release": ["wheel"],
        "manual": ["docs"],
        "pages": [],
    }
    for target in (target for each in targets.values() for target in each):
        assert f"\n{target}:" in (ROOT / "Makefile").read_text()
    assert ".ci/run --list" in scripts["list"]
    assert jobs["check"]["strategy"]["matrix"] == {"job": "${{ fromJSON(needs.list.outputs.jobs) }}"}
    assert '.ci/run "$JOB"' in scripts["check"].splitlines()
    assert (jobs["publish"]["needs"], jobs["publish"]["if"]) == ("check", "github.ref_type == 'tag'")
    assert [jobs[name]["needs"] for name in ("release", "manual", "pages")] == [
        "publish",
        "release",
        "manual",
    ]
    assert "make push TESTED=tested.sha256 SIGN=keyless" in scripts["publish"]


@pytest.mark.system
@pytest.mark.parametrize(("host", "passes"), [("", False), ("registry.example", True)])
def test_a_tag_without_a_registry_fails_in_the_first_job(host, passes):
    steps = yaml.safe_load(WORKFLOW.read_text())["jobs"]["list"]["steps"]
    (step,) = (each for each in steps if each.get("if") == "github.ref_type == 'tag'")
    assert step["env"] == {"REGISTRY_HOST": "${{ vars.REGISTRY_HOST }}"}
    variables = {"PATH": os.environ["PATH"], "GITHUB_REF_NAME": f"v{__version__}", "REGISTRY_HOST": host}
    done = subprocess.run(
        ["bash", "-ec", step["run"]], cwd=ROOT, env=variables, capture_output=True, text=True, check=False
    )
    assert (done.returncode == 0) is passes, done.stderr
    assert ("REGISTRY_HOST: set this repository variable" in done.stderr) is not passes


def test_the_container_gets_modules_and_micromamba_before_the_checks():
    job = yaml.safe_load(WORKFLOW.read_text())["jobs"]["check"]
    assert "/lib/modules:/lib/modules:ro" in job["container"]["volumes"]
    steps = [step.get("run") or step["uses"] for step in job["steps"]]
    before = "\n".join(steps[: steps.index('.ci/run "$JOB"')])
    assert "mamba-org/setup-micromamba@" in before


def test_the_form_for_bug_reports_agrees_with_the_manual():
    form = yaml.safe_load((ROOT / ".github/ISSUE_TEMPLATE/bug_report.yml").read_text())
    note, *fields = form["body"]
    (bundle,) = (field["attributes"]["description"] for field in fields if field["id"] == "bundle")
    (command,) = re.findall(r"`(vipring doctor --.*?)`", bundle)
    assert command in (ROOT / "docs/reference/status.md").read_text().splitlines()
    way = "**Report a vulnerability**"
    assert way in note["attributes"]["value"]
    assert way in (ROOT / "SECURITY.md").read_text()


def test_only_jobs_that_build_nothing_can_sign_as_the_workflow():
    workflow = yaml.safe_load(WORKFLOW.read_text())
    assert workflow["permissions"] == {"contents": "read"}
    signing = [name for name, job in workflow["jobs"].items() if "id-token" in job.get("permissions", {})]
    assert signing == ["publish", "pages"]


def test_the_workflow_names_actions_by_commit_and_the_tested_versions_of_the_tools():
    text = WORKFLOW.read_text()
    actions = re.findall(r"uses: (.*)", text)
    assert actions
    assert [one for one in actions if not re.fullmatch(r"\S+@[0-9a-f]{40} # v[\d.]+", one)] == []
    assert f"cosign-release: {TOOLS['cosign'].version}\n" in text
    assert f"syft-version: {TOOLS['syft'].version}\n" in text
