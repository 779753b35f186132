"""The chart's port for metrics by HTTPS. tests/kube/test_secure_metrics.py scrapes it."""

import shutil

import pytest
import yaml

from chaos import released
from tests.chart.helm import BEFORE, CHART, container, notes, pod, workload
from vipring.daemon import flags
from vipring.daemon.secureflags import SecureOptions

PARTS = ("speaker", "controller", "reporter")


def served(found, part):
    """What the process makes of its arguments and variables. Asserts that the Pod declares its port for HTTPS."""
    own = container(found, part)
    variables = {each["name"]: each["value"] for each in own.get("env", ()) if "value" in each}
    options = flags.parse_process(getattr(flags, f"{part}_parser")(), own["args"][1:], variables)
    ports = {each["name"]: each["containerPort"] for each in own["ports"]}
    assert ports.get("metricshttps") == (options.secure and options.secure.port)
    return options


@pytest.fixture(scope="module")
def metallb(helm, tmp_path_factory):
    return helm.package("metallb", tmp_path_factory.mktemp("chart"))


@pytest.mark.parametrize(
    ("name", "values", "port"),
    [
        ("metallb", {}, 9120),
        ("metallb", {"secureMetricsPort": 0}, None),
        ("metallb", {"metricsPort": 7473}, None),
        ("vipring", {}, None),
        ("vipring", {"metricsPort": 9120}, 9120),
        ("vipring", {"metricsPort": 7473, "secureMetricsPort": 9121}, 9121),
    ],
    ids=str,
)
def test_where_the_port_is_open(helm, metallb, name, values, port):
    found = helm.render({"prometheus": values}, chart=metallb if name == "metallb" else CHART)
    for part in PARTS[:2]:
        assert served(found, part) == flags.ProcessOptions(secure=port and SecureOptions(port=port))


@pytest.mark.parametrize("more", [{}, {"plainMetrics": False}, {"secureMetricsPort": 9120}], ids=str)
def test_port_0_turns_the_metrics_off_and_keeps_the_probes(helm, metallb, more):
    values = {
        "prometheus": {"metricsPort": 0, "scrapeAnnotations": True, **more},
        "reporter": {"enabled": True},
    }
    found = helm.render(values, chart=metallb)
    port = more.get("secureMetricsPort")
    for part in PARTS:
        expected = flags.ProcessOptions(secure=port and SecureOptions(port=port), plain_metrics=False)
        assert served(found, part) == expected
        assert {"name": "monitoring", "containerPort": 7472} in container(found, part)["ports"]
        annotations = workload(found, part)["spec"]["template"]["metadata"].get("annotations", {})
        assert ("prometheus.io/scrape" in annotations) == bool(port)


def test_the_values_of_an_earlier_release_open_it_with_flags_that_its_image_knows(helm, metallb, tmp_path):
    # This is what `helm upgrade --reuse-values` does.
    shutil.unpack_archive(metallb, tmp_path)
    before = released.sources(BEFORE) / "manifests/chart"
    shutil.copy(before / "values.yaml", tmp_path / "metallb")
    new = helm.render(chart=tmp_path / "metallb")
    old = helm.render(chart=before)
    assert served(new, "speaker").secure.port == 9120
    assert container(new, "controller")["args"] == container(old, "controller")["args"]


def test_the_notes_name_what_closes_the_metrics_that_reused_values_keep_open(helm):
    reused = yaml.safe_load((released.sources(released.V0_10_0) / "manifests/chart/values.yaml").read_text())
    assert "set prometheus.plainMetrics=false and prometheus.secureMetricsPort=0" in notes(helm, reused)
    reused["prometheus"] |= {"plainMetrics": False, "secureMetricsPort": 0}
    assert "plainMetrics" not in notes(helm, reused)
    assert served(helm.render(reused), "speaker") == flags.ProcessOptions()


def test_metallbs_tls_values_reach_the_processes(helm):
    tls = {"minVersion": "VersionTLS12", "cipherSuites": "A,B", "curvePreferences": 23}
    tls |= {f"{part}MetricsTLSSecret": f"of-{part}" for part in PARTS}
    found = helm.render({"tls": tls, "prometheus": {"metricsPort": 9120}, "reporter": {"enabled": True}})
    for part in PARTS:
        assert served(found, part).secure == SecureOptions(
            port=9120,
            cert_dir="/etc/metrics",
            min_version="VersionTLS12",
            cipher_suites=("A", "B"),
            curves=("23",),
        )
        (mount,) = (
            each for each in container(found, part)["volumeMounts"] if each["mountPath"] == "/etc/metrics"
        )
        secret = {"secretName": f"of-{part}", "optional": True}
        assert {"name": mount["name"], "secret": secret} in pod(found, part)["volumes"]
        granted = [
            name for rule in found[f"ClusterRole/metallb:{part}"]["rules"] for name in rule["resources"]
        ]
        assert {"tokenreviews", "subjectaccessreviews"} <= set(granted)


MONITOR = {"podMonitor": {"enabled": True}, "rbacPrometheus": False}
SCRAPE = {"prometheus.io/scrape": "true"}


@pytest.mark.parametrize(
    ("values", "is_open"),
    [
        ({}, False),
        ({"prometheus": MONITOR}, False),
        ({"prometheus": {"plainMetrics": True}}, True),
        ({"prometheus": {"scrapeAnnotations": True}}, True),
        (
            {
                "speaker": {"podAnnotations": SCRAPE},
                "prometheus": {"plainMetrics": False, "secureMetricsPort": 0},
            },
            False,
        ),
        ({"prometheus": MONITOR, "rbac": {"create": False}}, True),
        ({"prometheus": MONITOR | {"plainMetrics": False}, "rbac": {"create": False}}, False),
        ({"prometheus": {"scrapeAnnotations": True, "plainMetrics": False, "secureMetricsPort": 0}}, False),
    ],
    ids=str,
)
def test_the_metrics_are_open_only_on_request(helm, values, is_open):
    found = helm.render(values | {"reporter": {"enabled": True}})
    for part in PARTS:
        assert served(found, part) == flags.ProcessOptions(open_metrics=is_open)


@pytest.mark.parametrize("annotated", ["speaker", "controller"])
def test_a_scrape_annotation_opens_only_its_own_pods(helm, annotated):
    found = helm.render({annotated: {"podAnnotations": SCRAPE}, "reporter": {"enabled": True}})
    assert [part for part in PARTS if served(found, part).open_metrics] == [annotated]


def test_annotations_for_https_open_nothing(helm, metallb):
    annotations = SCRAPE | {"prometheus.io/scheme": "https", "prometheus.io/port": "9120"}
    found = helm.render({"speaker": {"podAnnotations": annotations}}, chart=metallb)
    assert not served(found, "speaker").open_metrics
    assert workload(found, "speaker")["spec"]["template"]["metadata"]["annotations"] == annotations


@pytest.mark.parametrize("monitor", ["podMonitor", "serviceMonitor"])
def test_one_value_moves_the_monitors_to_the_login(helm, monitor):
    prometheus = {
        "plainMetrics": False,
        "scrapeAnnotations": True,
        "rbacPrometheus": False,
        monitor: {"enabled": True},
    }
    found = helm.render({"prometheus": prometheus, "networkpolicies": {"enabled": True}})
    for part in PARTS[:2]:
        assert served(found, part) == flags.ProcessOptions(
            secure=SecureOptions(port=9120), plain_metrics=False
        )
        annotations = workload(found, part)["spec"]["template"]["metadata"]["annotations"]
        assert (annotations["prometheus.io/scheme"], annotations["prometheus.io/port"]) == ("https", "9120")
        if monitor == "podMonitor":
            (endpoint,) = found[f"PodMonitor/metallb-{part}"]["spec"]["podMetricsEndpoints"]
        else:
            (endpoint,) = found[f"ServiceMonitor/metallb-{part}-monitor"]["spec"]["endpoints"]
            ports = found[f"Service/metallb-{part}-monitor-service"]["spec"]["ports"]
            assert ports == [{"name": "metricshttps", "port": 9120, "targetPort": 9120}]
        assert (endpoint["port"], endpoint["scheme"]) == ("metricshttps", "https")
        assert endpoint["tlsConfig"] == {"insecureSkipVerify": True}
        assert f"Secret/{endpoint['authorization']['credentials']['name']}" in found
    ingress = found["NetworkPolicy/controller"]["spec"]["ingress"][0]
    assert {"protocol": "TCP", "port": "metricshttps"} in ingress["ports"]


@pytest.mark.parametrize(
    ("values", "said"),
    [
        ({"metricsPort": 0, "podMonitor": {"enabled": True}}, "a monitor has nothing to scrape"),
        ({"secureMetricsPort": 7472}, "7472 is also prometheus.metricsPort"),
        ({"secureMetricsPort": 7946}, "7946 is also prometheus.secureMetricsPort"),
    ],
    ids=str,
)
def test_ports_that_cannot_work_are_refused(helm, values, said):
    assert said in helm("template", "metallb", CHART, values={"prometheus": values}, fails=True)


@pytest.mark.parametrize(
    ("values", "port"),
    [({}, None), ({"metricsPort": 9120}, None), ({"secureMetricsPort": 9120}, 9120)],
    ids=str,
)
def test_a_port_that_cannot_be_checked_is_taken_only_on_request(helm, metallb, values, port):
    found = helm.render({"rbac": {"create": False}, "prometheus": values}, chart=metallb)
    assert served(found, "speaker").secure == (port and SecureOptions(port=port))


@pytest.mark.parametrize(
    ("plain", "annotations"),
    [(True, {"prometheus.io/scrape": "true", "prometheus.io/port": "7472"}), (False, None)],
)
def test_the_annotations_of_the_monitors_services_name_no_port_with_a_login(helm, plain, annotations):
    prometheus = {"secureMetricsPort": 9120, "plainMetrics": plain, "rbacPrometheus": False}
    found = helm.render({"prometheus": prometheus | {"serviceMonitor": {"enabled": True}}})
    for part in PARTS[:2]:
        assert found[f"Service/metallb-{part}-monitor-service"]["metadata"].get("annotations") == annotations
