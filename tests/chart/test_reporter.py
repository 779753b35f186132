"""The value `reporter.enabled`. tests/kube/test_reporter_install.py installs what it renders."""

import shutil

import pytest
import yaml

from chaos import released
from reporter.marks import LABEL, POLICY_PREFIX
from tests.chart.helm import BEFORE, CHART, MANIFESTS, container, objects, of_kind, pod, workload
from tests.chart.rendered import job_of, rights, with_plain_labels
from vipring.daemon.flags import parse_reporter

PLAIN = objects((MANIFESTS / "reporter.yaml").read_text())
POLICY = "ValidatingAdmissionPolicy"
BINDING = "ValidatingAdmissionPolicyBinding"
MONITORED = {"serviceAccount": "prometheus", "namespace": "monitoring"}


def on(**values):
    return {"reporter": {"enabled": True, **values}}


@pytest.fixture(scope="module")
def like_plain(helm):
    values = on(logLevel="", serviceAccount={"name": "reporter"})
    return helm.render(values | {"fullnameOverride": "metallb-system"})


def test_the_deployment_and_the_rights_are_those_of_the_manifest(like_plain):
    assert with_plain_labels(workload(like_plain, "reporter")["spec"]) == workload(PLAIN, "reporter")["spec"]
    assert rights(like_plain, "reporter") == rights(PLAIN, "reporter") != set()
    assert container(PLAIN, "reporter")["image"] == container(like_plain, "speaker")["image"]


def test_openshift_lets_it_change_slices_and_it_can_create_none():
    granted = {right[1:4] for right in rights(PLAIN, "reporter")}
    assert ("discovery.k8s.io", "endpointslices/restricted", "create") in granted
    assert ("discovery.k8s.io", "endpointslices", "create") not in granted


@pytest.mark.parametrize("kind", [POLICY, BINDING])
def test_the_policies_are_those_of_the_manifest(like_plain, kind):
    chart, plain = (
        {name: each["spec"] for name, each in of_kind(found, kind).items()} for found in (like_plain, PLAIN)
    )
    assert chart == plain


def test_every_refusal_of_a_policy_has_the_prefix():
    messages = [
        each["message"] for one in of_kind(PLAIN, POLICY).values() for each in one["spec"]["validations"]
    ]
    assert {message.split()[0] for message in messages} == {POLICY_PREFIX}


def test_the_policies_follow_release_namespace_and_account(each_helm):
    values = on(serviceAccount={"create": False, "name": "own"}) | {"rbac": {"create": False}}
    found = objects(each_helm("template", "lb", CHART, "--namespace=edge", values=values))
    policies = of_kind(found, POLICY)
    assert policies.keys() == {
        f"lb-metallb-reporter-{each}" for each in ("pods", "endpointslices", "events", "configmap")
    }
    assert policies.keys() == {each["spec"]["policyName"] for each in of_kind(found, BINDING).values()}
    (match,) = {one["expression"] for each in policies.values() for one in each["spec"]["matchConditions"]}
    assert match.startswith("request.userInfo.username == 'system:serviceaccount:edge:own' ||")
    assert "reporter" not in match
    assert pod(found, "reporter")["serviceAccountName"] == "own"


@pytest.mark.parametrize(
    "values",
    [
        {},
        {
            "rbac": {"viewers": [{"kind": "Group", "name": "ops"}]},
            "networkpolicies": {"enabled": True},
            "prometheus": MONITORED | {"serviceMonitor": {"enabled": True}},
        },
    ],
    ids=["defaults", "all roles"],
)
def test_off_it_adds_no_object_and_no_right(helm, values):
    # These are for the port of HTTPS, and for a failed hook that deletes its own bindings. That release lacks them.
    newer = [["tokenreviews"], ["subjectaccessreviews"], ["rolebindings"], ["clusterrolebindings"]]

    def summary(chart):
        # The hook as Helm runs it. That for kubectl has another name, and may patch its own Job.
        found = objects(helm("template", "metallb", chart, "--is-upgrade", values=values))
        return {
            name: [each.get("roleRef"), each.get("subjects"), each.get("spec", {}).get("replicas")]
            + [rule for rule in each.get("rules", ()) if rule["resources"] not in newer]
            for name, each in found.items()
            # The viewer's roles grow with the commands. test_manifests.py compares them with viewer.yaml.
            if not name.endswith("Role/metallb-viewer")
        }

    today = summary(CHART)
    # Its standby controller does not watch the Lease either.
    rules = filter(None, today["Role/metallb-controller"])
    (lease,) = (rule for rule in rules if rule.get("resourceNames") == ["vipring-controller"])
    lease["verbs"].remove("watch")
    assert today == summary(released.sources(BEFORE) / "manifests/chart")


def test_on_it_adds_one_variable_to_the_speakers(helm, default):
    found = helm.render(on())
    container(found, "speaker")["env"].remove({"name": "VIPRING_RESET_CONNECTIONS", "value": "true"})
    assert {name: found[name] for name in default} == default


def test_on_without_resets_it_changes_no_other_object(helm, default):
    found = helm.render(on(resetConnections=False))
    assert {name: found[name] for name in default} == default
    added = [each for name, each in found.items() if name not in default]
    assert {each["metadata"]["labels"]["app.kubernetes.io/component"] for each in added} == {"reporter"}
    assert sorted(each["kind"] for each in added) == sorted(each["kind"] for each in PLAIN.values())


WITH_A_CHART = [
    commit for commit in released.VERSIONS if commit not in (released.V0_1_0_FIRST_BUILD, released.V0_1_0)
]


@pytest.mark.parametrize("release", WITH_A_CHART)
@pytest.mark.parametrize("values", [{}, on(), on(resetConnections=False)], ids=["off", "on", "no resets"])
def test_the_defaults_of_an_earlier_release_change_nothing(each_helm, tmp_path, values, release):
    # This is what `helm upgrade --reuse-values` does.
    chart = shutil.copytree(CHART, tmp_path / "chart")
    shutil.copy(released.sources(release) / "manifests/chart/values.yaml", chart)
    # The one exception is the former default of open metrics. Helm's notes name it.
    reused = yaml.safe_load((chart / "values.yaml").read_text())["prometheus"].get("plainMetrics")
    today = values | {"prometheus": {"plainMetrics": reused}}
    assert each_helm.render(values, chart=chart) == each_helm.render(today)


def test_the_values_reach_its_pods(helm):
    apart = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "zone"}]}}
    same = {
        "tolerations": [{"key": "edge", "operator": "Exists"}],
        "affinity": apart,
        "priorityClassName": "high",
        "runtimeClassName": "runc",
    }
    values = on(
        **same,
        replicas=3,
        tolerateMaster=False,
        nodeSelector={"edge": "true"},
        logLevel="debug",
        extraArgs=["--status-from=198.18.0.0/24"],
        resources={"limits": {"memory": "64Mi"}},
        labels={"team": "net", LABEL: "true"},
    )
    others = {
        "nameOverride": "lb",
        "prometheus": {"metricsPort": 7500},
        "controller": {"securityContext": None},
    }
    found = helm.render(values | others)
    spec = workload(found, "reporter")["spec"]
    own = container(found, "reporter")
    assert (spec["replicas"], spec["strategy"]["rollingUpdate"]["maxUnavailable"]) == (3, 1)
    assert spec["template"]["metadata"]["labels"].items() >= {"team": "net", LABEL: "false"}.items()
    assert {key: pod(found, "reporter")[key] for key in same} == same
    assert pod(found, "reporter")["nodeSelector"]["edge"] == "true"
    assert "securityContext" not in pod(found, "reporter")
    assert own["resources"] == {"requests": {"memory": "64Mi"}, "limits": {"memory": "512Mi"}}
    assert own["args"][0] == "reporter"
    assert "--log-level=debug" in own["args"]
    variables = {
        each["name"]: each.get("value") or each["valueFrom"]["fieldRef"]["fieldPath"] for each in own["env"]
    }
    options = parse_reporter(own["args"][1:], variables)
    assert (options.node_name, options.pod_name) == ("spec.nodeName", "metadata.name")
    assert (options.http_port, options.speaker_port, str(*options.status_from)) == (
        7500,
        7500,
        "198.18.0.0/24",
    )
    wanted = {tuple(each.split("=")) for each in options.speaker_labels.split(",")}
    selected = [
        part
        for part in ("speaker", "controller", "reporter")
        if wanted <= workload(found, part)["spec"]["template"]["metadata"]["labels"].items()
    ]
    assert selected == ["speaker"]


@pytest.mark.parametrize("monitor", ["podMonitor", "serviceMonitor"])
def test_a_monitor_finds_its_pods(helm, monitor):
    labels = {"additionalLabels": {"release": "prometheus"}}
    drop = {"action": "drop", "sourceLabels": ["__name__"], "regex": "python_.*"}
    settings = {"enabled": True, "interval": "15s", "metricRelabelings": [drop]}
    settings |= labels if monitor == "podMonitor" else {"reporter": labels}
    found = helm.render(on() | {"prometheus": MONITORED | {monitor: settings}})
    own = found.get("PodMonitor/metallb-reporter") or found["ServiceMonitor/metallb-reporter-monitor"]
    assert job_of(own, found).startswith("metallb")


@pytest.mark.parametrize("parts", [["speaker"], ["speaker", "controller"], ["controller", "reporter"]])
def test_its_service_monitor_has_the_labels_of_another_unless_it_has_its_own(helm, parts):
    monitor = {"enabled": True} | {part: {"additionalLabels": {"release": part}} for part in parts}
    found = helm.render(on() | {"prometheus": MONITORED | {"serviceMonitor": monitor}})
    assert found["ServiceMonitor/metallb-reporter-monitor"]["metadata"]["labels"]["release"] == parts[-1]


def test_its_pods_stay_out_of_a_mesh():
    labels = workload(PLAIN, "reporter")["spec"]["template"]["metadata"]["labels"]
    assert (labels["sidecar.istio.io/inject"], labels["istio.io/dataplane-mode"]) == ("false", "none")


def test_its_network_policy_lets_it_probe_any_tcp_port(helm):
    found = helm.render(on() | {"networkpolicies": {"enabled": True, "defaultDeny": True}})
    spec = found["NetworkPolicy/reporter"]["spec"]
    assert spec["podSelector"] == workload(found, "reporter")["spec"]["selector"]
    assert spec["egress"] == [{"ports": [{"protocol": "TCP"}]}]
    assert spec["ingress"] == [{"ports": [{"protocol": "TCP", "port": "monitoring"}]}]


def test_it_needs_kubernetes_1_30(each_helm):
    said = each_helm("template", CHART, "--kube-version=v1.29.9", values=on(), fails=True)
    assert (
        "reporter.enabled: its admission policies need Kubernetes 1.30 or later, and this is v1.29.9" in said
    )
    assert POLICY in each_helm("template", CHART, "--kube-version=v1.30.0-eks-1", values=on())
    assert POLICY not in each_helm("template", CHART, "--kube-version=v1.25.0")


@pytest.mark.parametrize(
    ("values", "said"),
    [
        (on(serviceAccount={"create": False}), "other Pods use the account default"),
        (on(serviceAccount={"name": "metallb-speaker"}), "other Pods use the account metallb-speaker"),
        (on(serviceAccount={"name": "metallb-controller"}), "other Pods use the account metallb-controller"),
        (on() | {"speaker": {"enabled": False}}, "only the speakers' ring finds a dead node"),
        (on() | {"speaker": {"memberlist": {"enabled": False}}}, "only the speakers' ring finds a dead node"),
        ({"reporter": {"enabled": "yes"}}, "/reporter/enabled"),
    ],
)
def test_values_under_which_it_cannot_work_or_be_confined_are_refused(helm, values, said):
    assert said in helm("template", "metallb", CHART, values=values, fails=True)
