"""What `vipring forecast` prints for typical clusters, compared with recorded/cases.txt.

Each cluster is built from Kubernetes objects, and differs from ORDINARY in what its test's name says.
test_boundaries.py has the corner cases.
"""

import io
from dataclasses import replace

from rich.console import Console

from tests.applications import HOME
from tests.recorded import record
from tests.unit.vipring.forecast.layout import PROXY, App, Layout, proxy
from tests.unit.vipring.forecast.world import ALL, CLAIM, SHOP, SITE, STICKY, World
from vipring.forecast.document import forecast
from vipring.forecast.render import show

LAYER2_ADDRESS = "198.19.1.2"
BGP_ADDRESS = "198.19.128.1"
ORDINARY = Layout({PROXY: proxy(*ALL), SHOP: App(ALL, hosts=(SITE,))}, metallb="")
"""vipring runs with the relay and the reporter. Each of three nodes has an API server, Traefik and the shop."""
METALLB = "v0.16.2"


def cluster(apps=(), **changes):
    """Return the objects of ORDINARY, with further or other applications."""
    return replace(ORDINARY, apps=ORDINARY.apps | dict(apps), **changes).world()


def shop(*nodes, **fields):
    return {SHOP: App(nodes, hosts=(SITE,), **fields)}


def install_by_helm(deployment, release, chart):
    deployment["metadata"]["labels"] = {"helm.sh/chart": chart}
    deployment["metadata"]["annotations"] = {"meta.helm.sh/release-name": release}


def record_output(world, *, node=None, everything=True):
    """Record the output of `vipring forecast --all`, or without `everything` the first screen."""
    out = io.StringIO()
    show(Console(file=out, width=200), forecast(world.snapshot(), node), everything=everything)
    record(out.getvalue())


def test_the_ordinary_cluster():
    record_output(cluster())


def test_the_ordinary_cluster_with_metallb():
    record_output(cluster(metallb=METALLB))


def test_a_site_with_a_single_pod():
    record_output(cluster(shop("n2")))


def test_a_site_with_a_single_pod_and_a_volume():
    record_output(cluster(shop("n2", pod=CLAIM)))


def test_a_site_with_a_single_pod_and_sticky_sessions():
    record_output(cluster(shop("n2", service=STICKY)))


def test_a_site_whose_replicas_share_a_node():
    record_output(cluster(shop("n2", "n2")))


def test_a_site_whose_replicas_share_a_volume_claim():
    record_output(cluster(shop(*ALL, pod=CLAIM)))


def test_a_site_that_publishes_unready_pods():
    record_output(cluster(shop(*ALL, service={"publishNotReadyAddresses": True})))


def test_a_site_with_an_autoscaler():
    world = cluster(shop("n2"))
    target = {"kind": "Deployment", "name": "shop"}
    world.put("horizontalpodautoscalers", SHOP, spec={"scaleTargetRef": target})
    record_output(world)


def test_a_site_behind_a_login_service_with_a_single_pod():
    world = cluster({"sso/login": App(("n3",))})
    annotations = {"traefik.ingress.kubernetes.io/router.middlewares": "sso-auth@kubernetescrd"}
    world.lists["ingresses"][SITE]["metadata"]["annotations"] = annotations
    world.put("middlewares", "sso/auth", spec={"forwardAuth": {"address": "http://login.sso.svc/verify"}})
    record_output(world)


def test_a_site_behind_a_middleware_from_a_file():
    world = cluster()
    annotations = {"traefik.ingress.kubernetes.io/router.middlewares": "auth@file"}
    world.lists["ingresses"][SITE]["metadata"]["annotations"] = annotations
    record_output(world)


def test_a_single_traefik_from_its_chart_with_metallb():
    world = cluster({PROXY: proxy("n1")}, metallb=METALLB)
    install_by_helm(world.lists["deployments"][PROXY], "edge", "traefik-41.3.0")
    record_output(world)


def test_traefik_as_a_daemon_set_without_the_relay():
    record_output(cluster({PROXY: proxy(*ALL, kind="DaemonSet")}, relay=False))


def test_a_single_traefik_where_cilium_replaces_kube_proxy():
    record_output(cluster({PROXY: proxy("n1")}, relay=False, metallb=METALLB))


def test_policy_local_with_a_single_pod():
    record_output(cluster({"games/server": App(("n3",), address=LAYER2_ADDRESS, local=True)}))


def test_a_router_with_the_default_hold_time():
    record_output(cluster({"mail/smtp": App(ALL, address=BGP_ADDRESS)}))


def test_a_router_with_the_default_hold_time_and_metallb():
    record_output(cluster({"mail/smtp": App(ALL, address=BGP_ADDRESS)}, metallb=METALLB))


def test_the_reporter_is_off_in_a_release_of_helm():
    world = cluster(reporter=False)
    install_by_helm(world.put("deployments", f"{HOME}/controller"), "lb", "vipring-0.9.0")
    record_output(world)


def test_a_single_control_plane_node():
    record_output(cluster(servers=("n1",)))


def test_a_single_pod_of_the_clusters_dns():
    record_output(cluster({"kube-system/coredns": App(("n1",), labels={"k8s-app": "kube-dns"})}))


def test_memberlist_with_its_timers_for_a_wan():
    world = cluster()
    world.speaker["args"].append("--ml-wan-config")
    record_output(world)


def test_the_user_may_not_list_ingresses_and_pods():
    world = cluster()
    world.unread = {"Ingresses": "forbidden", "Pods": "forbidden"}
    record_output(world)


def test_two_nodes_with_a_managed_control_plane():
    nodes = ("n1", "n2")
    record_output(cluster({PROXY: proxy(*nodes)} | shop(*nodes), size=2, servers=("outside",)))


def test_one_of_four_nodes_is_dead_already():
    record_output(World(4, dead=("n4",)).set_sessions(hold_time_s=9))


def test_one_chosen_node():
    record_output(cluster(shop("n2")), node="n1")


def test_the_first_screen_without_a_ready_endpoint():
    record_output(cluster({PROXY: proxy()} | shop()), everything=False)


def test_the_first_screen_of_a_home_lab_with_metallb():
    apps = {
        PROXY: proxy("n1"),
        "home/photos": App(("n1",), hosts=("photos.test",), pod=CLAIM),
        "home/notes": App(("n2",), hosts=("notes.test",)),
        "home/database": App(("n3",), address=LAYER2_ADDRESS, kind="StatefulSet"),
    }
    record_output(cluster(apps, metallb=METALLB), everything=False)


def test_the_first_screen_of_twelve_nodes():
    apps = {f"apps/app{number}": App((f"n{number}",), hosts=(f"{number}.test",)) for number in range(1, 10)}
    record_output(cluster(apps, size=12), everything=False)
