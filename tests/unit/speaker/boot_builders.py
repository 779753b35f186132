"""A Decider with Services and endpoints, for the tests of the wait after a boot."""

from dataclasses import replace
from ipaddress import ip_address

import msgspec

from cluster.config.model import Peer
from cluster.objects import Endpoint, EndpointPort, NodeAddress, NodeStatus
from election.order import Order
from speaker.decide.decider import Decider
from speaker.relay.probing.endpoints import CONTROLLER
from tests.unit.speaker.builders import CONFIG, node, piece, service


def decider(*services, nodes=3):
    """n1's Decider. A Service is its address, its policy, and its endpoints' addresses by node."""
    made = Decider(node="n1", order=Order.CURRENT)
    names = [f"n{number}" for number in range(1, nodes + 1)]
    for name in names:
        status = NodeStatus(addresses=[NodeAddress("InternalIP", f"198.18.0.{name[1:]}")])
        made.set_node(msgspec.structs.replace(node(name), status=status))
    made.set_config(replace(CONFIG, peers=(Peer(64512, 64513, ip_address("198.18.0.254")),)))
    made.set_members(names, "joined")
    for number, (address, policy, pods) in enumerate(services):
        plain = service(f"s{number}", address, policy=policy)
        spec = msgspec.structs.replace(plain.spec, selector={"app": "web"})
        made.set_service(msgspec.structs.replace(plain, spec=spec))
        empty = piece(f"s{number}")
        empty.metadata.labels.update([CONTROLLER])
        endpoints = [Endpoint([ip], node_name=name) for name, ip in pods.items()]
        made.set_slice(msgspec.structs.replace(empty, endpoints=endpoints, ports=(EndpointPort(80),)))
    return settle(made)


def settle(made):
    while made.pending:
        made.take(1.0)
    return made


EVERYWHERE = {"n1": "198.19.1.2", "n2": "198.19.2.2"}
ONLY_HERE = {"n1": "198.19.1.2"}
