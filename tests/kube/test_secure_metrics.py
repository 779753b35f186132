"""Prometheus scrapes the chart `metallb` on port 9120, as MetalLB 0.16's monitor does.

The real API server reviews its tokens.
"""

import re
import sys
from functools import partial

import anyio
import msgspec
import pytest
import yaml

from chaos import install
from chaos.lab.lab import Lab
from chaos.lab.settings import LabSettings
from tests.chart.helm import CHART, NAMESPACE, Helm, container, objects, of_kind
from tests.contract.kubectl import Kubectl
from tests.lab.support.prometheus_api import LISTEN, PATIENCE_S, ask, relabel_configs, until
from tests.lab.support.services import resource, wait
from tests.monitoring.files import program
from tests.unit.pages import ROOT

OWN_MONITOR = {
    "prometheus": {"plainMetrics": False, "rbacPrometheus": False, "podMonitor": {"enabled": True}}
}
HOLD_PORT = (
    "import signal, socket; held = socket.create_server(('', 9120)); print(flush=True); signal.pause()"
)
NEIGHBOUR = """
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: neighbour}
spec:
  selector: {matchLabels: {app: neighbour}}
  template:
    metadata: {labels: {app: neighbour}}
    spec:
      hostNetwork: true
      containers: [{name: neighbour, image: registry.invalid/neighbour, ports: [{containerPort: 9120}]}]
"""


def follow_the_manual(kubectl):
    """Runs the example for a monitor of one's own. Returns the account of the Secret that its `authorization` names."""
    page = (ROOT / "docs/reference/metrics.md").read_text()
    for command in re.findall(r"^kubectl (create .*)", page, re.MULTILINE):
        kubectl(*command.split())
    secret, endpoint = (re.search(f"```{kind}\n(.*?)```", page, re.DOTALL)[1] for kind in ("yaml", "text"))
    kubectl("apply", "--filename=-", stdin=secret)
    name = yaml.safe_load(endpoint)["authorization"]["credentials"]["name"]
    return kubectl.json(f"secret/{name}")["metadata"]["annotations"]["kubernetes.io/service-account.name"]


def install_chart(lab):
    """Returns the tokens of the scrape jobs."""
    helm = Helm("helm4", lab.run_dir)
    kubectl = Kubectl(lab.kubeconfig, lab.run_dir, NAMESPACE)
    reader = [each for name, each in helm.render(OWN_MONITOR).items() if "metallb-metrics-" in name]
    release = helm.render(
        {"speaker": {"secretName": "memberlist"}}, chart=helm.package("metallb", lab.run_dir)
    )
    first = [*objects(install.manifest("namespace.yaml").read_text()).values(), install.secret("secret")]
    kubectl("apply", "--filename=-", stdin=yaml.safe_dump_all([*first, *release.values(), *reader]))
    kubectl("wait", "--for=condition=Established", "crd", "--all")
    kubectl("create", "clusterrole", "prometheus", "--verb=get", "--non-resource-url=/metrics")
    # By a group, which the SubjectAccessReview must pass on.
    kubectl(
        "create",
        "clusterrolebinding",
        "prometheus",
        "--clusterrole=prometheus",
        "--group=system:serviceaccounts:default",
    )
    kubectl("create", "serviceaccount", "prometheus", "--namespace=default")
    # The lab runs no controller that fills this Secret.
    annotations = kubectl.json("secret/metallb-metrics-token")["metadata"]["annotations"]
    tokens = {
        "metallb": kubectl("create", "token", "prometheus", "--namespace=default"),
        "own-monitor": kubectl("create", "token", annotations["kubernetes.io/service-account.name"]),
    }
    manuals_account = follow_the_manual(kubectl)
    return tokens | {
        "manual": kubectl("create", "token", manuals_account),
        "no-right": kubectl("create", "token", "metallb-speaker"),
        "bad-token": "bad",
        "no-token": None,
    }


async def targets(lab):
    """Those of a monitor for the port `metricshttps`, once all four Pods are ready."""
    pods = msgspec.json.decode(await lab.api.raw("GET", f"/api/v1/namespaces/{NAMESPACE}/pods"))["items"]
    found = [
        f"{pod['status']['podIP']}:{port['containerPort']}"
        for pod in pods
        if any(each["ready"] for each in pod["status"].get("containerStatuses", ()))
        for port in pod["spec"]["containers"][0]["ports"]
        if port["name"] == "metricshttps"
    ]
    return found if len(found) == 4 else None


def jobs_of_monitors(lab):
    """A job for each kind of the chart's monitors.

    Debian's Prometheus cannot discover Pods, so the targets get the label that the discovery would give them.
    """
    helm = Helm("helm4", lab.run_dir)
    targets = [
        {
            "targets": [f"{pod['status']['podIP']}:7472"],
            "labels": {"__meta_kubernetes_pod_uid": pod["metadata"]["uid"]},
        }
        for pod in Kubectl(lab.kubeconfig, lab.run_dir, NAMESPACE).json("pods")["items"]
    ]
    jobs = [{"job_name": "no-uid", "static_configs": targets}]
    for value, kind, endpoints in (
        ("podMonitor", "PodMonitor", "podMetricsEndpoints"),
        ("serviceMonitor", "ServiceMonitor", "endpoints"),
    ):
        found = helm.render({"prometheus": {value: {"enabled": True}, "rbacPrometheus": False}})
        (endpoint,) = next(iter(of_kind(found, kind).values()))["spec"][endpoints]
        job = {"job_name": kind, "scheme": endpoint["scheme"], "static_configs": targets}
        jobs.append(job | {"relabel_configs": relabel_configs(endpoint)})
    return jobs


async def start_prometheus(lab, directory, tokens, places):
    """A job for each token, as the Prometheus Operator writes it for MetalLB 0.16's ServiceMonitor."""
    jobs = []
    for name, token in tokens.items():
        job = {
            "job_name": name,
            "honor_labels": True,
            "scheme": "https",
            "tls_config": {"insecure_skip_verify": True},
        }
        if token is not None:
            (directory / name).write_text(token)
            job["bearer_token_file"] = str(directory / name)
        jobs.append(job | {"static_configs": [{"targets": places}]})
    jobs += await anyio.to_thread.run_sync(jobs_of_monitors, lab)
    config = directory / "prometheus.yaml"
    config.write_text(yaml.safe_dump({"global": {"scrape_interval": "3s"}, "scrape_configs": jobs}))
    flags = (
        f"--config.file={config}",
        f"--storage.tsdb.path={directory / 'data'}",
        f"--web.listen-address={LISTEN}",
    )
    await lab.switch_exec([program("prometheus"), *flags, "--log.level=warn"])


@pytest.mark.slow(seconds=45)
async def test_prometheus_is_admitted_only_with_a_token_that_has_the_right(tmp_path):
    async with Lab(2, settings=LabSettings(kubernetes="real", ipv6=False)) as lab:
        holder = await lab.start("n2", [sys.executable, "-c", HOLD_PORT])
        tokens = await anyio.to_thread.run_sync(install_chart, lab)
        await lab.apply([resource("IPAddressPool", "lan", addresses=["198.18.1.0/24"])])
        places = await wait(lab, partial(targets, lab), PATIENCE_S, "all Pods are ready")
        assert {place.rpartition(":")[2] for place in places} == {"9120"}

        plain = ["curl", "-s", "--noproxy", "*", f"http://{lab.node_address('n2')}:7472/metrics"]
        assert "vipring_secure_metrics_listening 0.0" in (await lab.run("n2", plain))[1]
        holder.kill()
        await holder.aclose()

        await start_prometheus(lab, tmp_path, tokens, places)
        refused = "server returned HTTP status "
        expected = {
            "metallb": ("up", ""),
            "PodMonitor": ("up", ""),
            "ServiceMonitor": ("up", ""),
            "own-monitor": ("up", ""),
            "manual": ("up", ""),
            "no-uid": ("down", f"{refused}403 Forbidden"),
            "no-right": ("down", f"{refused}403 Forbidden"),
            "bad-token": ("down", f"{refused}401 Unauthorized"),
            "no-token": ("down", f"{refused}401 Unauthorized"),
        }

        async def as_expected():
            active = ((await ask(lab, "targets")) or {}).get("activeTargets", ())
            found = sorted((each["labels"]["job"], (each["health"], each["lastError"])) for each in active)
            print(dict(found))
            return found == sorted([*expected.items()] * len(places))

        await lab.wait(as_expected, PATIENCE_S, "each job is admitted or refused on every Pod")
        await until(lab, 'count(vipring_speaker_ready{job="metallb"} == 1) == 2')
        await until(lab, 'metallb_allocator_addresses_total{job="metallb", pool="lan"} == 256')


def test_the_default_port_is_refused_while_another_daemon_set_has_it(plane, kubectl):
    helm = Helm("helm4", plane.directory, plane.kubeconfig)
    kubectl("create", "namespace", NAMESPACE)
    kubectl("apply", "--filename=-", stdin=NEIGHBOUR)
    values = ("--set=prometheus.metricsPort=9120", "--set=crds.enabled=false")
    upgrade = ("upgrade", "--install", "metallb", CHART, "--no-hooks", *values)
    assert f"the DaemonSet {NAMESPACE}/neighbour has the nodes' port 9120" in helm(*upgrade, fails=True)
    helm(*upgrade, "--set=prometheus.secureMetricsPort=9120")
    # The speakers have the port now, so nothing is refused any more.
    helm(*upgrade)


def test_a_move_is_refused_while_another_daemon_set_has_the_plain_port(plane, kubectl):
    helm = Helm("helm4", plane.directory, plane.kubeconfig, "crowded")
    kubectl("create", "namespace", "crowded")
    for text in (NEIGHBOUR.replace("neighbour", "metallb-speaker"), NEIGHBOUR.replace("9120", "7400")):
        kubectl("apply", "--namespace=crowded", "--filename=-", stdin=text)
    render = ("template", "metallb", CHART, "--dry-run=server", "--take-ownership", "--no-hooks")
    refusal = helm(*render, "--set=prometheus.metricsPort=7400", fails=True)
    assert "the DaemonSet crowded/neighbour has the nodes' port 7400" in refusal
    helm(*render, "--set=prometheus.metricsPort=7401")


def test_a_move_keeps_the_metrics_open_only_if_they_were(plane, kubectl):
    helm = Helm("helm4", plane.directory, plane.kubeconfig, "moved")
    kubectl("create", "namespace", "moved")
    live = yaml.safe_load(NEIGHBOUR.replace("neighbour", "metallb-speaker").replace("9120", "7472"))
    for arguments, is_open in (
        (["--port=7472"], True),
        (["--port=9120"], False),
        (["speaker", "--port=7472", "--plain-metrics"], True),
        (["speaker", "--port=7472", "--plain-metrics=true"], False),
    ):
        live["spec"]["template"]["spec"]["containers"][0]["args"] = arguments
        kubectl("apply", "--namespace=moved", "--filename=-", stdin=yaml.safe_dump(live))
        rendered = helm("template", "metallb", CHART, "--dry-run=server", "--take-ownership", "--no-hooks")
        assert ("--plain-metrics" in container(objects(rendered), "controller")["args"]) == is_open, arguments
