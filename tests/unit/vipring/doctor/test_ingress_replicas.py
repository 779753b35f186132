"""Ingress and Gateway controllers with one replica. The labels are those of their makers' charts and manifests."""

import msgspec
import pytest
from msgspec.structs import replace

from tests.clusters import snapshot
from tests.recorded import recorded
from tests.unit.vipring.health.snapshots import findings
from vipring.health.collecting import facts
from vipring.health.inspection import Inspection
from vipring.health.snapshot import ServiceFacts
from vipring.kube.apitypes import Workload

CLUSTER = snapshot()
SERVED = CLUSTER.services[0].key
NAMESPACE = SERVED.partition("/")[0]
NAME = "app.kubernetes.io/name"
COMPONENT = "app.kubernetes.io/component"
TRAEFIK = {NAME: "traefik", "app.kubernetes.io/instance": "web"}


def deployment(labels, name="edge", namespace=NAMESPACE, **spec):
    spec["template"] = {"metadata": {"labels": labels}}
    return msgspec.convert({"metadata": {"name": name, "namespace": namespace}, "spec": spec}, Workload)


def found(*deployments, cluster=CLUSTER, services=(), **seen):
    controllers = tuple(facts.ingress_controllers(deployments, services))
    return findings(replace(cluster, inspection=Inspection(ingress_controllers=controllers, **seen)))


@pytest.mark.parametrize(
    ("labels", "product"),
    [
        (TRAEFIK, "Traefik"),
        ({NAME: "ingress-nginx", COMPONENT: "controller"}, "ingress-nginx"),
        ({NAME: "gateway-helm", "control-plane": "envoy-gateway"}, "Envoy Gateway"),
        ({NAME: "envoy", COMPONENT: "proxy", "app.kubernetes.io/managed-by": "envoy-gateway"}, "Envoy"),
        ({NAME: "nginx-gateway-fabric"}, "NGINX Gateway Fabric"),
        ({NAME: "nginx-gateway"}, "NGINX Gateway Fabric"),
        ({NAME: "kubernetes-ingress"}, "HAProxy"),
        ({"app": "contour"}, "Contour"),
    ],
)
def test_a_known_controller_with_one_replica_gets_a_note(labels, product):
    (note,) = found(deployment(labels, replicas=1))
    assert (note.id, note.severity) == ("SingleIngressReplica", "note")
    assert note.object == f"Deployment {NAMESPACE}/edge ({product})"


@pytest.mark.parametrize(
    "labels", [{}, {NAME: "ingress-nginx", COMPONENT: "default-backend"}, {NAME: "envoy"}, {NAME: "nginx"}]
)
def test_other_deployments_get_none(labels):
    assert found(deployment(labels, replicas=1)) == []


@pytest.mark.parametrize("replicas", [0, 2])
def test_a_controller_that_is_off_or_has_replicas_gets_none(replicas):
    assert found(deployment(TRAEFIK, replicas=replicas)) == []


def test_a_cluster_of_one_node_gets_none():
    assert found(deployment(TRAEFIK), cluster=snapshot(1)) == []


@recorded
def test_several_controllers_share_one_note():
    (note,) = found(deployment(TRAEFIK, "b", "x"), deployment(TRAEFIK, "a", "x"))
    assert note.object == "Deployments x/a (Traefik), x/b (Traefik)"


@pytest.mark.parametrize(("nodes", "expected"), [(("n1",), ["SingleNodeService"]), (("n1", "n2"), [])])
def test_behind_an_address_only_the_service_is_judged(nodes, expected):
    services = [ServiceFacts(key=SERVED, selector={NAME: "traefik"})]
    notes = found(deployment(TRAEFIK), services=services, endpoint_nodes={SERVED: nodes})
    assert [each.id for each in notes] == expected


@pytest.mark.parametrize(
    ("namespace", "service"),
    [
        (NAMESPACE, ServiceFacts(key=SERVED)),
        (NAMESPACE, ServiceFacts(key=SERVED, selector={**TRAEFIK, "app.kubernetes.io/instance": "other"})),
        (NAMESPACE, ServiceFacts(key=f"{NAMESPACE}/of-another-class", selector=TRAEFIK)),
        (NAMESPACE[:-1], ServiceFacts(key=SERVED, selector=TRAEFIK)),
    ],
)
def test_any_other_load_balancer_does_not_hide_the_note(namespace, service):
    (note,) = found(deployment(TRAEFIK, namespace=namespace), services=[service])
    assert note.id == "SingleIngressReplica"
