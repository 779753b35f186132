import pytest

from cluster.objects import ObjectMeta
from cluster.services.nearmisses import near_misses


def lines(kind, annotations=(), labels=()):
    meta = ObjectMeta(annotations=dict.fromkeys(annotations, "x"), labels=dict.fromkeys(labels, "x"))
    return list(near_misses(kind, meta))


@pytest.mark.parametrize(
    ("key", "meant"),
    [
        ("metallb.io/loadBalancerIP", "metallb.io/loadBalancerIPs"),
        ("metallb.io/loadbalancerips", "metallb.io/loadBalancerIPs"),
        ("metallb.io/load-balancer-ips", "metallb.io/loadBalancerIPs"),
        ("loadBalancerIPs", "loadBalancerIPs"),
        ("metalb.io/address-pool", "metallb.io/address-pool"),
        ("metallb.io/ip-address-pool", "metallb.io/address-pool"),
        ("metallb.universe.io/address-pool", "metallb.universe.tf/address-pool"),
        ("metallb.universe.tf/allow-shared-ips", "metallb.universe.tf/allow-shared-ip"),
        ("metallb.universe.tf/pool-name", "metallb.universe.tf/address-pool"),
        ("metallb.io/ips", "metallb.io/loadBalancerIPs"),
        ("vipring.io/spred", "vipring.io/spread"),
        ("metallb.io/spread", "vipring.io/spread"),
    ],
)
def test_a_misspelt_annotation_of_a_service(key, meant):
    (line,) = lines("Service", [key])
    assert key in line
    assert line.endswith(f"{meant}?")


def test_the_wrong_place_or_kind():
    assert "did you mean the annotation" in lines("Service", labels=["metallb.io/address-pool"])[0]
    assert "did you mean the label" in lines("Node", ["vipring.io/maintenance"])[0]
    assert "did you mean the label" in lines("Node", labels=["vipring.io/maintainance"])[0]
    assert (
        "did you mean" in lines("Node", labels=["node.kubernetes.io/exclude-from-external-load-balancer"])[0]
    )
    assert "only on a BGPPeer" in lines("IPAddressPool", ["vipring.io/next-hops"])[0]


def test_what_is_right_or_another_products_is_left_alone():
    right = ["metallb.io/address-pool", "metallb.universe.tf/loadBalancerIPs", "vipring.io/spread"]
    written = [
        "metallb.io/ip-allocated-from-pool",
        "metallb.universe.tf/ip-allocated-from-pool",
        "vipring.io/reserved-ips",
        "vipring.io/former-ips",
    ]
    others = [
        "purelb.io/allow-shared-ip",
        "kube-vip.io/loadbalancerIPs",
        "lbipam.cilium.io/ips",
        "spread",
        "projectcalico.org/loadBalancerIPs",
    ]
    assert lines("Service", [*right, *written, *others], labels=right) == []
    labels = [
        "maintenance",
        "node.kubernetes.io/instance-type",
        "node.kubernetes.io/exclude-from-external-load-balancers",
    ]
    selecting = ["loadbalancer", "load-balancer-type", "address-pool", "metal3.io/maintenance"]
    assert lines("Node", labels=[*labels, *selecting, "metallb.io/address-pool"]) == []
    assert lines("Service", labels=selecting) == []
    assert lines("IPAddressPool", ["vipring.io/annotations-before-migration", "vipring.io/ping"]) == []
