"""What the repository as a whole promises: manifests, lock files, entry points."""

import re
import subprocess
import tomllib
from importlib.util import find_spec
from pathlib import Path

import pytest
import yaml

from bench.__main__ import PUBLISHED, commands
from speaker.main import LIMITED_HANDOVER_S
from speaker.ring.shell import LEAVE_S
from vipring.daemon.flags import parse_speaker

ROOT = Path(__file__).resolve().parents[2]


def documents(name: str) -> list[dict[str, object]]:
    return list(yaml.safe_load_all((ROOT / "manifests" / name).read_text()))


def workload(kind: str) -> dict[str, object]:
    (found,) = [document for document in documents("vipring.yaml") if document["kind"] == kind]
    spec = found["spec"]
    assert isinstance(spec, dict)
    template = spec["template"]["spec"]
    assert isinstance(template, dict)
    return template


@pytest.mark.parametrize("kind", ["DaemonSet", "Deployment"])
def test_containers_are_confined_and_not_throttled(kind: str) -> None:
    pod = workload(kind)
    containers = pod["containers"]
    assert isinstance(containers, list)
    for container in containers:
        security = container["securityContext"]
        assert security["readOnlyRootFilesystem"] is True
        assert security["allowPrivilegeEscalation"] is False
        assert security["capabilities"]["drop"] == ["ALL"]
        assert security["capabilities"].get("add", []) == (
            ["NET_ADMIN", "NET_RAW"] if kind == "DaemonSet" else []
        )
        assert "cpu" not in container["resources"]["limits"]
        assert container["livenessProbe"]["httpGet"]["path"] == "/healthz"
        assert container["readinessProbe"]["httpGet"]["path"] == "/readyz"


def test_speaker_declares_the_ring_and_may_leave_in_time() -> None:
    pod = workload("DaemonSet")
    assert pod["terminationGracePeriodSeconds"] == 10 > LEAVE_S + 1 + LIMITED_HANDOVER_S
    assert pod["hostNetwork"] is True
    containers = pod["containers"]
    assert isinstance(containers, list)
    ports = {(port["containerPort"], port.get("protocol", "TCP")) for port in containers[0]["ports"]}
    assert {(7946, "TCP"), (7946, "UDP")} <= ports


def test_control_plane_nodes_of_kubeadm_announce() -> None:
    containers = workload("DaemonSet")["containers"]
    assert isinstance(containers, list)
    options = parse_speaker([*containers[0]["args"][1:], "--insecure-ring"], {"METALLB_NODE_NAME": "n1"})
    assert options.ignore_exclude_lb
    assert options.workers_last


def test_controller_is_not_root() -> None:
    security = workload("Deployment")["securityContext"]
    assert isinstance(security, dict)
    assert security["runAsNonRoot"] is True
    assert security["runAsUser"] == 65534


@pytest.mark.parametrize("name", ["requirements/dev.txt", "requirements/image.txt", "requirements/build.txt"])
def test_lock_files_have_hashes_and_no_addresses(name: str) -> None:
    text = (ROOT / name).read_text()
    assert "://" not in text
    for block in re.split(r"\n(?=[a-z])", text.strip()):
        assert "--hash=sha256:" in block, block.splitlines()[0]


@pytest.mark.system
def test_every_make_target_has_a_line_of_help() -> None:
    command = ["make", "--no-print-directory", "help"]
    shown = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout
    for target in ("setup", "image", "push", "docs", "demo", "lab", "test", "bench", "lint"):
        assert re.search(rf"^  {target} +\S", shown, re.MULTILINE), target
    assert shown.startswith("Get started:\n  help ")
    assert [line for line in shown.splitlines() if len(line) > 80] == []


def test_the_image_is_built_from_all_that_the_wheel_holds() -> None:
    # The build leaves a package out in silence that it does not find.
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    wheel = project["tool"]["hatch"]["build"]["targets"]["wheel"]
    context = set((ROOT / ".dockerignore").read_text().splitlines())
    assert {f"!{name}" for name in (*wheel["only-include"], *wheel["force-include"])} <= context


def test_each_lower_bound_is_the_version_that_is_tested() -> None:
    file = tomllib.loads((ROOT / "pyproject.toml").read_text())
    project = file["project"]
    bounds = {
        *project["dependencies"],
        *project["optional-dependencies"]["dev"],
        *file["build-system"]["requires"],
    }
    locked = re.findall(r"^([\w-]+)==(\S+)", (ROOT / "requirements/dev.txt").read_text(), re.MULTILINE)
    assert bounds - {f"{name}>={version}" for name, version in locked} == set()


def test_every_package_of_the_wheel_is_marked_as_typed() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    packages = project["tool"]["hatch"]["build"]["targets"]["wheel"]["only-include"]
    assert [name for name in packages if not (ROOT / name / "py.typed").is_file()] == []


RESULTS = sorted((ROOT / "bench" / "results").glob("*.json"))
PAGES = [ROOT / "README.md", ROOT / "CONTRIBUTING.md", *sorted((ROOT / "docs").rglob("*.md"))]


@pytest.mark.parametrize("file", RESULTS, ids=lambda file: file.stem)
def test_every_result_has_its_commit_and_its_command(file: Path) -> None:
    text = file.read_text()
    commits = re.findall(r'"commit": "([^"]*)"', text)
    assert commits
    for measured in commits:
        assert re.fullmatch(r"[0-9a-f]{7,12}(-dirty)?", measured), measured
    assert re.search(r'"version": "\d', text)
    assert file.stem in PUBLISHED


def test_every_bench_that_a_page_quotes_is_one_and_listed() -> None:
    quoted = {name for page in PAGES for name in re.findall(r"python\s+-m\s+bench\.(\w+)", page.read_text())}
    assert {"forecast", "scale", "visitors"} <= quoted
    assert quoted <= {*commands(), "failover", "pages", "switch"}
    for module in {command[1] for command in commands().values()}:
        assert find_spec(module), module


def test_the_image_has_the_libnftables_that_older_nft_programs_can_read() -> None:
    # docs/internals/relay.md#nftables
    bases = re.findall(r"^ARG \w*BASE=(\S+)", (ROOT / "Dockerfile").read_text(), re.MULTILINE)
    assert set(bases) == {"python:3.15-slim-bookworm"}
