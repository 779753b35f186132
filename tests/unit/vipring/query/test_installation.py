"""Commands find cluster, namespace and Pods by themselves.

tests/kube/test_manifests.py has the user with few rights.
"""

import json
import re

import anyio
import msgspec
import pytest
import yaml
from typer.testing import CliRunner

from tests.contract.client import CORE, Api
from tests.contract.namespaces import start_noting_namespaces
from tests.contract.server import embedded
from vipring.cli import app
from vipring.kube.client import Where
from vipring.kube.installation import locate
from vipring.kube.pods import RunningPod, controllers, speakers
from vipring.manifests import documents

COMMANDS = {
    "members": [],
    "explain": ["nginx"],
    "peers": [],
    "drill": ["nginx", "--yes"],
    "plan": ["--live"],
    "convert": ["--live"],
    "migrate": ["--dry-run"],
    "manifests": [],
}
CONFIG = "address-pools: [{name: lan, protocol: layer2, addresses: [198.18.1.0/24]}]"


def of_manifests(part):
    return {"app": "metallb", "component": part}


def of_chart(part, name="metallb"):
    labels = {"name": name, "instance": "lb", "component": part}
    return {f"app.kubernetes.io/{key}": value for key, value in labels.items()}


def pod(name, labels, container="speaker", variable="METALLB_NODE_NAME", **more):
    one = {"name": container, "image": "example/x", "env": [{"name": variable, "value": "n1"}], **more}
    return {"metadata": {"name": name, "labels": labels}, "spec": {"nodeName": "n1", "containers": [one]}}


class Cluster:
    """The lab's API server as the context `lab`. The current context is another one."""

    def __init__(self, endpoint, api):
        self.api = api
        self.paths = []
        config = yaml.safe_load(endpoint.kubeconfig.read_text())
        config["contexts"] = [
            {**config["contexts"][0], "name": "lab"},
            {"name": "other", "context": {"cluster": "missing"}},
        ]
        endpoint.kubeconfig.write_text(json.dumps({**config, "current-context": "other"}))
        self.where = Where(kubeconfig=str(endpoint.kubeconfig), context="lab")

    def add(self, namespace, tree, plural="pods"):
        self.api.post(f"{CORE}/namespaces/{namespace}/{plural}", tree)
        self.paths.append(f"{CORE}/namespaces/{namespace}/{plural}/{tree['metadata']['name']}")

    def clear(self):
        while self.paths:
            self.api.delete(self.paths.pop(), {"gracePeriodSeconds": 0})

    def run(self, command, *words, context="lab"):
        environment = {"KUBECONFIG": self.where.kubeconfig}
        return CliRunner().invoke(
            app, [command, *COMMANDS[command], "--context", context, *words], env=environment
        )

    def names(self, namespace):
        async def both():
            async with self.where.client() as client:
                found = await speakers(client, namespace)
                return [each.metadata.name for each in (*found, *await controllers(client, namespace, found))]

        return anyio.run(both)


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with embedded(tmp_path_factory.mktemp("apiserver")) as endpoint:
        api = Api(endpoint)
        with api.http:
            for name in ("metallb-system", "networking", "edge"):
                api.post(f"{CORE}/namespaces", {"metadata": {"name": name}})
            yield Cluster(endpoint, api)


@pytest.fixture
def cluster(server):
    yield server
    server.clear()


@pytest.mark.system
@pytest.mark.parametrize(
    ("labels", "container"),
    [
        (of_manifests, "speaker"),
        (of_chart, "speaker"),
        (lambda part: of_chart(part, "renamed"), "metallb-speaker"),
        (lambda part: of_manifests(part) | of_chart(part), "speaker"),
    ],
    ids=["manifests", "MetalLB's chart", "Bitnami's with nameOverride", "our chart"],
)
def test_each_kind_of_installation_is_found_among_other_programs(cluster, labels, container):
    cluster.add("edge", pod("audio", of_chart("speaker", "audio"), variable="VOLUME"))
    cluster.add("networking", pod("ingress", of_chart("controller", "ingress-nginx")))
    cluster.add("networking", pod("s", labels("speaker"), container))
    cluster.add("networking", pod("c", labels("controller")))
    assert locate(cluster.where, None).namespace == "networking"
    assert cluster.names("networking") == ["s", "c"]


@pytest.mark.system
def test_during_a_move_old_and_new_speakers_both_count(cluster):
    cluster.add("edge", pod("new", of_manifests("speaker") | of_chart("speaker")))
    cluster.add("edge", pod("old", of_chart("speaker")))
    assert cluster.names("edge") == ["new", "old"]


@pytest.mark.system
@pytest.mark.parametrize("command", COMMANDS)
def test_every_command_takes_a_context_and_leaves_the_choice_to_the_user(cluster, command):
    done = cluster.run(command, context="lap")
    assert done.exit_code == 1
    assert "context 'lap' is not defined; there are: lab, other" in done.stderr.splitlines()[0]
    for namespace in ("networking", "edge"):
        cluster.add(namespace, pod("s", of_chart("speaker")))
    done = cluster.run(command)
    several = "vipring: speakers run in the namespaces edge, networking: choose one with -n"
    assert (done.exit_code, done.stderr.startswith(several)) == (1, True), done.stderr


@pytest.mark.system
@pytest.mark.parametrize("command", sorted(COMMANDS.keys() - {"migrate"}))
def test_a_command_asks_only_about_the_chosen_namespace(cluster, monkeypatch, command):
    """`migrate` needs access reviews, which only the API server of tests/kube/test_manifests.py has."""
    for namespace in ("networking", "edge"):
        cluster.add(namespace, pod("s", of_chart("speaker")))
    cluster.add("default", {"metadata": {"name": "nginx"}, "spec": {"ports": [{"port": 80}]}}, "services")
    asked = start_noting_namespaces(monkeypatch)
    done = cluster.run(command, "-n", "edge")
    assert asked - {"default"} == {"edge"}, done.output


@pytest.mark.system
def test_the_default_namespace_wins_over_others(cluster):
    for namespace in ("edge", "metallb-system"):
        cluster.add(namespace, pod("s", of_manifests("speaker")))
    assert locate(cluster.where, None).namespace == "metallb-system"


@pytest.mark.system
def test_without_speakers_only_those_commands_go_on_that_need_none(cluster):
    done = cluster.run("members")
    assert done.exit_code == 1
    assert done.stderr.endswith("has a speaker: install vipring, or choose a cluster with --context\n")
    cluster.add("metallb-system", {"metadata": {"name": "config"}, "data": {"config": CONFIG}}, "configmaps")
    done = cluster.run("convert")
    assert (done.exit_code, done.stderr) == (0, "")
    assert "namespace: metallb-system" in done.stdout


@pytest.mark.system
def test_the_configuration_is_read_where_the_speakers_run(cluster):
    cluster.add("edge", pod("s", of_chart("speaker")))
    cluster.add("edge", {"metadata": {"name": "config"}, "data": {"config": CONFIG}}, "configmaps")
    assert "namespace: edge" in cluster.run("convert").stdout
    done = cluster.run("plan", "--members", "n1")
    assert (done.exit_code, "lan" in done.stdout) == (0, True), done.output


@pytest.mark.system
def test_advice_names_context_and_namespace(cluster):
    cluster.add("edge", pod("lb-metallb-speaker-x7k2p", of_chart("speaker")))
    said = "vipring: no running speaker in namespace edge: see `kubectl get pods -n edge --context lab`\n"
    assert cluster.run("members").stderr == said


@pytest.mark.system
def test_a_speaker_of_metallb_is_named_as_such(cluster):
    cluster.add("edge", pod("s", of_chart("speaker")))
    cluster.api.patch(f"{cluster.paths[0]}/status", {"status": {"phase": "Running"}})
    for command in ("members", "peers"):
        assert re.search("MetalLB.*`vipring migrate -n edge --context lab`", cluster.run(command).stderr)


@pytest.mark.system
@pytest.mark.parametrize(
    ("labels", "args", "said"),
    [
        (of_manifests("speaker"), [], "replace it with `vipring migrate -n edge --context lab`"),
        (
            of_manifests("speaker") | {"vipring.io/revision": "a"},
            ["speaker"],
            "upgrade it with `vipring migrate",
        ),
        (of_chart("speaker"), ["speaker"], "from its Helm chart: upgrade that release"),
    ],
    ids=["MetalLB", "migrated", "Helm"],
)
@pytest.mark.parametrize("words", [(), ("-n", "metallb-system")], ids=["over it", "beside it"])
def test_manifests_prints_nothing_where_another_kind_of_installation_runs(cluster, labels, args, said, words):
    cluster.add("edge", pod("s", labels, args=args))
    done = cluster.run("manifests", *words)
    assert (done.exit_code, done.stdout) == (1, "")
    assert said in done.stderr


@pytest.mark.system
def test_manifests_does_not_replace_a_running_image_by_the_default(cluster):
    cluster.add("edge", pod("s", of_manifests("speaker"), args=["speaker"], image="example/vipring:v1"))
    done = cluster.run("manifests")
    assert (done.exit_code, done.stdout) == (1, "")
    assert re.fullmatch("vipring: the speakers run example/vipring:v1, .* with --image\n", done.stderr)
    assert cluster.run("manifests", "--image", "example/vipring:v2").exit_code == 0
    cluster.clear()
    cluster.add(
        "edge", pod("s", of_manifests("speaker"), args=["speaker"], image="registry.invalid/vipring:v0")
    )
    assert cluster.run("manifests").exit_code == 0


@pytest.mark.system
@pytest.mark.parametrize(("namespace", "printed"), [("edge", False), ("networking", True)])
def test_manifests_prints_no_secret_for_a_namespace_with_speakers(cluster, namespace, printed):
    cluster.add("edge", pod("s", of_manifests("speaker"), args=["speaker"]))
    done = cluster.run("manifests", "--image", "example/vipring:v2", "-n", namespace)
    kinds = {tree["kind"] for tree in documents(done.stdout)}
    assert ("DaemonSet" in kinds, "Secret" in kinds) == (True, printed)


@pytest.mark.parametrize(
    ("text", "aimed"),
    [
        (
            "`kubectl logs -n edge a`, `vipring peers`",
            "`kubectl logs -n edge a --context 'a b'`, `vipring peers -n edge --context 'a b'`",
        ),
        ("`vipring migrate --back -n edge`", "`vipring migrate --back -n edge --context 'a b'`"),
        ("only `kubectl apply`, not `vipring migrate` or `config`", None),
    ],
)
def test_only_commands_to_type_are_aimed_at_the_cluster(text, aimed):
    assert Where(context="a b", namespace="edge").advice(text) == (aimed or text)
    assert Where().advice(text) == text


def test_an_explicit_namespace_or_a_url_needs_no_cluster():
    assert locate(Where(kubeconfig="missing"), "edge").namespace == "edge"
    assert locate(Where(kubeconfig="missing", url="http://127.0.0.1:1"), None).namespace == "metallb-system"


@pytest.mark.parametrize(
    ("args", "port"),
    [
        (["speaker", "--port=9120"], 9120),
        (["controller", "--port", "80"], 80),
        (["speaker", "--ml-bindport=1"], None),
        (["sidecar", "--port=1"], None),
    ],
)
def test_port_and_container_are_those_of_the_pod(args, port):
    found = msgspec.convert(pod("s", {}, "metallb-speaker", args=args), RunningPod)
    assert (found.http_port, found.speaker_container) == (port, "metallb-speaker")
