"""Judges each write of a reporter by what really happened, not by what the reporter believed."""

from typing import NamedTuple

from reporter.delivery import MAX_REPEATS
from reporter.marks import DEAD
from tests.simulation.reporter.kubernetes import KINDS, key_in
from tests.simulation.reporter.publication import PublicationReferee

FRESH_S = 1.5
"""How old a reporter's knowledge of the node and of the speakers' votes may be."""
HEARD_S = 5.0
"""The same for its knowledge of all other nodes."""
RACE_S = 0.5
"""What another writer has changed within this time, a reporter may not have seen yet."""


class Truth(NamedTuple):
    """From `since` on. `silent` has the pairs of observer and node for which neither the node nor its Pods answer."""

    since: float
    silent: set
    cut: set
    """The pairs for which the node's own address does not answer."""
    reached: dict
    gateways: set
    boots: dict


class Referee:
    def __init__(self, world):
        self.world = world
        self.faults = []
        self.publication = PublicationReferee(world, self.faults)
        self.marks = []
        """Time, replica's node and Pod of each mark; `removals` has the same."""
        self.removals = []
        self.attempts = []
        """Time and write of each."""
        self._truths = []
        self._paused = {}
        self._accusations = {}
        """When a replica last heard a speaker call a node dead."""
        self._unready_since = {}
        world.kubernetes.watchers.append(self._watched)

    def _watched(self, kind, new, old):
        if kind == "pod" and old is not None and new is not None and old.ready and not new.ready:
            self._unready_since[new.metadata.uid] = self.world.clock.now

    def note(self):
        world = self.world
        nodes = list(self.world.machines)
        pairs = [(one, other) for one in {each.node for each in world.replicas} for other in nodes]
        self._truths.append(
            Truth(
                world.clock.now,
                {pair for pair in pairs if not world.reaches(*pair)},
                {pair for pair in pairs if not world.reaches_address(*pair)},
                {one: sum(world.reaches(one, other) for other in nodes) for one, _ in pairs},
                {name for name, each in world.machines.items() if each.side in world.sides_with_gateway},
                {name: each.boot for name, each in world.machines.items() if each.on},
            )
        )

    def _recent(self, seconds):
        start = self.world.clock.now - seconds
        first = max((place for place, each in enumerate(self._truths) if each.since <= start), default=0)
        return self._truths[first:]

    def _require(self, holds, replica, write, rule):
        if not holds:
            self.faults.append(f"{self.world.clock.now:.3f} s, {replica.node}, {write.path}: {rule}")

    def told(self, replica, member_list):
        self._accusations |= {
            (replica, member_list.node, node): self.world.clock.now for node in member_list.dead
        }

    def throttled(self, replica, seconds):
        self._paused[replica.core] = self.world.clock.now + seconds

    def sent(self, replica, write):
        world = self.world
        node = write.node
        own = replica.node

        def require(holds, rule):
            self._require(holds, replica, write, rule)

        self.attempts.append((world.clock.now, write))
        require(
            sum(each is write for _, each in self.attempts[-200:]) <= 1 + MAX_REPEATS, "repeats are bounded"
        )
        require(world.policy, "no write without the policy")
        require(world.clock.now >= self._paused.get(replica.core, 0), "a 429 is honoured")
        if write.kind == "configmap":
            self.publication.sent(replica, write)
            return
        if write.kind == "slice" and key_in(write) in world.kubernetes.members:
            require(not world.kubernetes.publishes(key_in(write)), "publishNotReadyAddresses")
        if write.ready:
            boots = {f"boot-{each.boots.get(node)}" for each in self._recent(FRESH_S)}
            marks = [replica.core.view.pods[uid].mark for uid in write.pods]
            require(all(mark.boot in boots for mark in marks), "only the same boot removes a mark")
            require(any((own, node) not in each.silent for each in self._recent(FRESH_S)), "the node is back")
            return
        require(
            all(KINDS[world.kubernetes.kinds[uid]][0] for uid in write.pods), "this kind of Pod is spared"
        )
        on_host = all(world.kubernetes.kinds[uid] == "host" for uid in write.pods)
        require(on_host or not world.machines[node].hides_pods, "a firewall's silence counts for nothing")
        # Of a Pod in the node's own network, the address is the node's.
        cut = on_host and any((own, node) in each.cut for each in self._recent(FRESH_S))
        silent = any((own, node) in each.silent for each in self._recent(FRESH_S))
        require(cut or silent, "node and Pods are silent")
        size = len(world.machines)
        heard = (self._accusations.get((replica, speaker, node), -FRESH_S) for speaker in world.machines)
        votes = sum(world.clock.now - at <= FRESH_S for at in heard)
        require(2 * votes > min(5, size - 1), "a majority of the speakers calls it dead")
        require(
            any(
                (own, node) in (each.cut if on_host else each.silent)
                and (2 * each.reached[own] > size or (size == 2 and own in each.gateways))
                for each in self._recent(HEARD_S)
            ),
            "the reporter's side has the majority, or of two nodes the gateway",
        )

    def applied(self, replica, write):
        now = self.world.clock.now
        kubernetes = self.world.kubernetes
        if write.kind == "configmap":
            self.publication.applied(replica)
        if write.kind == "pod":
            (pod,) = write.pods
            if not write.ready:
                self._check_loop(replica, write, pod)
            (self.removals if write.ready else self.marks).append((now, replica.node, pod))
        if write.ready:
            return
        for service, names in kubernetes.members.items():
            if write.pods.isdisjoint(names) or kubernetes.publishes(service):
                continue
            pods = [kubernetes.stored["pod"][name] for name in names]
            others = [pod for pod in pods if pod.spec.node_name != write.node]
            just_lost = any(
                pod.status.condition().reason != DEAD
                and now - self._unready_since.get(pod.metadata.uid, 0) < RACE_S
                for pod in others
            )
            left = any(pod.ready for pod in others) if write.kind == "pod" else True
            left = left and any(each.ready for each in kubernetes.stored["slice"][service].endpoints)
            self._require(left or just_lost, replica, write, f"{service} keeps a ready endpoint")

    def _check_loop(self, replica, write, pod):
        """A replica marks what the other has unmarked only if the cluster has changed since its own last mark."""
        own = max((at for at, node, name in self.marks if (node, name) == (replica.node, pod)), default=None)
        if own is not None and any(
            at > own and node != replica.node for at, node, name in self.removals if name == pod
        ):
            changed = self._truths[-1].since > own - HEARD_S
            self._require(changed, replica, write, "the replicas do not undo each other in a loop")
