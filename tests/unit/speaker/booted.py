"""A BootKeeper among members that exist only on paper."""

from dataclasses import replace

from gossip.meta import Meta
from speaker.boot import shell
from speaker.decide.decider import Decider
from speaker.ring.members import PeerComplaints, SpeakerPods, lost_by
from speaker.state import SpeakerState
from tests.unit.speaker.boot_builders import EVERYWHERE
from tests.unit.speaker.builders import our_meta, view
from tests.unit.speaker.ring.paper import paper_ring

WEB = ("198.18.1.250", "Cluster", EVERYWHERE)
LOCAL = ("198.18.1.250", "Local", EVERYWHERE)
RUNNING = Meta.decode(our_meta())
WAITING = replace(RUNNING, waiting=True)
GAVE_UP = replace(RUNNING, gave_up=True)
ALL = None
NOTHING = frozenset()


class Relay:
    """What the relay says of kube-proxy."""

    missing = None
    blocked = False

    def is_prepared(self):
        return True

    def is_blocked(self):
        return self.blocked

    def set_wait(self, *, held, expired):
        self.blocked &= not expired

    def missing_rules(self):
        return self.missing

    def metrics(self):
        return ()


class Booted:
    """n1 after it has joined the ring. `others` is what the other members say."""

    def __init__(self, made: Decider, *, booted=True, **others):
        self.others = others
        self.now = 0.0
        self.lines = []
        self.relay = Relay()
        peers = SpeakerPods(own_address="198.18.0.1")
        self.ring = paper_ring()
        self.state = SpeakerState(
            node="n1",
            version="0",
            started=0.0,
            wall=str,
            decider=made,
            relay=self.relay,
            peers=peers,
            complaints=PeerComplaints(),
            ring=self.ring,
            joined=True,
        )
        self.keeper = shell.BootKeeper(self.state, self.lines.append, booted=booted)

    def run_and_read_withheld(self, after=1.0):
        self.now += after
        self.ring.table.replace(view(name, "", meta=said.encode()) for name, said in self.others.items())
        self.keeper.update(self.now, tick=True)
        return lost_by(self.ring.advertised_meta)
