"""One node's Planner with a real Decider. The tests state the probe results."""

from announcer.relay import messages
from announcer.relay.messages import BucketMap, Commit, NextHop
from speaker.relay.planning.planner import Planner
from speaker.relay.probing.verdicts import NamespaceResults, ProbeResults, ResultsByNamespace
from speaker.relay.topology import Link
from tests.unit.speaker.relay.simulated import ALIVE, ETH0, Cluster, addresses_of

LINK, LINK6 = Link(ETH0, 4), Link(ETH0, 6)


def proven(nodes, links=(LINK, LINK6), offset=0):
    """The verified neighbours of n1. `offset` is added to their addresses."""
    others = sorted(set(nodes) - {"n1"})
    return {
        link: {node: (addresses_of(node)[link.version == 6].ip + offset).packed for node in others}
        for link in links
    }


def dead(*nodes, **others):
    """The results for all namespaces, if the grace period of these nodes is over."""
    sets = {"avoided": nodes, "dead": nodes} | others
    return ResultsByNamespace(NamespaceResults(**{name: frozenset(each) for name, each in sets.items()}))


def _key(entry):
    match entry:
        case NextHop() | BucketMap() | messages.SpreadAddress():
            return entry[:2]
        case messages.Origin() | messages.NeighbourNumber():
            return entry.number, len(entry.via)
        case messages.ClientList():
            return entry.address
    return entry._replace(present=True)


class Rules:
    """The entries by their documented keys, whether committed or not. It refuses an entry that changes nothing."""

    def __init__(self):
        self.entries = {}

    def apply(self, commands):
        for each in commands:
            if isinstance(each, messages.Entry | BucketMap):
                assert None not in each, each
                key = type(each), _key(each)
                if each.hops if isinstance(each, BucketMap) else each.present:
                    assert self.entries.get(key) != each or isinstance(each, BucketMap), each
                    self.entries[key] = each
                else:
                    del self.entries[key]
        return commands

    def of(self, kind):
        return {each for each in self.entries.values() if isinstance(each, kind)}


def kinds(commands):
    return [type(each) for each in commands]


class Bench(Cluster):
    """A cluster whose time stands still. `planner` belongs to n1, and has verified all other nodes."""

    def __init__(self, count=4, **options):
        super().__init__(count, simulated=["n1"])
        self.start("n1")
        self.report("n1", ALIVE)
        self.view = self["n1"].decider
        self.segments = self["n1"].segments
        self.restart(**options)

    def restart(self, **options):
        self.planner = Planner(self.view, **options)
        self.rules = Rules()
        self.planner.set_segments(self.segments, self.segments, {})
        self.lose()

    def lose(self, *nodes, **results):
        """From now on, all nodes but these are verified."""
        results = {name: frozenset(each) for name, each in results.items()}
        self.planner.set_probe_results(ProbeResults(proven(self.machines.keys() - nodes), **results))

    def decide(self):
        while self.view.pending:
            self.planner.touch(self.view.take(self.now).touched)
            self.planner.read_nodes()

    def step(self, *, may_commit=True):
        self.decide()
        return self.rules.apply(self.planner.step(may_commit=may_commit))

    def settle(self):
        """Do all work, and return its commands."""
        commands = []
        for _ in range(500):
            commands += self.step()
            if self.planner.committed and not self.planner.pending:
                last = [each for each in commands if isinstance(each, messages.Entry | BucketMap | Commit)][
                    -1:
                ]
                assert kinds(last) in ([], [Commit]), "a change is not committed"
                assert not self.step(), "work was left, but not pending"
                return commands
        raise AssertionError("the planning does not end")

    def members_of(self, address):
        (group,) = self.planner.groups(address)
        return group.members
