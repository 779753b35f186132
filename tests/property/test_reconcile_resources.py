"""Random histories under metallb.io resources.

Pools, labels and sharing change, the watch is late, and the controller restarts.
"""

import random
from collections import deque
from ipaddress import ip_address
from itertools import combinations

import pytest
from msgspec.structs import replace

from cluster.annotations import FROM_POOL
from cluster.config.model import Pool
from cluster.objects import Service
from controller.reconcile import Reconciler
from tests.property.reconcile_world import shown
from tests.seed import chosen_seed, given_seed
from tests.unit.controller.builders import kept, patched, pool, resources, service, stacks, team

WALKS = 400
SHARE = "metallb.io/allow-shared-ip"
NETWORKS = [("198.18.1.0/31",), ("198.18.1.2", "2001:2::100"), ("198.18.1.3",)]
SPECS = [
    {},
    {},
    {},
    {"type": "ClusterIP"},
    {"loadBalancerIP": "198.18.1.1"},
    stacks("PreferDualStack"),
    stacks("RequireDualStack"),
]
MOVES = {
    "edit": 6,
    "delete": 1,
    "label": 1,
    "configure": 2,
    "deliver": 6,
    "step": 10,
    "send": 8,
    "arrive": 8,
    "restart": 1,
    "settle": 1,
}


def may_share(one: Service, other: Service) -> bool:
    key = one.metadata.annotations.get(SHARE)
    return bool(key) and key == other.metadata.annotations.get(SHARE) and one.spec.ports != other.spec.ports


class World:
    """`objects` is what the server has, and `late` what the watch has yet to show. `told` are the losses in the log."""

    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.version = 0
        self.objects: dict[str, Service] = {}
        self.teams = {"x": "red", "y": "blue"}
        self.config = resources()
        self.restart()
        self.configure()

    def restart(self) -> None:
        self.core = Reconciler()
        self.late = deque()
        self.dirty = set()
        self.sent = {}
        self.told = set()
        for each in self.objects.values():
            self.core.set_service(each)
        for labelled in self.teams.items():
            self.core.set_namespace(team(*labelled))
        self.core.take_config(self.config)
        self.core.set_synced()

    def configure(self) -> None:
        pick = self.rng.choice
        pools = []
        for name, networks in zip(self.rng.sample("pqrs", 3), NETWORKS, strict=True):
            plain = pool(name, *networks, auto=self.rng.random() < 0.9, avoid_buggy=pick([True, False]))
            reserved = kept(
                plain, pick([0, 1, 2]), names=pick(["", "x"]), teams=pick(["", "red"]), apps=pick(["", "a"])
            )
            pools += pick([[], [plain], [plain], [reserved], [reserved]])
        self.config = resources(*pools)
        self.core.take_config(self.config)

    def label(self) -> None:
        namespace = self.rng.choice("xy")
        self.teams[namespace] = self.rng.choice(["red", "blue"])
        self.core.set_namespace(team(namespace, self.teams[namespace]))

    def put(self, each: Service) -> None:
        if self.objects.get(each.metadata.key) != each:
            self.version += 1
            each = replace(each, metadata=replace(each.metadata, resource_version=str(self.version)))
            self.objects[each.metadata.key] = each
            self.late.append(each)

    def edit(self) -> None:
        """Sharing key and port follow from the uid: an edit of those would make two statuses clash by itself."""
        pick = self.rng.choice
        namespace = pick("xy")
        name = pick("abc")
        known = self.objects.get(f"{namespace}/{name}")
        uid = known.metadata.uid if known else str(self.rng.random())
        fixed = random.Random(uid).choice
        annotations = {SHARE: fixed(["", "k", "k", "l"]), "metallb.io/address-pool": pick(["", "", "", "p"])}
        self.put(
            service(
                name,
                namespace=namespace,
                uid=uid,
                labels={"app": pick("ab")},
                annotations=(known.metadata.annotations if known else {}) | annotations,
                ports=[fixed(["TCP/80", "TCP/81", "UDP/80"])],
                ingress=shown(known) if known else (),
                **pick(SPECS),
            )
        )

    def delete(self) -> None:
        if self.objects:
            deleted = self.objects.pop(self.rng.choice(sorted(self.objects)))
            self.late.append(deleted.metadata.key)

    def deliver(self) -> None:
        for _ in range(min(self.rng.randint(1, 4), len(self.late))):
            news = self.late.popleft()
            (self.core.remove_service if isinstance(news, str) else self.core.set_service)(news)

    def step(self) -> None:
        for _ in range(self.rng.randint(1, 6)):
            if (step := self.core.step()) is None:
                return
            key = step.service.metadata.key
            assert not step.others, f"{key}: nobody else writes statuses here"
            if step.write:
                self.dirty.add(key)
            self.told -= {(key, entry.ip) for entry in step.outcome.ingress}
            for fact in step.facts:
                if fact.name == "clearAssignment":
                    self.told |= {(key, ip) for ip in fact.fields["ip"].split(",")}

    def send(self) -> None:
        if ready := sorted(self.dirty - self.sent.keys()):
            key = self.rng.choice(ready)
            self.dirty.remove(key)
            wanted = self.core.take_write(key)
            if wanted:
                self.sent[key] = *wanted, self.core.annotations(key), set(self.told)

    def arrive(self) -> None:
        if not self.sent:
            return
        key = self.rng.choice(sorted(self.sent))
        seen, ingress, annotations, told = self.sent.pop(key)
        before = self.objects.get(key)
        if before is None or before.metadata.uid != seen.metadata.uid:
            return
        self.put(patched(before, ingress, annotations))
        self.core.record_written(seen, ingress, annotations, self.objects[key])
        for ip in set(shown(before)) - set(shown(self.objects[key])):
            assert (key, ip) in told, f"{key} silently loses {ip}"
        for one, other in combinations(self.objects.values(), 2):
            assert set(shown(one)).isdisjoint(shown(other)) or may_share(one, other)

    def settle(self) -> None:
        for _ in range(1000):
            if not (self.late or self.core.busy or self.dirty or self.sent):
                break
            self.rng.choice([self.deliver, self.step, self.send, self.arrive])()
        else:
            raise AssertionError("does not come to rest")
        used = {ip_address(ip) for each in self.objects.values() for ip in shown(each)}
        assert all(map(self.config.allows, used))
        assert len(used) == sum(usage.addresses for usage in self.core.allocator.usage())
        spare = [
            each
            for each in self.config.pools
            if each.auto_assign and any(map(each.allows, set(each.networks[0]) - used))
        ]
        for each in self.objects.values():
            home = self.config.pool_of(ip_address(shown(each)[0])) if shown(each) else None
            asked = each.metadata.annotations["metallb.io/address-pool"]
            assert each.metadata.annotations.get(FROM_POOL) == (home and home.name)
            if home:
                assert asked in ("", home.name)
                assert self.admits(home, each, holds=True)
            elif each.spec.type == "LoadBalancer" and not (
                asked or each.spec.load_balancer_ip or each.spec.cluster_ips
            ):
                assert not any(self.admits(free, each, holds=False) for free in spare)

    def admits(self, home: Pool, each: Service, *, holds: bool) -> bool:
        if (rule := home.reservation) is None:
            return True
        if rule.service_selectors and each.metadata.labels["app"] != "a":
            return False
        names = rule.namespaces | {
            name for name, label in self.teams.items() if rule.namespace_selectors and label == "red"
        }
        return each.metadata.namespace in names if names else holds or not rule.namespace_selectors


@pytest.mark.heavy
def test_no_address_is_shared_against_the_rules_and_none_moves_without_a_reason() -> None:
    first = chosen_seed()
    for seed in range(first, first + (WALKS if given_seed() is None else 1)):
        print(f"VIPRING_SEED={seed}")
        rng = random.Random(seed)
        world = World(rng)
        for move in rng.choices(list(MOVES), list(MOVES.values()), k=120):
            getattr(world, move)()
        world.settle()
        before = dict(world.objects)
        world.restart()
        world.settle()
        assert world.objects == before, "a restart has changed something"
