"""Two sessions joined in memory on one clock: each has called the other, which the protocol does not mind."""

from ipaddress import IPv4Address, IPv6Address
from random import Random

from announcer.bgp.outgoing import Outgoing
from announcer.bgp.session import Close, Connect, PeerConfig, Send, Session, State
from announcer.bgp.wire.framing import KEEPALIVE, Framer, Kind
from announcer.bgp.wire.notification import Notification
from announcer.bgp.wire.opening import Open
from announcer.bgp.wire.prefixes import Family

START = 1_000_003.0


class Side:
    """A session and what it did."""

    def __init__(self, number, config, **options):
        self.own = {
            Family.IPV4: IPv4Address(f"198.18.0.{number}"),
            Family.IPV6: IPv6Address(f"2001:2::{number}"),
        }
        self.session = Session(config, Outgoing(), rng=Random(number), **options)
        self.outputs = []
        self.sent = b""
        self.dialing = False
        self.linked = False

    def pump(self):
        """Perform the outputs; returns what is to be delivered."""
        data = b""
        for output in self.session.take_outputs():
            self.outputs.append(output)
            match output:
                case Connect():
                    self.dialing = True
                case Send():
                    data += output.data
                case Close():
                    self.dialing = False
                    self.linked = False
        self.sent += data
        return data

    def messages(self):
        """All that was sent."""
        return [message for stream in [Framer()] for message in stream.feed(self.sent)]

    def notifications(self):
        return [
            Notification(body[0], body[1], body[2:])
            for kind, body in self.messages()
            if kind is Kind.NOTIFICATION
        ]


class Pair:
    def __init__(self, left=None, right=None, **options):
        self.now = START
        self.left = Side(1, left or PeerConfig(my_as=64512, peer_as=64500), **options)
        self.right = Side(2, right or PeerConfig(my_as=64500, peer_as=64512))
        self.cut = False

    def start(self):
        for side in (self.left, self.right):
            side.session.start(self.now)
        self.deliver()
        return self

    def deliver(self):
        """Join the two once both have called, and pass on what is there until nothing is."""
        sides = (self.left, self.right)
        moving = True
        while moving:
            were = [side.linked for side in sides]
            sent = [side.pump() for side in sides]
            moving = any(sent)
            for data, was, source, target in zip(sent, were, sides, sides[::-1], strict=True):
                if data and target.linked and not self.cut:
                    target.session.receive(data, self.now)
                if was and not source.linked and target.linked and not self.cut:
                    target.session.closed("the peer closed the connection", self.now)
                    moving = True
            if all(side.dialing and not side.linked for side in sides):
                moving = True
                for side in sides:
                    side.linked = True
                    side.session.connected(side.own, side.own[Family.IPV4], self.now)

    def run(self, seconds):
        """Go on for so long."""
        end = self.now + seconds
        while True:
            times = [side.session.next_deadline() for side in (self.left, self.right)]
            soonest = min((time for time in times if time is not None), default=None)
            if soonest is None or soonest > end:
                self.now = end
                return
            self.now = max(soonest, self.now)
            for side in (self.left, self.right):
                side.session.handle_timer(self.now)
            self.deliver()

    @property
    def states(self):
        return self.left.session.state, self.right.session.state


UP = (State.ESTABLISHED, State.ESTABLISHED)


def open_with(**fields):
    """The OPEN of the right side, with other fields."""
    return Open(
        **({"asn": 64500, "hold_time_s": 90, "router_id": IPv4Address("198.18.0.2")} | fields)
    ).encode()


OPEN = open_with()

WAY = [State.CONNECT, State.OPEN_SENT, State.OPEN_CONFIRM, State.ESTABLISHED]


def in_state(state):
    """A side in this state, nothing of its way there left to look at."""
    side = Side(1, PeerConfig(my_as=64512, peer_as=64500))
    session = side.session
    if state is not State.IDLE:
        session.start(START)
        session.take_outputs()
    if state is State.ACTIVE:
        session.refused("connection refused", START)
    if state in WAY[1:]:
        session.connected(side.own, IPv4Address("198.18.0.1"), START)
    for message in [OPEN, KEEPALIVE][: max(0, WAY.index(state) - 1) if state in WAY else 0]:
        session.receive(message, START)
    assert session.state is state
    session.take_outputs()
    return side


LATER = START + 1
