"""What `status` and `doctor` say of the API servers' address."""

import io
from types import SimpleNamespace

import anyio
import msgspec
import pytest
from msgspec.structs import replace
from rich.console import Console

from cluster.classes import API_CLASS
from cluster.errors import ClusterError
from controller.apiservers import ApiServer, ApiServers
from tests.clusters import snapshot
from tests.unit.vipring.health.snapshots import leader_says
from vipring.health.checks.environment import SERVICE_LB
from vipring.health.collecting.apiaddress import api_hosts, certified_addresses
from vipring.health.findings import findings
from vipring.health.inspection import Balancer, Inspection
from vipring.health.overview import overview
from vipring.status import render

SERVERS = (ApiServer("198.18.0.1", "n1"), ApiServer("198.18.0.2", "n2"))
PLAIN = snapshot()
SERVICE = PLAIN.services[0]
(ADDRESS,) = SERVICE.addresses


def kept(servers=SERVERS):
    return leader_says(PLAIN, api_servers=ApiServers(SERVICE.key, servers))


def said(known, **seen):
    return [
        each.id
        for each in findings(replace(known, inspection=Inspection(**seen)))
        if each.id.startswith("Api")
    ]


def test_status_has_the_address_its_owner_and_its_servers():
    assert overview(PLAIN).api_address is None
    shown = overview(kept())
    owner = next(each.owner for each in shown.addresses if each.address == ADDRESS)
    assert (shown.api_address.address, shown.api_address.owners, shown.api_address.servers) == (
        ADDRESS,
        (owner,),
        SERVERS,
    )
    console = Console(file=io.StringIO(), width=200)
    render.show(console, shown, str)
    assert [ADDRESS, owner, "n1,n2"] in [line.split() for line in console.file.getvalue().splitlines()]


def test_each_way_to_be_locked_out_has_its_finding():
    assert said(kept()) == said(kept(), certified=(ADDRESS,), api_hosts={"Pod": "127.0.0.1"}) == []
    assert said(kept(), certified=()) == ["ApiAddressNotCertified"]
    assert said(kept(), api_hosts={"Pod": ADDRESS}) == ["ApiAddressNeededToStart"]
    assert said(kept((ApiServer("198.18.7.7"),))) == ["ApiServerWithoutNode"]
    assert said(PLAIN, certified=(), api_hosts={"Pod": ADDRESS}) == []


def of_class(known, name):
    return replace(known, services=(replace(SERVICE, lb_class=name), *known.services[1:]))


@pytest.mark.parametrize(
    "seen",
    [
        {"kubernetes_version": "v1.34.3+k3s1"},
        {"kubernetes_version": "v1.34.3+rke2r1"},
        {"balancers": (Balancer(product=SERVICE_LB),)},
    ],
)
def test_the_service_needs_a_class_wherever_service_lb_can_run(seen):
    assert said(kept(), **seen) == ["ApiAddressWithoutClass"]
    assert said(of_class(kept(), API_CLASS), **seen) == []
    assert said(PLAIN, **seen) == []
    assert said(kept(), kubernetes_version="v1.34.3") == []


def test_a_pending_service_of_the_own_class_is_not_taken_for_another_load_balancers():
    def found(name):
        pending = replace(SERVICE, key="a/b", addresses=(), lb_class=name, created="2020-01-01T00:00:00Z")
        controllers = tuple(replace(each, pod=replace(each.pod, lb_class="")) for each in PLAIN.controllers)
        known = replace(PLAIN, services=(*PLAIN.services, pending), controllers=controllers)
        return {each.id for each in findings(known)}

    assert "ClassNotServed" in found("a.b/c")
    assert found(API_CLASS) == found(None)


def test_the_hosts_come_from_kubeadm_kube_proxy_and_the_pods_of_control_plane_nodes():
    files = {
        "kubeadm-config": "apiServer:\n  certSANs: []\ncontrolPlaneEndpoint: '[2001:2::50]:6443'\n",
        "kube-proxy": "clusters:\n- cluster:\n    server: https://198.18.1.1:6443\n",
    }
    containers = [{"env": [{"name": "KUBERNETES_SERVICE_HOST", "value": "198.18.1.2"}]}]
    pods = [
        {"metadata": {"name": node}, "spec": {"nodeName": node, "containers": containers}}
        for node in ("n1", "n4")
    ]

    async def get(path, model):
        return model(data={"file": files[path.rpartition("/")[2]]})

    async def listed(_path, model):
        return msgspec.convert(pods, list[model]), ""

    assert anyio.run(api_hosts, SimpleNamespace(get=get, list=listed), {"n1"}) == {
        "ConfigMap kube-system/kubeadm-config": "2001:2::50",
        "ConfigMap kube-system/kube-proxy": "198.18.1.1",
        "Pod n1": "198.18.1.2",
    }


def test_the_certificate_of_a_proxy_is_not_judged():
    def client(name):
        async def names():
            return ("DNS", name), ("IP Address", "198.18.1.1")

        return SimpleNamespace(certified_names=names, shown="https://server")

    assert anyio.run(certified_addresses, client("kubernetes.default.svc")) == ("198.18.1.1",)
    with pytest.raises(ClusterError):
        anyio.run(certified_addresses, client("rancher.example"))
