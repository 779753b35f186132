"""What the plan expects of a Service, and the metrics of speakers that announce it."""

import json

from tests.unit.vipring.migrate.installations import thing
from tests.unit.vipring.migrate.paper import NODES, READY
from vipring.migrate.announcements import from_metrics
from vipring.plan.objectfiles import load
from vipring.plan.planner import plan

SPACE = "metallb-system"
ROUTER = "198.18.0.101"
VIP = "198.19.200.1"
BGP = thing("BGPAdvertisement", SPACE, "all")
PEER = thing("BGPPeer", SPACE, "router", spec={"myASN": 1, "peerASN": 2, "peerAddress": ROUTER})


def planned(*resources, endpoints=("n1",), policy="Cluster", pool="198.19.200.0/24"):
    status = READY | {"addresses": [{"type": "InternalIP", "address": "198.18.0.11"}]}
    spec = {"type": "LoadBalancer", "ports": [{"port": 80}], "externalTrafficPolicy": policy}
    items = [
        *(thing("Node", "", node, status=status) for node in NODES),
        thing("IPAddressPool", SPACE, "pool", spec={"addresses": [pool]}),
        thing("Service", "default", "web", spec=spec, status={"loadBalancer": {"ingress": [{"ip": VIP}]}}),
        thing(
            "EndpointSlice",
            "default",
            "web",
            {"labels": {"kubernetes.io/service-name": "web"}},
            addressType="IPv4",
            endpoints=[{"addresses": ["198.19.65.3"], "nodeName": node} for node in endpoints],
        ),
        *resources,
    ]
    result = plan(load([("cluster", json.dumps({"kind": "List", "items": items}))]), NODES, namespace=SPACE)
    assert not result.errors
    return result


def speaker(*protocols, up=None, ours=False):
    lines = ["metallb_k8s_client_config_loaded_bool 1"]
    lines += [
        f'metallb_speaker_announced{{ip="{VIP}",protocol="{each}",service="default/web"}} 1'
        for each in protocols
    ]
    lines += [f'metallb_bgp_session_up{{peer="{ROUTER}:179"}} {up:d}'] if up is not None else []
    return from_metrics("\n".join(lines), ours=ours)


WORKING = dict.fromkeys(NODES, speaker("bgp", up=True))
