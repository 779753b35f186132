"""The BGP announcer with routers that only listen."""

import random
import time
from dataclasses import replace
from ipaddress import IPv4Address, ip_network

from announcer.bgp.outgoing import Outgoing, Terms
from announcer.bgp.session import RoutesSent, State
from announcer.bgp.wire.prefixes import Family
from cluster.config.model import Peer
from speaker.announcer import JournalWrite
from speaker.bgp.announcer import Bgp
from speaker.bgp.loading import load
from speaker.bgp.peer import PeerSession
from speaker.journal.journal import Journal
from speaker.logevents import Line
from tests.unit.speaker.bgp.builders import VIP, decider
from tests.unit.speaker.builders import CONFIG
from tests.unit.speaker.states import LOOP

ONE = Peer(64512, 64500, IPv4Address("198.18.0.1"))
PREFIX = ip_network(f"{VIP}/32")


class Listener(PeerSession):
    """A router whose session is up from the start, and hears everything at once."""

    def __init__(self, config, node, *, rng, on_news):
        self.config = config
        self.on_news = on_news
        self.logged_error = ""
        self.outgoing = Outgoing()
        self.outgoing.begin(
            Terms(
                local_as=config.my_asn,
                four_byte_asn=True,
                families=frozenset(Family),
                own={Family.IPV4: IPv4Address("198.18.0.11")},
            )
        )
        self.ended = None

    state = State.ESTABLISHED
    wanted = property(lambda self: self.outgoing.wanted)
    not_advertised = property(lambda self: self.outgoing.not_advertised)
    advertised = property(lambda self: self.outgoing.advertised)

    def start(self):
        self.change({})

    def stop(self, why):
        self.ended = why

    def change(self, changes):
        self.outgoing.change(changes)
        list(self.outgoing.take_messages())
        if news := self.outgoing.take_news():
            self.on_news(RoutesSent(news))


class Stage:
    def __init__(self, peers=(ONE,), **options):
        # Otherwise the first test of a run would get its sessions later than the others.
        load(lambda call: call(), lambda: None)
        self.decider = decider(**options)
        self.notices = []
        self.lines = []
        self.calls = []
        self.journal = Journal(self.decider, 0.0)
        loop = replace(LOOP, put=self.calls.append, emit=self.emit)
        self.bgp = Bgp("n1", self.decider, loop, lambda: not self.decider.pending, rng=random.Random(1))
        self.configure(peers)

    def emit(self, outputs):
        for each in outputs:
            if isinstance(each, JournalWrite):
                each.write(self.journal)
            else:
                (self.lines if isinstance(each, Line) else self.notices).append(each)

    def configure(self, peers):
        self.decider.set_config(replace(CONFIG, peers=peers))
        self.turn()

    def turn(self):
        while self.decider.pending:
            self.notices += self.bgp.apply_decisions(self.decider.take(1.0))
        self.bgp.tick(time.monotonic())
        while self.calls:
            self.calls.pop(0)()

    def take_notices(self):
        said = [(type(notice), notice.offer.service) for notice in self.notices]
        self.notices.clear()
        return said
