"""Whatever one namespace adds, the relay does the same for another namespace's addresses, and at the same times.

A seed gives a cluster, a story of faults, and an intruder's objects. The story is played without them and with them.
"""

import random
from ipaddress import ip_address

import pytest

from announcer.relay.messages import DeleteFlows
from announcer.relay.probes import Probe
from tests.seed import chosen_seed
from tests.unit.speaker.relay.common import ROUTED, VIP, VIP6
from tests.unit.speaker.relay.simulated import ALIVE, DEAD, Cluster, addresses_of, endpoint

STORIES = 25
STEP_S = 0.25
INTRUDER = "intruder"
OWN = (VIP, VIP6, VIP + 1, ROUTED)
FIRST_POD, FIRST_FOREIGN_POD, ALWAYS_ANSWERS = map(ip_address, ("198.19.64.1", "198.19.96.1", "198.19.127.1"))


class Story(Cluster):
    """n1 has the only simulated speaker. A SYN is answered by where its Pod really is, whatever a slice says."""

    def __init__(self, seed):
        rng = random.Random(seed)
        self.story = rng
        super().__init__(rng.randint(3, 6), simulated=["n1"])
        self.others = list(self.machines)[1:]
        self.pods = {}
        self.firewalled = set()
        self.deletions = []
        self.answering = {ALWAYS_ANSWERS.packed: "n1"}
        for number, addresses in enumerate([OWN[:2], OWN[2:3], OWN[3:]]):
            self.pods[number] = [self.create_pod() for _ in range(rng.randint(1, 6))]
            policy = rng.choice(["Cluster"] * 4 + ["Local"])
            self.set_service(
                f"s{number}", *addresses, on=self.pods[number], policy=policy, ports=[(80, "TCP")]
            )
        apply = self["n1"].kernel.apply

        def record(command):
            apply(command)
            if isinstance(command, DeleteFlows) and self.concerns_us(command):
                self.deletions.append(command)

        self["n1"].kernel.apply = record

    def create_pod(self):
        """Some are behind a NetworkPolicy."""
        node = self.story.choice(list(self.machines))
        address = FIRST_POD + self.story.randrange(4000)
        if self.story.random() < 0.8:
            self.answering[address.packed] = node
        return endpoint(node, address)

    def _probe(self, sender, probe: Probe):
        if probe.endpoint is not None:
            node = self.answering.get(probe.endpoint.address)
            if node is not None and self[node].powered:
                sender.replies.append(probe)
        elif self._hosts[probe.address].name not in self.firewalled:
            super()._probe(sender, probe)

    def fault(self):
        node = self.story.choice(self.others)
        kind = self.story.choice(["off", "off", "firewall", "mend", "ring"])
        if kind == "off":
            self[node].powered = False
        elif kind == "firewall":
            self.firewalled.add(node)
        elif kind == "mend":
            self[node].powered = True
            self.firewalled.discard(node)
        self.report(node, ALIVE if kind == "mend" and self.story.random() < 0.5 else DEAD)

    def intrude(self, rng):
        """One of the intruder's Services is added, replaced or removed."""
        number = rng.randrange(4)
        name = f"x{number}"
        if f"{INTRUDER}/{name}" in self.services and rng.random() < 0.2:
            self.remove_service(name, INTRUDER)
            return
        theirs = [each.addresses[0] for pods in self.pods.values() for each in pods]
        hosts = [addresses_of(each)[0].ip for each in self.machines]
        silent = [FIRST_FOREIGN_POD + each for each in range(rng.choice([1, 20, 300]))]
        listed = [*rng.choice([theirs, theirs, hosts, [ALWAYS_ANSWERS], []]), *rng.choice([silent, []])]
        nodes = rng.choice([[rng.choice(self.others)], self.others, [*self.machines, "nowhere"]])
        self.set_service(
            name,
            VIP + 10 + number,
            on=[endpoint(rng.choice(nodes), each, ready=rng.random() < 0.8) for each in listed],
            policy=rng.choice(["Cluster"] * 4 + ["Local"]),
            ports=[(80, rng.choice(["TCP", "UDP"]))],
            namespace=INTRUDER,
            selector=rng.random() < 0.7,
        )

    @staticmethod
    def concerns_us(command):
        """A command without a Service's address holds for all."""
        return getattr(command, "address", b"") not in {(VIP + 10 + each).packed for each in range(4)}

    def take_observations(self):
        kernel = self["n1"].kernel
        core = self["n1"].core
        deletions = self.deletions
        self.deletions = []
        return {
            "entries": {
                (type(each).__name__, each) for each in kernel.entries.values() if self.concerns_us(each)
            },
            "deletions": sorted(deletions),
            "avoided": [core.avoided(each) for each in OWN],
            "groups": [core.groups(each) for each in OWN],
        }


def played(seed, *, intruder):
    story = Story(seed)
    rng = random.Random(f"intruder {seed}")
    for _ in range(rng.randrange(4) if intruder else 0):
        story.intrude(rng)
    story.start_all()
    for _ in range(4):
        story.fault()
        for _ in range(story.story.choice([2, 8, 24])):
            if intruder and rng.random() < 0.3:
                story.intrude(rng)
            story.run(STEP_S)
            observations = story.take_observations()
            yield story.now, observations


@pytest.mark.heavy
def test_another_namespaces_objects_change_nothing():
    seed = chosen_seed()
    kinds = set()
    for number in range(STORIES):
        story = f"{seed} {number}"
        for (now, alone), (_, beside) in zip(
            played(story, intruder=False), played(story, intruder=True), strict=True
        ):
            assert beside == alone, f"VIPRING_SEED={seed}, story {number}, after {now} s"
            kinds |= {kind for kind, _ in alone["entries"]} | {
                type(each).__name__ for each in alone["deletions"]
            }
    assert kinds >= {"Avoided", "Dropped", "Rejected", "DeleteFlows", "NextHop"}, f"VIPRING_SEED={seed}"
