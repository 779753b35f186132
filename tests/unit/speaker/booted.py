"""A BootKeeper among members that exist only on paper."""

import random
from dataclasses import replace

from gossip.meta import Meta
from speaker.boot import shell
from speaker.decide.decider import Decider
from speaker.options import RingOptions
from speaker.ring.members import PeerComplaints, SpeakerPods, lost_by
from speaker.ring.shell import RingKeeper, meta
from speaker.state import SpeakerState
from tests.unit.speaker.boot_builders import EVERYWHERE
from tests.unit.speaker.builders import view

WEB = ("198.18.1.250", "Cluster", EVERYWHERE)
LOCAL = ("198.18.1.250", "Local", EVERYWHERE)
RUNNING = Meta.decode(meta("0", eligible=True))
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
        self.ring = RingKeeper(
            node="n1",
            version="0",
            options=RingOptions(bind_address="198.18.0.1", labels="a=b", namespace="x"),
            peers=peers,
            rng=random.Random(1),
            on_event=lambda _: None,
            on_joined=lambda: None,
            on_keys=lambda _: None,
            others=lambda _: True,
        )
        self.ring._api_synced = True
        self.state = SpeakerState(
            node="n1",
            version="0",
            started=0.0,
            wall=str,
            decider=made,
            relay=self.relay,
            peers=peers,
            complaints=PeerComplaints(),
            ring_enabled=True,
            ring_encrypted=False,
            joined=True,
        )
        self.keeper = shell.BootKeeper(self.state, self.ring, self.lines.append, booted=booted)

    def run_and_read_withheld(self, after=1.0):
        self.now += after
        self.ring.table.replace(view(name, "", meta=said.encode()) for name, said in self.others.items())
        self.keeper.update(self.now, tick=True)
        return lost_by(self.ring.advertised_meta)
