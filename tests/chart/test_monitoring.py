"""Monitors and alerts keep the names of MetalLB's, and find vipring's Pods and metrics."""

import json
import re

import pytest

from tests.chart.helm import CHART, MANIFESTS, NAMESPACE, Helm, of_kind
from tests.chart.rendered import DROP, job_of
from tests.monitoring.files import BOARD, RULES

PARTS = ("speaker", "controller")


def monitored(helm: Helm, monitor: str, release: str = "metallb", **more: object) -> dict[str, dict]:
    labels = {"additionalLabels": {"release": "prometheus"}}
    settings = {"enabled": True, "interval": "15s", "metricRelabelings": [DROP]}
    prometheus = {
        monitor: settings | (labels if monitor == "podMonitor" else dict.fromkeys(PARTS, labels)),
        "prometheusRule": {"enabled": True, "extraAlerts": [{"alert": "Mine", "expr": "up == 0"}]},
        "serviceAccount": "prometheus",
        "namespace": "monitoring",
    }
    return helm.render({"prometheus": prometheus | more}, release=release)


def alerts(found: dict[str, dict]) -> dict[str, str]:
    (rules,) = of_kind(found, "PrometheusRule").values()
    return {rule["alert"]: rule["expr"] for rule in rules["spec"]["groups"][0]["rules"]}


@pytest.mark.parametrize("release", ["metallb", "vipring"])
@pytest.mark.parametrize(
    ("monitor", "jobs"),
    [
        ("podMonitor", {"{}-speaker": "metallb", "{}-controller": "metallb"}),
        (
            "serviceMonitor",
            {"{}-speaker-monitor": "metallb", "{}-controller-monitor": "{}-controller-monitor-service"},
        ),
    ],
)
def test_the_alerts_select_the_jobs_of_the_monitors(
    helm: Helm, release: str, monitor: str, jobs: dict
) -> None:
    found = monitored(helm, monitor, release)
    monitors = of_kind(found, "PodMonitor") | of_kind(found, "ServiceMonitor")
    named = {name: job_of(each, found) for name, each in monitors.items()}
    assert named == {name.format(release): job.format(release) for name, job in jobs.items()}
    (pattern,) = set(re.findall(r'job=~"(.*?)"', " ".join(alerts(found).values())))
    assert all(re.fullmatch(pattern, job) for job in named.values())
    assert not re.fullmatch(pattern, "kubelet")
    binding = found[f"RoleBinding/{release}-prometheus"]
    assert binding["subjects"] == [
        {"kind": "ServiceAccount", "name": "prometheus", "namespace": "monitoring"}
    ]
    assert found[f"Role/{binding['roleRef']['name']}"]["metadata"]["namespace"] == NAMESPACE


def test_the_alerts_have_metallbs_names_and_use_metrics_that_exist(helm: Helm) -> None:
    found = alerts(monitored(helm, "serviceMonitor"))
    assert list(found) == [
        "MetalLBStaleConfig",
        "MetalLBConfigNotLoaded",
        "MetalLBAddressPoolExhausted",
        *(f"MetalLBAddressPoolUsage{percent}Percent" for percent in (75, 85, 95)),
        "MetalLBBGPSessionDown",
        "Mine",
    ]
    # The page's tables are generated from the programs.
    exported = re.findall(
        r"`((?:metallb|vipring)_\w+)", (MANIFESTS.parent / "docs" / "reference/metrics.md").read_text()
    )
    used = set(re.findall(r"(?:metallb|vipring)_\w+", " ".join(found.values())))
    assert len(used) == 10
    assert used <= set(exported)


def test_the_monitors_can_keep_the_metric_names_and_labels_of_frr_k8s(helm: Helm) -> None:
    found = monitored(helm, "serviceMonitor", frrk8sMetricNames=True)
    *rules, own = found["ServiceMonitor/metallb-speaker-monitor"]["spec"]["endpoints"][0]["metricRelabelings"]
    assert own == DROP

    def stored(name: str, **labels: str) -> dict[str, str]:
        labels["__name__"] = name
        for rule in rules:
            source = ";".join(labels.get(each, "") for each in rule["sourceLabels"])
            if match := re.fullmatch(rule["regex"], source):
                labels[rule["targetLabel"]] = match.expand(rule["replacement"].replace("$", "\\"))
        return labels

    for ours, theirs in {
        "198.18.0.1:179": "198.18.0.1",
        "[2001:2::1]:1179": "2001:2::1",
        "eth1:179": "eth1",
        "[2001:2::1]:179 from 2001:2::11": "2001:2::1 from 2001:2::11",
    }.items():
        expected = {"__name__": "frrk8s_bfd_session_up", "peer": theirs, "vrf": "default"}
        assert stored("metallb_bfd_session_up", peer=ours) == expected
    assert stored("metallb_bgp_session_up", peer="eth1:179", vrf="red")["vrf"] == "red"
    for other in ("metallb_speaker_announced", "vipring_speaker_ready"):
        assert stored(other, peer="eth1:179") == {"__name__": other, "peer": "eth1:179"}
    assert "frrk8s_bgp_session_up{" in alerts(found)["MetalLBBGPSessionDown"]
    assert not re.search("metallb_(bgp|bfd)", json.dumps(found["PrometheusRule/metallb"]))
    assert "frrk8s_bfd_session_up" in rules_of(found)["VipringBfdDown"]["expr"]


def rules_of(found: dict[str, dict]) -> dict[str, dict]:
    groups = found["PrometheusRule/metallb"]["spec"]["groups"]
    return {rule["alert"]: rule for group in groups for rule in group["rules"]}


def with_rules(**values: object) -> dict:
    return {"prometheus": {"prometheusRule": {"enabled": True, **values}}}


def test_the_rules_are_those_of_the_file_for_the_jobs_of_the_release(each_helm: Helm) -> None:
    found = rules_of(each_helm.render(with_rules()))
    for rule in found.values():
        message = rule["annotations"].pop("message")
        assert message == rule["annotations"]["summary"]
        rule["expr"] = re.sub(r'job=~"metallb\|.*?"', 'job=~".+"', rule["expr"])
    assert found == RULES


def test_the_former_default_of_the_runbook_gives_no_link(helm: Helm) -> None:
    found = helm.render(with_rules(runbookURL="https://vipring.invalid/docs/reference/trouble.md"))
    assert "runbook_url" not in json.dumps(found["PrometheusRule/metallb"])


def test_a_death_keeps_its_quick_group_and_no_group_is_empty(helm: Helm) -> None:
    def intervals(**values: object) -> list[str | None]:
        groups = helm.render(with_rules(**values))["PrometheusRule/metallb"]["spec"]["groups"]
        return [group.get("interval") for group in groups]

    assert intervals() == [None, None, "10s"]
    assert intervals(vipringAlerts={"disabled": ["VipringNodeDown"]}) == [None, None]


def test_an_enabled_reporter_is_expected_also_without_resets(helm: Helm) -> None:
    values = with_rules() | {"reporter": {"enabled": True}}
    values["prometheus"]["dashboard"] = {"enabled": True}
    rendered = helm.render(values)
    found = rules_of(rendered)
    assert found["VipringNoReporter"]["expr"].startswith("group by (namespace) (vipring_speaker_ready{job=~")
    panels = json.loads(rendered["ConfigMap/metallb-dashboard"]["data"]["vipring.json"])["panels"]
    (tile,) = (panel for panel in panels if panel["title"] == "Running reporters")
    assert tile["targets"][0]["expr"].endswith('or 0 * max(vipring_speaker_ready{namespace=~"$namespace"})')


def test_the_values_change_the_rules(helm: Helm) -> None:
    values = with_rules(
        staleConfig={"enabled": False},
        bgpSessionDown={"labels": {"severity": "page", "team": "net"}},
        addressPoolExhausted={"excludePools": r"one\.ip|dns"},
        addressPoolUsage={"thresholds": [{"percent": 50, "labels": {"tier": 2}}], "excludePools": "dns"},
        vipringAlerts={"labels": {"team": "lb"}, "disabled": ["VipringNoEndpoints"]},
        runbookURL="https://wiki.example/trouble",
    )
    found = rules_of(helm.render(values | {"controller": {"enabled": False}}))
    assert RULES.keys() ^ found.keys() == {
        "MetalLBStaleConfig",
        "VipringNoEndpoints",
        "VipringNoLeader",
        *(f"MetalLBAddressPoolUsage{percent}Percent" for percent in (50, 75, 85, 95)),
    }
    bgp = found["MetalLBBGPSessionDown"]
    usage = found["MetalLBAddressPoolUsage50Percent"]
    assert bgp["labels"] == {"severity": "page", "team": "net", "finding": "BgpSessionDown"}
    assert bgp["annotations"]["runbook_url"] == "https://wiki.example/trouble#bgpsessiondown"
    assert r'{pool!~"one\\.ip|dns"}' in found["MetalLBAddressPoolExhausted"]["expr"]
    assert re.search(r'(?s){pool!~"dns"}.* > 50$', usage["expr"])
    assert usage["labels"] == {"tier": "2", "finding": "PoolAlmostFull"}
    assert found["VipringRingOff"]["labels"] == RULES["VipringRingOff"]["labels"] | {"team": "lb"}


def test_vipring_s_own_alerts_can_be_left_out_but_not_by_a_wrong_name(helm: Helm) -> None:
    found = rules_of(helm.render(with_rules(vipringAlerts={"enabled": False})))
    assert list(found) == [alert for alert in RULES if alert.startswith("MetalLB")]
    said = helm("template", CHART, values=with_rules(vipringAlerts={"disabled": ["RingOff"]}), fails=True)
    assert 'vipringAlerts.disabled: "RingOff" is not one of' in said


def test_the_dashboard_is_a_labelled_configmap(helm: Helm, default: dict[str, dict]) -> None:
    assert "ConfigMap/metallb-dashboard" not in default
    values = {"prometheus": {"dashboard": {"enabled": True, "namespace": "grafana"}}}
    found = helm.render(values)["ConfigMap/metallb-dashboard"]
    assert found["metadata"]["namespace"] == "grafana"
    assert found["metadata"]["labels"]["grafana_dashboard"] == "1"
    assert json.loads(found["data"]["vipring.json"]) == BOARD
