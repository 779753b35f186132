"""One reporter core on n1, with exact delays. A test takes its writes, and plays the API server itself."""

import heapq
import random
from collections import defaultdict
from itertools import count

from msgspec.structs import replace

from reporter.core import URGENT, ReporterCore
from reporter.marks import Mark
from reporter.objects import ConfigMap, Meta, Node, Pod, Slice
from reporter.probes import NO_PORT, Answer, Probe
from reporter.speakers import Ask, MemberList

ROUND_TRIP_S = 0.001
MARKED = {"ready": False, "mark": Mark("boot", "", "since", "id")}
RESTORED = {"ready": True, "mark": None}


class Bench:
    """Node n1 has the Pod p1 of the Service s, and so on. An object's name is its UID, and its address."""

    def __init__(self, size=3, seed=1):
        self.core = ReporterCore("n1", port=7472, rng=random.Random(seed), wall=str)
        self.now = 100.0
        self.nodes = [f"n{number + 1}" for number in range(size)]
        self.stored = {}
        self.outputs = []
        self.dead = set()
        self.silent = set()
        self.mute = set()
        """The nodes that the ring calls dead, that answer no probe, and whose speakers do not answer."""
        self.delay_s = defaultdict(lambda: ROUND_TRIP_S)
        self._polls = []
        self._queue = []
        self._numbers = count()
        for name in self.nodes:
            self.add_node(name)
            self.core.set_speaker(Pod(Meta(uid=name), name), None, self.now)
        self.add_slice("s", *(self.add_pod(f"p{name[1:]}", name) for name in self.nodes))
        self.put(ConfigMap(Meta("map", "d"), {}))

    def put(self, new):
        name = new.metadata.name
        new = replace(
            new, metadata=replace(new.metadata, uid=name, resource_version=str(next(self._numbers)))
        )
        old = self.stored.get(name)
        self.stored[name] = new
        getattr(self.core, f"set_{type(new).__name__.lower()}")(new, old, self.now)
        return name

    def change(self, name, **fields):
        self.put(replace(self.stored[name], **fields))

    def delete(self, name):
        old = self.stored.pop(name)
        getattr(self.core, f"set_{type(old).__name__.lower()}")(None, old, self.now)

    def add_node(self, name):
        self.put(Node(Meta(name), "since", name, (name,), "id"))

    def add_pod(self, name, node, namespace="d", **fields):
        pod = Pod(Meta(name, namespace), node, (name,), ready=True, containers_ready=True)
        return self.put(replace(pod, **fields))

    def add_slice(self, name, *pods, **fields):
        """Each endpoint is as ready as its Pod."""
        namespace = self.stored[pods[0]].metadata.namespace if pods else "d"
        states = bytes(self.stored[each].ready for each in pods)
        piece = Slice(Meta(name, namespace), f"{namespace}/{name}", "IPv4", 80, " ".join(pods), states, (80,))
        self.put(replace(piece, **fields))

    def allow_writes(self):
        self.core.set_policy("", self.now)
        self.core.set_publication_policy("", self.now)
        for kind in URGENT:
            self.core.set_watching(kind, True, self.now)

    def start(self):
        self.allow_writes()
        self.core.start(self.now)
        self.run(2)
        return self

    def cut(self, *nodes):
        """These nodes fail, and all others work. The ring knows it at once."""
        self.dead = set(nodes)
        self.silent = set(nodes)
        self.mute = set(nodes)
        return self

    def run(self, seconds, until=lambda: None):
        """Wake the core only for answers and at its deadlines. Return the first true result of `until`."""
        end = self.now + seconds
        self.outputs = []
        while True:
            self.core.handle_timer(self.now)
            self._send()
            if found := until():
                return found
            if self.now == end:
                return None
            deadline = self.core.next_deadline()
            if deadline <= self.now:
                raise AssertionError("the core's timer spins")
            self.now = min(end, deadline, *(each[0] for each in self._queue[:1]))
            while self._queue and self._queue[0][0] <= self.now:
                _, _, call, before, after = heapq.heappop(self._queue)
                call(*before, self.now, *after)

    def run_and_take_write(self, seconds=1):
        return self.run(seconds, lambda: self.core.take_write(self.now))

    def seen(self, kind):
        """The last run's outputs of one class."""
        return [each for _, each in self.outputs if isinstance(each, kind)]

    def times(self, kind, **fields):
        """When the last run had such outputs."""
        found = ((at, each) for at, each in self.outputs if isinstance(each, kind))
        return [at for at, each in found if all(getattr(each, key) == fields[key] for key in fields)]

    def member_list(self, node):
        dead = frozenset(self.dead - {node})
        return MemberList(
            node, "boot", frozenset(self.nodes) - dead, dead, True, repr(sorted(dead)), True, 5.0
        )

    def _send(self):
        for each in self.core.take_outputs():
            self.outputs.append((self.now, each))
            if isinstance(each, Ask):
                self._polls += [each] if each.after is not None or each.node not in self.mute else []
            elif isinstance(each, Probe) and each.node not in self.silent:
                answer = Answer.RESET if each.port == NO_PORT else Answer.ACCEPTED
                self._later(self.delay_s[each.node], self.core.receive_answer, [each], [answer])
        for ask in [each for each in self._polls if each.node not in self.mute]:
            if (found := self.member_list(ask.node)).revision != ask.after:
                self._polls.remove(ask)
                self._later(ROUND_TRIP_S, self.core.receive_member_list, [ask, found], [])

    def _later(self, delay_s, *call):
        heapq.heappush(self._queue, (self.now + delay_s, next(self._numbers), *call))
