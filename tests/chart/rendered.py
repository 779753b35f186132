"""What the chart's rendered objects amount to: their labels, rights, scrape jobs and the speaker's options."""

import itertools

from speaker.options import SpeakerOptions
from tests.chart.helm import NAMESPACE, container, of_kind, workload
from vipring.daemon.flags import parse_speaker


def with_plain_labels(tree):
    """The chart has the selectors of MetalLB's chart, and the manifest has those of MetalLB's manifest."""
    if isinstance(tree, list):
        return [with_plain_labels(each) for each in tree]
    if not isinstance(tree, dict):
        return tree
    if "app.kubernetes.io/component" in tree:
        own = {key: value for key, value in tree.items() if not key.startswith("app.kubernetes.io/")}
        return own or {"app": "metallb", "component": tree["app.kubernetes.io/component"]}
    if tree.get("name") == "METALLB_ML_LABELS":
        return tree | {"value": "app=metallb,component=speaker"}
    return {key: with_plain_labels(value) for key, value in tree.items()}


def rights(found: dict[str, dict], account: str) -> set[tuple[str, ...]]:
    return {
        (role["kind"], *right)
        for binding in found.values()
        if any(subject["name"] == account for subject in binding.get("subjects", ()))
        for role in [found["{kind}/{name}".format(**binding["roleRef"])]]
        for rule in role["rules"]
        for right in itertools.product(
            rule["apiGroups"], rule["resources"], rule["verbs"], rule.get("resourceNames", [""])
        )
    }


DROP = {"action": "drop", "sourceLabels": ["__name__"], "regex": "python_.*"}


def job_of(monitor: dict, found: dict[str, dict]) -> str:
    """The job's name by the rules of the Prometheus Operator. Asserts that the monitor reaches the Pods' metrics."""
    spec = monitor["spec"]
    part = monitor["metadata"]["labels"]["app.kubernetes.io/component"]
    labels = workload(found, part)["spec"]["template"]["metadata"]["labels"]
    port = container(found, part)["ports"][0]
    (endpoint,) = spec.get("endpoints") or spec["podMetricsEndpoints"]
    assert (endpoint["scheme"], endpoint["interval"], endpoint["metricRelabelings"]) == (
        "http",
        "15s",
        [DROP],
    )
    assert monitor["metadata"]["labels"]["release"] == "prometheus"
    if monitor["kind"] == "PodMonitor":
        assert spec["selector"]["matchLabels"].items() <= labels.items()
        assert endpoint["port"] == port["name"]
        return labels[spec["jobLabel"]]
    (service,) = (
        each
        for each in of_kind(found, "Service").values()
        if spec["selector"]["matchLabels"].items() <= each["metadata"]["labels"].items()
    )
    assert service["spec"]["selector"].items() <= labels.items()
    (served,) = service["spec"]["ports"]
    assert (served["name"], served["targetPort"]) == (endpoint["port"], port["containerPort"])
    return service["metadata"]["labels"].get(spec["jobLabel"], service["metadata"]["name"])


FIELDS = {"spec.nodeName": "n1", "status.hostIP": "198.18.0.1", "status.podIP": "198.18.0.1"}


def speaker_options(found: dict[str, dict]) -> SpeakerOptions:
    """What the speaker makes of its arguments and variables."""
    fields = FIELDS | {"metadata.namespace": NAMESPACE, "metadata.uid": "uid"}
    speaker = container(found, "speaker")
    variables = {
        each["name"]: each.get("value") or fields[each["valueFrom"]["fieldRef"]["fieldPath"]]
        for each in speaker["env"]
    }
    return parse_speaker([*speaker["args"][1:], "--insecure-ring"], variables)
