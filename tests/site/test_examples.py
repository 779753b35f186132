"""Every block of code in the manual is checked here, or by the test that `ELSEWHERE` names.

So are the commands of vipring, make, Python, kubectl, Helm and Flux within sentences and tables.
No command is carried out. The shell parses each block, and each program parses its arguments.
"""

import importlib.util
import re
import shlex
import socket
import subprocess
import textwrap
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import pytest
import yaml
from typer.testing import CliRunner

from bench import failover, services, spread, website
from bench.__main__ import main as every_bench
from bench.apiaddress.__main__ import parse as parse_apiaddress
from bench.apiaddress.lockout import parse as parse_lockout
from bench.apiaddress.upgrade import parse as parse_upgrade
from bench.cautious import parse as parse_cautious
from bench.compare.__main__ import parse as parse_compare
from bench.forecast.__main__ import parse as parse_forecast
from bench.routers.__main__ import parse as parse_routers
from bench.switch.__main__ import parse as parse_switch
from bench.visitors.__main__ import parse as parse_visitors
from chaos.relay.__main__ import parse as parse_relay
from tests.chart.helm import CHART, VALUES, Helm, are_values
from tests.contract.kubectl import Kubectl
from tests.namespaces import in_user_namespace
from tests.unit.pages import PAGES, ROOT, name
from tools.generate.commands import COMMANDS, PARSERS, ROOT_COMMAND
from vipring.cli import app

ELSEWHERE = {
    ("docs/reference/bgp.md", "frr"): "tests/interop/test_bgp_page.py",
    (
        "docs/reference/bgp.md",
        "bird",
    ): "tests/interop/test_bgp_page.py",  # tests/lab/test_bgp_beside.py has the second.
    ("docs/reference/gitops.md", "diff"): "tests/chart/test_gitops.py",
    ("docs/reference/install.md", "yaml"): "tests/kube/test_manifests.py",
    ("docs/reference/metrics.md", "yaml"): "tests/kube/test_secure_metrics.py",
    # tests/kube/test_admission.py has the values for LimitRanges.
    ("docs/reference/migration.md", "yaml"): "tests/chart/test_architectures.py",
    ("docs/guide/websites.md", "yaml"): "tests/kube/test_reporter_install.py",
    **{
        (f"docs/guide/{page}.md", "yaml"): "tests/kube/test_guide.py"
        for page in (
            "install",
            "node-failure",
            "production",
            "routine-tasks",
            "start-cautiously",
            "uninstall",
        )
    },
    ("docs/reference/install.md", "toml"): "tests/kube/test_published.py",
    ("docs/reference/python.md", "python"): "tests/unit/gossip/test_example.py",
    **{
        (page, "yaml"): "tests/unit/test_examples.py"
        for page in (
            "docs/reference/api-address.md",
            "docs/guide/first-service.md",
            "docs/guide/services.md",
            "docs/guide/tenants.md",
            *(f"docs/reference/{n}.md" for n in ("bgp", "configmap", "layer2", "resources", "services")),
        )
    },
}
"""By page and language."""
SIMULATION, MONITORING = "docs/internals/testing.md", "docs/guide/monitoring.md"
LARGE_CLUSTERS = "docs/reference/scale.md"
NO_EXAMPLES = ("text", "mermaid")
SHELL = ("", "sh", "console")
BLOCK = re.compile(r"^ *```(\w*)\n(.*?)^ *```", re.DOTALL | re.MULTILINE)
INLINE = re.compile(
    r"(?<!`)`(?:\.venv/bin/)?((?:vipring|make|python|kubectl(?! vipring)|helm|flux) [^`\n]+)`"
)


class Block(NamedTuple):
    page: str
    language: str
    text: str


BLOCKS = [
    Block(name(page), language, textwrap.dedent(text))
    for page in PAGES
    for language, text in BLOCK.findall(page.read_text())
    if language not in NO_EXAMPLES
]
INLINED = [Block(name(page), "sh", text) for page in PAGES for text in INLINE.findall(page.read_text())]


def script(block: Block) -> str:
    if block.language == "console":
        return "\n".join(re.findall(r"^\$ (.+)", block.text, re.MULTILINE))
    return block.text


def commands(text: str) -> Iterator[list[str]]:
    """The words of each simple command, without redirections."""
    text = text.replace("\\\n", " ").replace('sudo "$(command -v vipring)"', "vipring")
    for line in text.splitlines():
        words = shlex.shlex(line, posix=True, punctuation_chars=True)
        words.whitespace_split = True
        command: list[str] = []
        for word in (*words, ";"):
            if word and not word.strip("();<>|&"):
                if command:
                    yield command
                command = []
            else:
                command.append(word)


def calls(program: str, blocks: Sequence[Block] = (*BLOCKS, *INLINED)) -> list:
    """The arguments of all calls of a program, by page."""
    found: dict[str, list[list[str]]] = {}
    for block in blocks:
        if block.language in SHELL:
            for first, *arguments in commands(script(block)):
                if first == program:
                    found.setdefault(block.page, []).append(arguments)
    assert found
    return [pytest.param(each, id=page) for page, each in found.items()]


def flags_of(command: str | None = None) -> set[str]:
    if command in PARSERS:
        return set(re.findall(r"(?<![\w-])--?[\w-]+", PARSERS[command]().format_usage()))
    found = COMMANDS[command] if command else ROOT_COMMAND
    return {"--help", *(flag for each in found.params for flag in (*each.opts, *each.secondary_opts))}


def only(page: str, language: str) -> str:
    (text,) = [block.text for block in BLOCKS if (block.page, block.language) == (page, language)]
    return text


def test_every_block_has_a_test() -> None:
    here = {(LARGE_CLUSTERS, "yaml"), (SIMULATION, "yaml"), (MONITORING, "yaml")}
    others = {(block.page, block.language) for block in BLOCKS if block.language not in SHELL}
    assert others - here == ELSEWHERE.keys()
    assert all((ROOT / test).exists() for test in ELSEWHERE.values())


@pytest.mark.system
def test_the_shell_parses_every_block_and_its_files_exist() -> None:
    for block in (each for each in BLOCKS if each.language in SHELL):
        done = subprocess.run(
            ["bash", "-n"], input=script(block), capture_output=True, text=True, check=False
        )
        assert (done.returncode, done.stderr) == (0, ""), block
        for file in re.findall(r"(?<![\w/])(?:manifests|tests)/[\w./-]+", script(block)):
            assert (ROOT / file).exists(), block


@pytest.mark.parametrize("called", calls("vipring", BLOCKS))
def test_vipring_takes_the_arguments(called: list[list[str]]) -> None:
    for command, *arguments in called:
        if command in PARSERS:
            PARSERS[command]().parse_args(arguments)
        else:
            COMMANDS[command].make_context(command, arguments).close()


@pytest.mark.parametrize("called", calls("vipring", INLINED))
def test_vipring_has_the_commands_and_flags_in_sentences(called: list[list[str]]) -> None:
    """A sentence may leave out required arguments, so the command is not parsed as a whole."""
    for words in called:
        command = [] if words[0].startswith("-") else words[:1]
        flags = {word.partition("=")[0] for word in words if word.startswith("-")}
        assert flags <= flags_of(*command), words


@pytest.mark.parametrize("called", calls("make"))
def test_make_has_the_targets_and_variables(called: list[list[str]]) -> None:
    makefile = (ROOT / "Makefile").read_text()
    for word in (word for arguments in called for word in arguments):
        variable, assigned, _ = word.partition("=")
        assert (f"$({variable})" if assigned else f"\n{word}:") in makefile


@pytest.mark.parametrize(
    ("target", "parse"),
    [
        ("test-relay", services.main),
        ("test-spread", spread.main),
        ("test-website", website.parse),
        ("bench-failover", failover.parse),
        ("bench", lambda arguments: every_bench(["--list", *arguments])),
    ],
)
def test_a_bench_takes_the_arguments_of_its_make_target(target: str, parse, monkeypatch) -> None:
    monkeypatch.setattr(services.Command, "run", lambda *_, **__: 0)
    values = [
        word.removeprefix("ARGS=")
        for page in calls("make")
        for first, *words in page.values[0]
        if first == target
        for word in words
    ]
    assert values
    for value in values:
        parse(shlex.split(value))


@pytest.mark.parametrize("called", calls("python", INLINED))
def test_the_modules_in_sentences_exist(called: list[list[str]]) -> None:
    for flag, module, *_ in called:
        assert flag == "-m"
        assert importlib.util.find_spec(module), module


@pytest.mark.parametrize("called", calls("python", BLOCKS))
def test_a_module_takes_the_flags_and_cases(called: list[list[str]], tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "DIR/chart").mkdir(parents=True)
    for file in ("DIR/chart/Chart.yaml", "DIR/speaker.tar", "FILE"):
        (tmp_path / file).touch()
    parsers = {
        "chaos.relay": parse_relay,
        "bench.apiaddress": parse_apiaddress,
        "bench.apiaddress.lockout": parse_lockout,
        "bench.apiaddress.upgrade": parse_upgrade,
        "bench.cautious": parse_cautious,
        "bench.compare": parse_compare,
        "bench.forecast": parse_forecast,
        "bench.routers": parse_routers,
        "bench.switch": parse_switch,
        "bench.visitors": parse_visitors,
    }
    for flag, module, *arguments in called:
        assert flag == "-m"
        parsers[module]([word for word in arguments if word != "--help"])


def test_every_upgrade_needs_a_version() -> None:
    upgrades = [words for page in calls("helm", BLOCKS) for words in page.values[0] if words[0] == "upgrade"]
    assert upgrades
    assert [words for words in upgrades if "--version ${VERSION:?}" not in " ".join(words)] == []


def test_an_empty_variable_stops_its_command() -> None:
    unguarded = re.compile(r"\$(?:RELEASE|CHART|VERSION|REVISION|REGISTRY|HOST|ACCOUNT|TOKEN)\b")
    assert [block for block in (*BLOCKS, *INLINED) if unguarded.search(block.text)] == []


@pytest.mark.parametrize("called", calls("flux"))
def test_flux_names_the_release_of_the_example(called: list[list[str]]) -> None:
    """Flux is not installed, so its other flags are not checked."""
    objects = yaml.safe_load_all((ROOT / "manifests/gitops/flux.yaml").read_text())
    (release,) = [each["metadata"] for each in objects if each["kind"] == "HelmRelease"]
    for words in called:
        assert words[:5] == ["reconcile", "helmrelease", release["name"], "-n", release["namespace"]]


@pytest.fixture(scope="module")
def kubectl(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Kubectl]:
    """Its server is a closed port, because some builds ask for the server's version even with --help."""
    home = tmp_path_factory.mktemp("kubectl")
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        config = {
            "clusters": [
                {"name": "none", "cluster": {"server": f"http://127.0.0.1:{closed.getsockname()[1]}"}}
            ],
            "contexts": [{"name": "none", "context": {"cluster": "none"}}],
            "current-context": "none",
        }
        (home / "config").write_text(yaml.safe_dump(config))
        yield Kubectl(home / "config", home, "default")


@pytest.fixture(scope="module")
def helm(tmp_path_factory: pytest.TempPathFactory) -> Helm:
    return Helm("helm4", tmp_path_factory.mktemp("helm"))


@pytest.mark.system
@pytest.mark.parametrize("called", calls("kubectl"))
def test_kubectl_takes_the_flags(called: list[list[str]], kubectl: Kubectl) -> None:
    for arguments in called:
        # A sentence may end a command with a flag that needs a value, which then takes the first --help.
        kubectl(*arguments, "--help", "--help")


@pytest.mark.system
def test_an_unknown_flag_fails_in_spite_of_help(kubectl: Kubectl, helm: Helm) -> None:
    assert "unknown flag" in kubectl("drain", "--no-such-flag", "--help", fails=True)
    assert "unknown flag" in helm("upgrade", "--no-such-flag", "--help", fails=True)


def is_default(setting: str) -> bool:
    """Whether KEY=VALUE names a key of the chart and its default, as a command does that undoes an earlier one."""
    path, _, value = setting.partition("=")
    found = VALUES
    for key in path.split("."):
        if not isinstance(found, dict) or key not in found:
            return False
        found = found[key]
    return found == yaml.safe_load(value)


@pytest.mark.system
@pytest.mark.parametrize("called", calls("helm"))
def test_helm_takes_the_flags_and_each_value_has_an_effect(called: list[list[str]], helm: Helm) -> None:
    for arguments in called:
        # Helm parses a flag's number even when it is asked for help.
        helm(*(word.replace("${REVISION:?}", "1") for word in arguments), "--help")
        # A value may have its effect only together with those before it.
        earlier: list[str] = []
        for value in re.findall(r"--set[ =](\S+)", " ".join(arguments)):
            if is_default(value):
                continue
            assert helm("template", CHART, *earlier, f"--set={value}") != helm("template", CHART, *earlier)
            earlier.append(f"--set={value}")


@pytest.mark.system
def test_the_chart_knows_every_value_of_the_guide(helm: Helm) -> None:
    shown = [block for block in BLOCKS if block.page.startswith("docs/guide/") and block.language == "yaml"]
    values = [yaml.safe_load(block.text) for block in shown if are_values(block.text)]
    assert values
    for given in values:
        assert "vipring.io/ignored-values" not in str(helm.render(given)), given


@pytest.mark.system
@pytest.mark.parametrize("page", [MONITORING, "docs/guide/production.md"])
def test_the_values_for_monitoring_render(page: str, helm: Helm) -> None:
    values = next(block.text for block in BLOCKS if (block.page, block.language) == (page, "yaml"))
    rendered = helm.render(yaml.safe_load(values))
    assert {"PodMonitor", "PrometheusRule"} <= {each["kind"] for each in rendered.values()}


@pytest.mark.system
def test_the_values_for_large_clusters_reach_the_daemon_set(helm: Helm) -> None:
    rendered = helm.render(yaml.safe_load(only(LARGE_CLUSTERS, "yaml")))
    (speakers,) = (each for each in rendered.values() if each["kind"] == "DaemonSet")
    assert speakers["spec"]["updateStrategy"]["rollingUpdate"] == {"maxUnavailable": "10%"}


@pytest.mark.system
@pytest.mark.parametrize("called", calls("nft"))
def test_nft_loads_the_rules(called: list[list[str]]) -> None:
    rules = "".join(" ".join(arguments) + "\n" for arguments in called)
    subprocess.run([*in_user_namespace("--net"), "nft", "-f", "-"], input=rules, text=True, check=True)


def test_the_simulator_runs_the_fault_plan(tmp_path: Path) -> None:
    (tmp_path / "plan.yaml").write_text(only(SIMULATION, "yaml"))
    arguments = ["simulate", "--members=3", "--runs=1", "--seed=1", f"--faults={tmp_path}/plan.yaml"]
    done = CliRunner().invoke(app, arguments)
    assert done.exit_code == 0, done.output
