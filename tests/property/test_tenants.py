"""Whatever one namespace stores, the controller and a speaker decide the same for another namespace's addresses.

Only which addresses are free may differ, so the other namespace has its addresses before the tenant begins. In a pool
that is closed to the tenant, not even that may differ. The tenant knows all names, addresses and Pods, but no sharing
key. The relay, spreading and the reporter have tests of the same kind.
"""

import random
from ipaddress import ip_address

import msgspec
import pytest

from cluster.annotations import FROM_POOL, RESERVED, SPREAD
from cluster.limits import MAX_ENDPOINTS
from cluster.objects import MANAGED_BY, SERVICE_NAME, LoadBalancerIngress
from cluster.services.ownslices import OwnSlices
from cluster.services.slim import is_announceable, read_service
from controller.reconcile import Reconciler
from election.order import Order
from speaker.decide.decider import Decider
from tests.seed import chosen_seed
from tests.unit.controller.builders import kept, patched, pool, resources, service
from tests.unit.speaker.builders import node

WALKS = 30
NODES = ("n1", "n2", "n3")
NAMES = ("web", "mail", "dns")
SHARE = "metallb.io/allow-shared-ip"
CONFIG = resources(pool("lan", "198.18.1.0/29"), kept(pool("bank", "198.18.1.8/30"), names="bank"))
ADDRESSES = [f"198.18.1.{number}" for number in range(12)]


def raw(obj):
    return msgspec.Raw(msgspec.json.encode(obj))


class Cluster:
    """The objects, a controller and the speaker of n1. They read the objects as their watches do."""

    def __init__(self):
        self.services = {}
        self.slices = {}
        self.members = NODES
        self.restart()

    def restart(self):
        self.core = Reconciler()
        self.own = OwnSlices(NODES)
        self.held = {}
        self.decider = Decider(node="n1", order=Order.CURRENT)
        for name in NODES:
            self.decider.set_node(node(name))
        self.decider.set_config(CONFIG)
        self.core.take_config(CONFIG)
        for each in list(self.services.values()):
            self.put(each)
        self.core.set_synced()

    def put(self, each):
        key = each.metadata.key
        read = read_service(raw(each))
        self.services[key] = each
        self.core.set_service(read)
        if is_announceable(read, ""):
            self.decider.set_service(read)
            self.own.add(key)
        else:
            self.decider.remove_service(key)
            self.own.remove(key)

    def delete(self, key):
        self.services.pop(key, None)
        self.core.remove_service(key)
        self.decider.remove_service(key)
        self.own.remove(key)

    def put_slice(self, piece):
        key = piece["metadata"]["uid"]
        self.slices[key] = piece
        old = self.held.pop(key, None)
        if old is not None:
            self.decider.remove_slice(old)
        read = self.own.decode_and_count(raw(piece))
        if read is not None:
            self.held[key] = read
            self.decider.set_slice(read)

    def settle(self):
        while True:
            step = self.core.step()
            if step is None:
                break
            key = step.service.metadata.key
            wanted = self.core.take_write(key)
            if wanted is not None:
                annotations = self.core.annotations(key)
                self.core.record_written(*wanted, annotations)
                self.put(patched(self.services[key], wanted[1], annotations))
        self.own.renew_selector()
        outdated = set()
        while True:
            part = self.own.take_list(())
            if part is None:
                break
            outdated |= part.services
        for piece in list(self.slices.values()):
            if f"{piece['metadata']['namespace']}/{piece['metadata']['labels'][SERVICE_NAME]}" in outdated:
                self.put_slice(piece)
        self.decider.set_members(self.members, "joined")
        while self.decider.pending:
            self.decider.take(0.0)

    def decisions(self, key):
        decider = self.decider
        stored = self.services[key]
        (address,) = (ip_address(each.ip) for each in stored.status.load_balancer.ingress)
        return {
            "stored": stored,
            "diagnosis": decider.diagnose(key),
            "users": decider.users(address),
            "ranking": decider.ranking(address),
            "announced": address in decider.table,
            "relay": (decider.group_rule(address), decider.endpoints(key)),
            "spread": decider.spread(address),
        }


def a_slice(rng, namespace, name, count):
    labels = {SERVICE_NAME: name, MANAGED_BY: "endpointslice-controller.k8s.io"}
    endpoints = [
        {
            "addresses": [f"198.19.0.{rng.randint(1, 6)}"],
            "nodeName": rng.choice((*NODES, "unknown")),
            "conditions": {"ready": rng.random() < 0.8},
        }
        for _ in range(min(count, 4))
    ]
    metadata = {
        "namespace": namespace,
        "name": f"{name}-{count}",
        "uid": f"{namespace}/{name}-{count}",
        "labels": labels,
    }
    return {"metadata": metadata, "endpoints": endpoints * max(1, count // 4)}


def a_policy(rng):
    return {"externalTrafficPolicy": rng.choice(("Cluster", "Local")), "selector": {"app": "web"}}


def tenant_service(rng):
    address = rng.choice(ADDRESSES)
    annotations = {
        SHARE: rng.choice(("", "guess", "x" * 2000 + "guess")),
        "metallb.io/loadBalancerIPs": address,
        RESERVED: address,
        FROM_POOL: "lan",
        SPREAD: "true",
    }
    spec = rng.choice(
        (
            {},
            {},
            {"loadBalancerIP": address},
            {"type": "ClusterIP"},
            {"loadBalancerClass": "other"},
            {"loadBalancerIP": "<" * 9999},
        )
    ) | {"externalIPs": rng.choice(([], [], rng.sample(ADDRESSES, 3), ADDRESSES[8:]))}
    name = rng.choice(NAMES)
    return service(
        name,
        # It sorts before the other namespace, and so comes first wherever the order decides.
        namespace="a-tenant",
        uid=f"tenant-{name}",
        annotations=dict(rng.sample(sorted(annotations.items()), rng.randint(0, 3))),
        labels=dict.fromkeys(map(str, range(rng.choice((0, 0, 300)))), ""),
        ports=[f"TCP/{port}" for port in range(1000, 1000 + rng.choice((1, 1, 1100)))],
        **a_policy(rng),
        **spec,
    )


def tenant_acts(rng, cluster):
    match rng.choice(("service", "service", "slice", "delete")):
        case "service":
            new = tenant_service(rng)
            # Its role does not let it write a status.
            old = cluster.services.get(new.metadata.key, new)
            ingress = old.status.load_balancer.ingress if not old.spec.load_balancer_class else []
            if new.spec.load_balancer_class:
                # But a Gateway's controller copies any address that the tenant names.
                ingress = [LoadBalancerIngress(rng.choice(ADDRESSES))]
            cluster.put(patched(new, ingress, {}))
        case "slice":
            count = MAX_ENDPOINTS + 4 if rng.random() < 0.03 else rng.randint(0, 4)
            cluster.put_slice(a_slice(rng, "a-tenant", rng.choice(NAMES), count))
        case "delete":
            cluster.delete(f"a-tenant/{rng.choice(NAMES)}")


def walk(seed):
    """Returns how often the tenant had an announced address."""
    rng = random.Random(seed)
    alone = Cluster()
    shared = Cluster()
    announced = 0
    for port, name in enumerate(NAMES, 1):
        annotations = {SHARE: "x" * 2000 + "secret", SPREAD: rng.choice(("true", "false"))}
        own = service(name, namespace="shop", annotations=annotations, ports=[f"TCP/{port}"], **a_policy(rng))
        for cluster in (alone, shared):
            cluster.put(own)
            cluster.settle()
    for _ in range(25):
        piece = a_slice(rng, "shop", rng.choice(NAMES), rng.randint(1, 2))
        members = rng.sample(NODES, rng.randint(2, 3))
        restarts = rng.random() < 0.1
        for _ in range(rng.randint(1, 3)):
            tenant_acts(rng, shared)
        new = service(rng.choice(NAMES), namespace="bank", uid=str(rng.random()))
        for cluster in (alone, shared):
            cluster.delete(new.metadata.key)
            cluster.put(new)
            cluster.put_slice(piece)
            cluster.members = members
            if restarts:
                cluster.restart()
            cluster.settle()
        for name in NAMES:
            assert shared.decisions(f"shop/{name}") == alone.decisions(f"shop/{name}"), f"walk {seed}"
        assert shared.decisions(new.metadata.key) == alone.decisions(new.metadata.key), f"walk {seed}"
        assert not any(key.startswith("bank/") for key in shared.core.warnings), f"walk {seed}"
        announced += any(shared.decider.announced_for(f"a-tenant/{name}") for name in NAMES)
    return announced


@pytest.mark.heavy
def test_another_namespace_changes_no_decision():
    seed = chosen_seed()
    assert sum(walk(seed * WALKS + number) for number in range(WALKS)) > WALKS
