"""Which objects get which step, and which get none."""

import json
import shlex

import pytest

from tests.applications import HOME, UNREACHABLE
from tests.unit.pages import ROOT
from tests.unit.vipring.forecast.world import (
    ALL,
    CLAIM,
    DIRECT,
    FRONT,
    LOCAL,
    ROUTED,
    SHOP,
    SITE,
    STICKY,
    TRAEFIK,
    World,
)
from vipring.forecast.document import forecast

HELM = {"meta.helm.sh/release-name": "store"}
FLUX = "helm.toolkit.fluxcd.io/name"


def patch(step):
    return json.loads(shlex.split(step.command)[-1])


@pytest.mark.parametrize(("key", "row"), [(SHOP, SITE), (DIRECT, DIRECT)])
@pytest.mark.parametrize(
    "shape",
    [
        {"pod": CLAIM},
        {"pod": CLAIM, "labels": {"vipring.io/mark-unready": "true"}},
        {
            "pod": {
                "volumes": [{"name": "a", "hostPath": {}}],
                "containers": [{"volumeMounts": [{"name": "a"}]}],
            }
        },
        {"pod": {"volumes": [{"name": "a", "nfs": {}}]}},
        {"pod": {"nodeSelector": {"kubernetes.io/hostname": "n1"}}},
        {"labels": {"vipring.io/mark-unready": "false"}},
        {"workload": {"strategy": {"type": "Recreate"}}},
        {"workload": {"strategy": {"rollingUpdate": {"maxSurge": 0}}}},
        {"workload": {"strategy": {"rollingUpdate": {"maxSurge": "0%"}}}},
        {"pod": {"containers": [{"env": [{"name": "TRAEFIK_CERTIFICATESRESOLVERS_LE_ACME_EMAIL"}]}]}},
        {"kind": "StatefulSet"},
        {"kind": "ReplicaSet"},
    ],
)
def test_a_pod_that_may_not_run_twice_gets_no_step(key, row, shape):
    assert World().run(key, "n1").step(row)
    assert World().run(key, "n1", **shape).step(row) is None


def test_an_operators_deployment_gets_no_step():
    world = World().run(SHOP, "n1")
    world.lists["deployments"][SHOP]["metadata"]["ownerReferences"] = [{"kind": "Grafana"}]
    assert world.step(SITE) is None


def test_only_a_site_without_sessions_gets_a_second_replica():
    assert (
        World().run(SHOP, "n1").step(SITE).command
        == "kubectl scale deployment/shop -n shop --current-replicas=1 --replicas=2"
    )
    assert World().run(SHOP, "n1", service=STICKY).step(SITE).id == "toleration"
    broker = World().run(DIRECT, "n1")
    broker.add_ingress("admin.test", DIRECT)
    assert broker.step("admin.test").id == "toleration"


def test_a_traefik_that_stores_certificates_gets_no_step():
    acme = {"containers": [{"args": ["--certificatesresolvers.le.acme.storage=/data/acme.json"]}]}
    assert World().run(FRONT, "n1", labels=TRAEFIK).step(SITE).id == "replicas"
    assert World().run(FRONT, "n1", labels=TRAEFIK, pod=acme).step(SITE) is None


@pytest.mark.parametrize(
    ("container", "warned"),
    [
        ({"args": ["--configFile=/config/static.yml"]}, True),
        ({"volumeMounts": [{"mountPath": "/etc/traefik"}]}, True),
        ({"volumeMounts": [{"mountPath": "/traefik.toml"}]}, True),
        ({"volumeMounts": [{"mountPath": "/etc/traefik/dynamic"}]}, False),
    ],
)
def test_a_traefik_with_a_configuration_file_is_warned_of_acme(container, warned):
    world = World().run(FRONT, "n1", labels=TRAEFIK, pod={"containers": [container]})
    assert ("ACME" in world.step(SITE).text) is warned


def test_a_route_that_names_a_resolver_reveals_acme_only_for_traefik():
    by_route = World().run(FRONT, "n1", labels=TRAEFIK).run("a/wiki", "n1")
    by_route.add_ingress("wiki.test", "a/wiki")
    by_route.put("ingressroutes", "shop/route", spec={"tls": {"certResolver": "public"}})
    assert [each.workload for each in forecast(by_route.snapshot()).steps if "ACME" in each.text] == [
        f"Deployment {FRONT}"
    ]
    by_ingress = World().run(FRONT, "n1", labels=TRAEFIK)
    notes = {"traefik.ingress.kubernetes.io/router.tls.certresolver": "public"}
    by_ingress.lists["ingresses"][SHOP]["metadata"]["annotations"] = notes
    assert "ACME" in by_ingress.step(SITE).text


def test_a_templates_own_tolerations_stay():
    step = World().run(DIRECT, "n1", pod={"tolerations": [{"key": "gpu"}]}).step(DIRECT)
    assert {(each["op"], each["path"]) for each in patch(step)} == {
        ("add", "/spec/template/spec/tolerations/-")
    }
    chosen = {"tolerations": [{**UNREACHABLE, "tolerationSeconds": 200}]}
    assert World().run(DIRECT, "n1", pod=chosen).step(DIRECT) is None


def test_replicas_on_one_node_are_spread_unless_they_have_constraints():
    (constraint,) = patch(World().run(SHOP, "n1", "n1").step(SITE))["spec"]["template"]["spec"][
        "topologySpreadConstraints"
    ]
    assert constraint["labelSelector"] == {"matchLabels": {"app": "shop"}}
    assert (
        not World().run(SHOP, "n1", "n1", pod={"topologySpreadConstraints": [constraint]}).step(SITE).command
    )


def test_only_an_ingress_controllers_daemon_set_is_opted_in():
    world = (
        World(2, servers=("outside",))
        .run(FRONT, kind="DaemonSet", labels=TRAEFIK)
        .run(DIRECT, kind="DaemonSet")
    )
    assert (world.step(FRONT).id, world.step(DIRECT)) == ("optIn", None)


def test_the_reporter_is_advised_only_where_it_would_help():
    assert World(reporters=()).run(SHOP, kind="StatefulSet").step(SITE) is None
    assert World(reporters=(), servers=("n1",)).step(SITE).id == "apiServers"


def test_helms_command_keeps_the_release_its_version_and_the_context():
    world = World(reporters=())
    assert not world.step(SITE).command
    made = world.put("deployments", f"{HOME}/controller", {"helm.sh/chart": "vipring-0.8.0"})
    made["metadata"]["annotations"] = {"meta.helm.sh/release-name": "lb; reboot"}
    words = shlex.split(world.step(SITE, "--context", "a b").command)
    assert (words[:3], words[-2:]) == (["helm", "upgrade", "lb; reboot"], ["--kube-context", "a b"])
    assert {"--version=0.8.0", "--reuse-values"} < set(words)
    world.version["minor"] = "29"
    assert not world.step(SITE).command


def test_helms_command_stops_without_a_version_if_the_charts_label_has_none():
    world = World(reporters=())
    made = world.put("deployments", f"{HOME}/controller", {"helm.sh/chart": "vipring"})
    made["metadata"]["annotations"] = HELM
    step = world.step(SITE)
    assert ' --version "${VERSION:?}" ' in step.command
    assert "VERSION to its version" in step.text


def test_a_daemon_set_with_a_single_pod_is_not_told_to_scale():
    world = World().run(FRONT, "n1", kind="DaemonSet", labels=TRAEFIK)
    del world.lists["deployments"][FRONT]
    template = {"metadata": {"labels": TRAEFIK}, "spec": {"containers": [{"name": "main"}]}}
    world.put("daemonsets", FRONT, spec={"selector": {"matchLabels": TRAEFIK}, "template": template})
    assert (world.told(FRONT), world.step(FRONT)) == ("untilRepair notReplaced", None)


def test_the_timers_are_the_manuals_but_metallb_gets_no_keepalive_time():
    assert json.dumps(patch(World().step(ROUTED))) in (ROOT / "docs/reference/bgp.md").read_text()
    assert patch(World(metallb=True).step(ROUTED))["spec"] == {"holdTime": "9s", "keepaliveTime": None}


def test_steps_come_once_and_in_the_order_of_their_gain():
    world = World(reporters=()).run("z/wiki", "n1").run("z/blog")
    for name in ("wiki", "blog"):
        world.add_ingress(name, f"z/{name}")
    found = forecast(world.snapshot())
    assert [(each.id, each.gain) for each in found.steps] == [
        ("reporter", 6),
        ("holdTime", 3),
        ("replicas", -1),
    ]
    assert "makes matters worse" in found.steps[2].text
    assert (found.rows[0].name, found.rows[0].step) == ("wiki", 3)


def test_a_new_pod_is_to_avoid_the_only_api_servers_node():
    world = World(servers=("n1",)).run(DIRECT, "n2")
    assert "Keep its Pods off n1" in world.step(DIRECT).text
    assert "Keep" not in World(2, servers=("n1",)).run(DIRECT, "n2").step(DIRECT).text


@pytest.mark.parametrize("port", [{"port": 443, "protocol": "UDP"}, {"port": 443}])
def test_sharing_the_ingress_controllers_address_earns_no_second_replica(port):
    world = World()
    world.add("a/vpn", "n1", address=world.addresses[FRONT], service={"ports": [port]})
    assert world.step("a/vpn").id == "toleration"


def test_an_umbrella_release_gets_no_command_that_would_replace_its_chart():
    world = World(reporters=())
    for key, chart in ((f"{HOME}/controller", "vipring-0.8.0"), ("dns/dns", "external-dns-1.0.0")):
        made = world.put("deployments", key, {"helm.sh/chart": chart})
        made["metadata"]["annotations"] = {"meta.helm.sh/release-name": "network"}
    assert (world.step(SITE).id, world.step(SITE).command) == ("reporter", "")


def test_flux_would_undo_helms_command():
    world = World(reporters=())
    made = world.put("deployments", f"{HOME}/controller", {"helm.sh/chart": "vipring-0.8.0", FLUX: "lb"})
    made["metadata"]["annotations"] = HELM
    assert (world.step(SITE).id, world.step(SITE).command) == ("reporter", "")


@pytest.mark.parametrize(
    ("marks", "where"),
    [
        ({"annotations": HELM}, "the values of the release store"),
        ({"annotations": HELM, "labels": {FLUX: "a"}}, "the values of the HelmRelease a"),
        ({"labels": {"kustomize.toolkit.fluxcd.io/name": "apps"}}, "the Kustomization apps"),
        ({"annotations": {"argocd.argoproj.io/tracking-id": "a:apps/Deployment:b/c"}}, "the Application a"),
        ({"labels": {"app.kubernetes.io/instance": "a"}}, "from which a is installed"),
    ],
)
def test_a_managed_object_gets_no_command(marks, where):
    world = World().run(SHOP, "n1").run(DIRECT, "n1")
    for key, nodes, shape in (("a/crowded", ("n1", "n1"), {}), ("a/shared", ALL, {"pod": CLAIM})):
        world.run(key, *nodes, **shape).add_ingress(key, key)
    for each in (*world.lists["deployments"].values(), *world.lists["bgppeers"].values()):
        each["metadata"] |= marks
    steps = forecast(world.snapshot()).steps
    assert {each.id for each in steps} == {"replicas", "toleration", "spread", "optIn", "holdTime"}
    assert [each for each in steps if each.command or where not in each.text] == []


def add_autoscaler(world, key):
    target = {"kind": "Deployment", "name": key.partition("/")[2]}
    world.put("horizontalpodautoscalers", f"{key}-hpa", spec={"scaleTargetRef": target})


def test_an_autoscaler_that_exists_or_may_exist_prevents_the_command():
    world = World().run(SHOP, "n1")
    world.sees_autoscalers = False
    assert (world.step(SITE).command, "If it has an autoscaler" in world.step(SITE).text) == ("", True)
    world.sees_autoscalers = True
    add_autoscaler(world, SHOP)
    assert (world.step(SITE).command, "HorizontalPodAutoscaler shop-hpa" in world.step(SITE).text) == (
        "",
        True,
    )


def test_only_a_known_charts_value_is_named():
    world = World().run(FRONT, "n1", labels=TRAEFIK)
    meta = world.lists["deployments"][FRONT]["metadata"]
    meta |= {"annotations": HELM, "labels": {"helm.sh/chart": "platform-1.0.0"}}
    assert "Set 3 replicas in the values of the release store." in world.step(SITE).text
    meta["labels"] = {"helm.sh/chart": "traefik-37.1.1_up37.1.0"}
    assert "Set deployment.replicas=3 in" in world.step(SITE).text
    add_autoscaler(world, FRONT)
    assert "Set autoscaling.minReplicas=3 in" in world.step(SITE).text


@pytest.mark.parametrize(
    ("mount", "labels", "expected"),
    [
        ({"mountPath": "/var/lib/grafana"}, {}, None),
        ({"mountPath": "/var/lib/grafana", "readOnly": True}, {}, "replicas"),
        ({"mountPath": "/var/cache/nginx"}, {}, "replicas"),
        ({"mountPath": "/data"}, TRAEFIK, "replicas"),
    ],
)
def test_data_in_an_empty_dir_earns_no_step(mount, labels, expected):
    pod = {
        "volumes": [{"name": "a", "emptyDir": {}}],
        "containers": [{"volumeMounts": [{"name": "a", **mount}]}],
    }
    step = World().run(SHOP, "n1", pod=pod, labels=labels).step(SITE)
    assert (step and step.id) == expected


def test_host_ports_leave_a_node_for_the_rollout():
    pod = {"containers": [{"ports": [{"hostPort": 80}]}]}
    assert World().run(FRONT, "n1", labels=TRAEFIK, pod=pod).step(SITE).command.endswith("--replicas=2")


def test_envoys_single_proxy_gets_a_step_without_a_command():
    labels = {"app.kubernetes.io/name": "envoy", "app.kubernetes.io/managed-by": "envoy-gateway"}
    step = World().run(FRONT, "n1", labels=labels).step(SITE)
    assert (step.command, "envoyDeployment.replicas=3" in step.text) == ("", True)
    step = World().run(FRONT, "n1", "n1", labels=labels).step(SITE)
    assert (step.id, step.command, "EnvoyProxy" in step.text) == ("spread", "", True)


def test_an_autoscalers_deployment_gets_no_patch():
    world = World().run(SHOP, "n1", "n1")
    add_autoscaler(world, SHOP)
    assert (world.step(SITE).id, world.step(SITE).command) == ("spread", "")


def test_spreading_despite_constraints_makes_matters_worse_with_metallb():
    world = World(metallb=True).run(SHOP, "n1", "n1", pod={"topologySpreadConstraints": [{}]})
    assert world.run(FRONT, labels=TRAEFIK, service=LOCAL).step(SITE).worse_today


@pytest.mark.parametrize("service", [{}, LOCAL])
@pytest.mark.parametrize("front", [FRONT, ROUTED])
def test_the_counts_after_a_step_are_those_of_the_changed_cluster(front, service):
    world = World(metallb=True)
    for number, node in enumerate(("n1", "n2", "n2", "n3", "n3")):
        world.run(f"a/a{number}", node).add_ingress(f"a{number}.test", f"a/a{number}", world.addresses[front])
    world.run(front, "n1", labels=TRAEFIK, service=service)
    before = forecast(world.snapshot())
    world.run(front, labels=TRAEFIK, service=service)
    after = forecast(world.snapshot())
    (step,) = (each for each in before.steps if each.workload == f"Deployment {front}")
    down = [sum(each.with_vipring.down for each in found.deaths) for found in (before, after)]
    today = [sum(each.today.down for each in found.deaths) for found in (before, after)]
    assert (step.gain, step.worse_today) == (down[0] - down[1], today[1] > today[0])
    if front == FRONT:
        assert {each.node: each.after_step for each in before.deaths} == {
            each.node: each.with_vipring for each in after.deaths
        }
