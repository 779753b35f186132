"""The chart under the name metallb, and the files of manifests/gitops/, whose charts come from a registry on loopback.

Neither Flux, Argo CD nor k3s runs here. tests/kube/test_kustomize_move.py and test_rebuild.py apply the objects.
"""

import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import msgspec
import pytest
import yaml
from anyio.from_thread import start_blocking_portal

from speaker.decide.views import EXCLUDE_LABEL
from tests.chart.gitops import EXAMPLE_REGISTRY, Wanted, argocd, flux, k3s, kustomized
from tests.chart.helm import CHART, GITOPS, MANIFESTS, NAMESPACE, Helm, container, hook_job, objects
from tests.chart.rendered import speaker_options
from tests.kube.registry import registry
from tests.unit.vipring.migrate.installations import Installation
from tests.unit.vipring.migrate.paper import Paper
from vipring import __version__
from vipring.kube.objects import Ref
from vipring.migrate.hook import Chart, prepare
from vipring.migrate.steps import Move

VALUES = {"reporter": {"enabled": True}, "speaker": {"logLevel": "warn"}}
"""The values of every example."""


@pytest.fixture(scope="module")
def chart(helm: Helm, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return helm.package("metallb", tmp_path_factory.mktemp("chart"))


@pytest.fixture(scope="module")
def prefix(helm: Helm, chart: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """What REGISTRY was for the push of that chart."""
    server = registry(tmp_path_factory.mktemp("registry"), secure=False)
    with start_blocking_portal() as portal, portal.wrap_async_context_manager(server) as running:
        helm("push", "--plain-http", chart, f"oci://{running.host}/you/charts")
        yield f"{running.host}/you"


def test_the_two_charts_differ_in_name_and_two_defaults(helm: Helm, chart: Path, tmp_path: Path) -> None:
    other = helm.package("vipring", tmp_path)
    names = [yaml.safe_load(helm("show", "chart", each))["name"] for each in (chart, other)]
    assert names == ["metallb", "vipring"]
    for ignores, port, default_of in ((False, 9120, chart), ("control-plane", 0, other)):
        values = {"speaker": {"ignoreExcludeLB": ignores}, "prometheus": {"secureMetricsPort": port}}
        chosen = helm("template", "metallb", CHART, values=values)
        assert objects(helm("template", "metallb", default_of)) == objects(chosen)


def test_the_exclude_label_counts_also_with_the_defaults_of_metallb_0_13(
    helm: Helm, chart: Path, tmp_path: Path
) -> None:
    # This is what `helm upgrade --reuse-values` does. That version lacks the key.
    subprocess.run(["tar", "-xf", chart], cwd=tmp_path, check=True)
    (tmp_path / "metallb/values.yaml").write_text("speaker: {enabled: true}")
    assert not speaker_options(helm.render(chart=tmp_path / "metallb")).ignore_exclude_lb


def hook(helm: Helm, chart: Path, metallb: Installation, values: dict) -> Move:
    """What the rendered hook makes of this MetalLB, where a node has the exclude label."""
    cluster = Paper(metallb).objects
    cluster[Ref("Node", "", "n1")]["metadata"]["labels"] = {EXCLUDE_LABEL: ""}
    cluster[metallb.ref("Secret", "memberlist")]["data"] = {"secretkey": "a2V5"}
    job = hook_job(objects(helm("template", "metallb", chart, values=values)))
    (variable,) = job["spec"]["template"]["spec"]["containers"][0]["env"]
    return prepare(cluster, msgspec.json.decode(variable["value"], type=Chart), "")


@pytest.mark.parametrize("minor", [14, 15, 16])
def test_the_hook_accepts_unchanged_values_where_a_node_has_the_exclude_label(
    helm: Helm, chart: Path, minor: int
) -> None:
    move = hook(helm, chart, Installation(minor, helm=True), {})
    assert move.refusals == []
    # Without `lookup`, the chart cannot see that MetalLB's metrics were open.
    assert ["prometheus.plainMetrics=true" in note for note in move.notes] == [True] * (minor < 16)


@pytest.mark.parametrize(
    "metallb",
    [Installation(13, helm=True), Installation(15, helm=True, flags=("--ignore-exclude-lb",))],
    ids=str,
)
def test_the_hook_refuses_where_owners_would_change_and_names_a_misspelt_key(
    helm: Helm, chart: Path, metallb: Installation
) -> None:
    move = hook(
        helm, chart, metallb, {"speaker": {"ignoreExcludeLb": True}, "prometheus": {"plainMetrics": True}}
    )
    (refusal,) = move.refusals
    assert "set speaker.ignoreExcludeLB=true" in refusal
    assert move.notes == ["the chart ignores these values: speaker.ignoreExcludeLb"]
    assert not hook(helm, chart, metallb, {"speaker": {"ignoreExcludeLB": True}}).refusals


def test_only_a_rendered_job_is_named_after_its_pod(each_helm: Helm) -> None:
    def name(*flags: str) -> str:
        return hook_job(objects(each_helm("template", "metallb", CHART, *flags)))["metadata"]["name"]

    changes = ("speaker.logLevel=debug", "hook.args={--skip-node=n1}")
    first, second = (name(f"--set=fullnameOverride={'a' * 52}", f"--set={change}") for change in changes)
    assert first != second
    assert len(first) <= 63
    assert name("--set=prometheus.dashboard.enabled=true") == name()
    assert name("--is-upgrade") == "metallb-hook"


def test_no_hook_asks_for_its_log_because_that_crashes_flux(helm: Helm) -> None:
    assert "hook-output-log-policy" not in helm("template", "metallb", CHART)


@pytest.mark.parametrize("tool", [flux, argocd, k3s])
def test_an_example_finds_the_chart_and_passes_its_values(
    helm: Helm, chart: Path, prefix: str, tool: Callable[[dict[str, dict]], Wanted]
) -> None:
    wanted = tool(objects((GITOPS / f"{tool.__name__}.yaml").read_text().replace(EXAMPLE_REGISTRY, prefix)))
    assert (wanted.namespace, wanted.version) == (NAMESPACE, __version__)
    flags = f"--version={wanted.version}", "--plain-http", "--no-hooks"
    text = helm("template", wanted.release, wanted.chart, *flags, values=wanted.values)
    # Helm first prints what it has pulled.
    assert objects(text.partition("---\n")[2]) == helm.render(VALUES, chart=chart)


def test_the_umbrella_chart_keeps_its_values(
    each_helm: Helm, chart: Path, prefix: str, tmp_path: Path
) -> None:
    umbrella = shutil.copytree(GITOPS / "umbrella", tmp_path / "umbrella")
    about = umbrella / "Chart.yaml"
    about.write_text(about.read_text().replace(EXAMPLE_REGISTRY, prefix))
    each_helm("dependency", "update", "--plain-http", umbrella)
    found = each_helm.render(release="network", chart=umbrella)
    assert "--log-level=warn" in container(found, "speaker")["args"]
    assert "DaemonSet/network-metallb-speaker" in found
    assert found == each_helm.render(VALUES, release="network", chart=chart)


def test_an_image_that_kustomize_changes_gives_the_job_another_name(tmp_path: Path) -> None:
    def job(case: str, more: str) -> str:
        return hook_job(objects(kustomized(tmp_path / case, more)))["metadata"]["name"]

    image = f"images: [{{name: {EXAMPLE_REGISTRY}/vipring, newTag: next}}]"
    assert job("first", "") == job("again", "") != job("changed", image)


def test_the_guides_chart_for_a_move_has_metallbs_defaults(helm: Helm, prefix: str) -> None:
    page = (MANIFESTS.parent / "docs/guide/from-metallb.md").read_text().replace("${REGISTRY:?}", prefix)
    variables = dict(re.findall(r'^export (\w+)="?(.*?)"?$', page, re.MULTILINE))
    words = variables["RELEASE"], variables["CHART"], f"--version={variables['VERSION']}"
    assert "--ignore-exclude-lb=false" in helm("template", *words, "--plain-http")


def test_the_page_shows_lines_of_the_flux_example() -> None:
    (diff,) = re.findall(
        r"```diff\n(.*?)```", (MANIFESTS.parent / "docs/reference/gitops.md").read_text(), re.DOTALL
    )
    after = "".join(line[1:] for line in diff.splitlines(keepends=True) if not line.startswith("-"))
    release = objects((GITOPS / "flux.yaml").read_text())["HelmRelease/metallb"]
    assert yaml.safe_load(after) == {"chart": release["spec"]["chart"]}
