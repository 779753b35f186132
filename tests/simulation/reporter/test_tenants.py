"""Whatever one namespace adds, another's Pods and endpoints change in the same way and at the same time.

Each seed is played twice, with and without the tenant. VIPRING_SEED=N begins with seed N.
"""

import random
from collections import defaultdict

import pytest

from cluster.objects import EndpointConditions
from reporter import throttle, view, wire
from reporter.publisher import APART_S
from tests.seed import chosen_seed
from tests.simulation.reporter import schedule
from tests.simulation.reporter.kubernetes import Endpoint
from tests.simulation.reporter.publication import items
from tests.simulation.reporter.world import World

LATER_S = 0.25
"""A tenant's answers wake the detector, which can move a verdict by a round of probes."""
ELSEWHERE = "198.19.0.1"


@pytest.fixture(autouse=True)
def _low_limits(monkeypatch):
    """A tenth of the real ones, which take seconds to reach."""
    for module, name in ((throttle, "BURST"), (throttle, "WRITES_PER_S"), (view, "MAX_SLICES")):
        monkeypatch.setattr(module, name, getattr(module, name) // 10)


class Even(random.Random):
    """Delays that do not depend on how many were drawn before."""

    def random(self):
        return 0.5


class Tenant:
    """Each method of ACTS adds objects before the other namespace has any.

    It may return what to do when the fault begins.
    """

    def __init__(self, world, rng, node, foreign):
        self.world = world
        self.kubernetes = world.kubernetes
        self.rng = rng
        self.node = node
        self.foreign = foreign

    def _add_pods(self, name, count, kind="opted-in"):
        """On the node that will fail, behind a Service that has one more on n1."""
        pods = [f"tenant/{name}-{number}" for number in range(count)]
        for pod in pods:
            self.kubernetes.add_pod(pod, self.node, kind)
        self.kubernetes.add_pod(f"tenant/{name}", "n1")
        self.kubernetes.add_service(f"tenant/{name}", [*pods, f"tenant/{name}"])
        return pods

    def _forge(self, name, service, uids, *, ready=True, port=80):
        endpoints = (
            Endpoint(
                EndpointConditions(ready=ready),
                wire.Target(uid),
                (ELSEWHERE,),
                self.rng.choice(["n1", self.node]),
            )
            for uid in uids
        )
        self.kubernetes.put_slice(f"tenant/{name}", f"tenant/{service}", endpoints, port)

    def lists_foreign_pods(self):
        for number, uid in enumerate(self.foreign):
            self._forge(f"foreign-{number}", f"alone-{number}", [uid], ready=self.rng.random() < 0.5)

    def offers_foreign_pods_an_endpoint(self):
        self._add_pods("offer", 0)
        self._forge("offer-2", "offer", self.foreign)

    def forges_address_and_port(self):
        self.kubernetes.add_pod("tenant/decoy", self.node)
        self._forge("decoy", "decoy", ["tenant/decoy"], port=self.rng.choice([22, -1, 70_000]))

    def copies_a_service_name(self):
        self.kubernetes.add_service("tenant/app", [], publishes=True)

    def needs_many_writes(self):
        self._add_pods("crowd", throttle.BURST + 20)

    def slows_its_writes(self):
        self.world.slow.update(self._add_pods("slow", 20))

    def hides_many_pods(self):
        self.world.hidden.update(self._add_pods("hidden", 100, "daemon"))

    def silences_its_pods(self):
        pods = self._add_pods("silenced", 5, "daemon")
        return lambda: self.world.hidden.update(pods)

    def deletes_its_pods(self):
        pods = self._add_pods("deleted", 5, "daemon")
        return lambda: [self.kubernetes.delete_pod(pod) for pod in pods]

    def passes_the_limit_of_a_pod(self):
        for pod in self._add_pods("listed", 1):
            for number in range(view.MAX_SLICES):
                self._forge(f"listed-{number}", "listed", [pod])


ACTS = [each for name, each in vars(Tenant).items() if not name.startswith("_")]


def play(seed, acts):
    """When each Pod and endpoint in `default` became ready or not, or was published, and the world at the end."""
    rng = random.Random(seed)
    size = rng.choice([2, 3, 3, 5])
    world = World(seed, size, reporters=["n1", "n2"][: rng.randint(1, 2)], dice=Even)
    kubernetes = world.kubernetes
    node = f"n{size}"
    kind = rng.choice(["plain", "plain", "opted-in", "host"])
    fault = rng.choice([schedule.cable_cut] * 3 + [schedule.power_cut, schedule.management_link_cut])
    if kind == "host":
        # With only the node's address cut, a tenant's Pod would answer, and rightly prove that the node lives.
        fault = schedule.cable_cut
    served = {f"app-{each}-{number}": each for each in world.machines for number in range(rng.randint(1, 4))}
    tenant = Tenant(world, rng, node, [*served, "no-endpoint"])
    at_the_fault = [act(tenant) for act in acts]
    world.start()
    for name, place in {**served, "no-endpoint": node}.items():
        kubernetes.add_pod(name, place, kind)
    kubernetes.add_service("app", served)
    # The kubelets report at 5 s and 15 s. Between them, and without the controller, every change is a reporter's.
    world.clock.run(3.0)
    kubernetes.controller_runs = False
    changes = defaultdict(list)

    def note(kind, new, old):
        if new is None or new.metadata.namespace != "default":
            return
        if kind == "configmap":
            own = {kubernetes.stored["pod"][name].status.pod_ips[0].ip: name for name in served}
            found, former = ({each[2] for each in items(one.data or {})} for one in (new, old))
            for address in (found ^ former) & own.keys():
                changes[kind, own[address], address in found].append(world.clock.now)
            return
        for one, before in (
            zip(new.endpoints, old.endpoints, strict=True) if kind == "slice" else [(new, old)]
        ):
            if one.ready != before.ready:
                uid = one.target_ref.uid if kind == "slice" else one.metadata.uid
                changes[kind, uid, one.ready].append(world.clock.now)

    kubernetes.watchers.append(note)
    for act in filter(None, at_the_fault):
        act()
    heal = fault(world, node)
    world.clock.run(4.0)
    heal()
    world.clock.run(3.0)
    return changes, world


def compare(seed, acts):
    """Returns how many changes were compared."""
    where = f"VIPRING_SEED={seed}, the tenant {', '.join(act.__name__ for act in acts)}"
    (alone, _) = play(seed, [])
    (shared, world) = play(seed, acts)
    assert shared.keys() == alone.keys(), where
    for change, times in alone.items():
        # A version that only the tenant needed makes the next one wait.
        later_s = LATER_S + APART_S * (change[0] == "configmap")
        assert shared[change] == pytest.approx(times, abs=later_s), f"{where}: {change}"
    assert not world.referee.faults, where
    assert not [each for each in world.probed if each.address == ELSEWHERE or not 0 < each.port < 2**16], (
        where
    )
    return len(alone)


@pytest.mark.parametrize("act", ACTS, ids=lambda act: act.__name__)
def test_one_act_of_a_tenant_changes_nothing_for_another_namespace(act):
    first = chosen_seed()
    for seed in range(first, first + 3):
        compare(seed, [act])


@pytest.mark.heavy
@pytest.mark.timeout(900)
@pytest.mark.parametrize("seeds", [20, pytest.param(300, marks=pytest.mark.slow(seconds=60))])
def test_several_acts_change_nothing_either(seeds):
    first = chosen_seed()
    compared = 0
    for seed in range(first, first + seeds):
        rng = random.Random(-seed)
        compared += bool(compare(seed, rng.sample(ACTS, rng.randint(2, 5))))
    assert compared > seeds / 3, "a reporter that never acts treats all alike"
