"""The value `apiServer.address`. tests/kube/test_controller_update.py installs what it renders."""

import pytest

from cluster.classes import API_CLASS
from tests.chart.helm import CHART, container, pod
from tests.chart.rendered import rights
from vipring.daemon.flags import parse_controller, parse_speaker

ON = {"apiServer": {"address": "198.18.1.1"}}


def test_it_adds_one_service_and_no_right_of_a_speaker(helm, default):
    found = helm.render(ON)
    assert found.keys() - default.keys() == {"Service/metallb-api"}
    assert rights(found, "metallb-speaker") == rights(default, "metallb-speaker") != set()
    speaker = container(found, "speaker")
    speaker["env"].remove({"name": "VIPRING_API_SERVICE", "value": "metallb-api"})
    assert speaker == container(default, "speaker")
    assert parse_speaker(["--node-name=n1"], {"VIPRING_API_SERVICE": "api"}).api_service == "api"
    assert "endpointslices" not in str(rights(default, "metallb-controller"))
    names = [
        parse_controller(container(each, "controller")["args"][1:], {}).api_service
        for each in (default, found)
    ]
    assert names == ["", "metallb-api"]


def test_the_service_has_the_family_the_class_and_the_ports(each_helm):
    server = {"address": "2001:2::50", "port": 443, "extraPorts": [9345]}
    spec = each_helm.render({"apiServer": server, "loadBalancerClass": "a.b/c"})["Service/metallb-api"][
        "spec"
    ]
    assert (spec["ipFamilies"], spec["loadBalancerClass"], spec["externalTrafficPolicy"]) == (
        ["IPv6"],
        "a.b/c",
        "Local",
    )
    assert [each["port"] for each in spec["ports"]] == [443, 9345]


def test_without_a_cluster_the_class_is_the_default_and_the_users_class_wins(each_helm):
    off = {"apiServer": ON["apiServer"] | {"ownClass": False}}
    plain, classed, users = map(each_helm.render, (off, ON, ON | {"loadBalancerClass": "a.b/c"}))
    assert users["Service/metallb-api"]["spec"]["loadBalancerClass"] == "a.b/c"
    assert classed["Service/metallb-api"]["spec"]["loadBalancerClass"] == API_CLASS
    del classed["Service/metallb-api"]["spec"]["loadBalancerClass"]
    # Nothing else differs, so the same Pods serve a live Service whose class Kubernetes has refused to change.
    assert classed == plain


def test_the_controllers_need_a_control_plane_node_beside_the_users_own_terms(helm):
    zone = {"key": "zone", "operator": "Exists"}
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    affinity = {"nodeAffinity": {required: {"nodeSelectorTerms": [{"matchExpressions": [zone]}] * 2}}}
    found = helm.render(ON | {"controller": {"affinity": affinity}, "speaker": {"tolerateMaster": False}})
    role = {"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}
    terms = pod(found, "controller")["affinity"]["nodeAffinity"][required]["nodeSelectorTerms"]
    assert terms == [{"matchExpressions": [zone, role]}] * 2
    for part in ("speaker", "controller"):
        assert {role["key"], "CriticalAddonsOnly"} <= {
            each["key"] for each in pod(found, part)["tolerations"]
        }


@pytest.mark.parametrize(
    "values", [ON | {"controller": {"enabled": False}}, {"apiServer": {"address": "api.example"}}]
)
def test_values_that_give_no_address_are_refused(helm, values):
    assert "apiServer" in helm("template", "metallb", CHART, values=values, fails=True)
