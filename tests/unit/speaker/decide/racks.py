"""A cluster with n1 in rack a, and n2 and n3 in rack b, whose pools are announced in different ways."""

from ipaddress import ip_address, ip_network

from cluster.annotations import SPREAD
from cluster.config.model import BgpAdvertisement, Config, Layer2Advertisement, NextHops, Peer, Pool
from cluster.config.selectors import Selector
from cluster.objects import Endpoint, EndpointConditions, NodeAddress
from election.order import Order
from speaker.decide.decider import Decider
from tests.edits import edited
from tests.unit.speaker.builders import node, piece, service

NODES = ("n1", "n2", "n3")
WEB = "default/web"
LAN, WAN, EDGE, OUTSIDE = map(ip_address, ("198.18.1.1", "198.18.2.1", "198.18.4.1", "198.19.9.9"))
WAN6 = ip_address("2001:2:0:2::1")
HOP = ip_address("198.18.0.100")
RACK_A, RACK_B = ((Selector((("rack", each),)),) for each in "ab")
PEER = Peer(64512, 64500, ip_address("198.18.0.1"))
FLOATING = edited(PEER, {"next_hops": NextHops(ip_network("198.18.0.0/24"), (HOP,))})
CONFIG = Config(
    pools=(
        Pool("lan", "layer2", (ip_network("198.18.1.0/24"),)),
        Pool("wan", "bgp", (ip_network("198.18.2.0/24"), ip_network("2001:2:0:2::/64"))),
        Pool("edge", networks=(ip_network("198.18.4.0/24"),), advertisements=(Layer2Advertisement(RACK_A),)),
    ),
    peers=(PEER,),
    source="resources",
)
WITH_HOP = edited(CONFIG, {"peers": (FLOATING,)})
LAYER2 = Layer2Advertisement()
BGP = BgpAdvertisement()
LOCAL = {"spec external_traffic_policy": "Local"}
SPREADING = {"metadata annotations": {SPREAD: "true"}}
CORDON = {"spec unschedulable": True}
READY = EndpointConditions(ready=True, serving=True)
ENDING = EndpointConditions(ready=False, serving=True, terminating=True)
STARTING = EndpointConditions(ready=False, serving=False)


def advertising(name, *advertisements, config=CONFIG):
    """The configuration with other advertisements for one pool."""

    def changed(old):
        return Pool(name, networks=old.networks, advertisements=advertisements)

    return edited(config, {f"pools name={name}": changed})


def machine(name, *changes, labels=(), addresses=()):
    own = (f"198.18.0.1{name[1]}", f"2001:2::1{name[1]}", *addresses)
    fields = {
        "metadata labels": {"rack": "a" if name == "n1" else "b"} | dict(labels),
        "status addresses": [NodeAddress("InternalIP", str(each)) for each in own],
    }
    return edited(node(name), fields, *changes)


def balancer(addresses, *changes, name="web"):
    return edited(service(name, *map(str, addresses)), *changes)


def pods(name="web", **conditions):
    """A slice with one endpoint on each named node."""
    endpoints = [Endpoint(["198.19.64.2"], each, on) for on, each in conditions.items()]
    return edited(piece(name), {"endpoints": endpoints})


def settle(made, now=0.0):
    """Take all pending batches, and return them."""
    made.tick(now)
    batches = []
    while made.pending:
        batches.append(made.take(now))
    return batches


def cluster(config=CONFIG, on="n1", **options):
    made = Decider(node=on, order=Order.CURRENT, **options)
    for name in NODES:
        made.set_node(machine(name))
    made.set_config(config)
    made.set_members(NODES, "joined")
    settle(made)
    return made


def serve(made, addresses, *changes, name="web", on=None, now=0.0):
    """Add or change a Service, whose Pods are ready on all nodes unless `on` has their conditions by node."""
    made.set_service(balancer(addresses, *changes, name=name))
    made.set_slice(pods(name, **(dict.fromkeys(NODES, READY) if on is None else on)))
    settle(made, now)
    return made


def offered(made, address):
    """The names of the Services for which the node announces an address."""
    return sorted(each.service.removeprefix("default/") for each in made.offers(address))
