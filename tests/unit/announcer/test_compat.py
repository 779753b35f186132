"""The released encoders, under their old import paths, still work with their decoders."""

from importlib import import_module
from ipaddress import IPv4Address, IPv4Network

import pytest

from announcer.bfd.config import Key, SessionConfig
from announcer.bfd.table import SessionReport
from announcer.layer2 import messages as m

encoding = import_module("announcer.layer2.process.encoding")
lines = import_module("announcer.bfd.messages")
FOUR = b"abcd"
NETWORK = IPv4Network("198.18.0.0/16")


@pytest.mark.parametrize(
    ("name", "arguments", "keywords", "command"),
    [
        ("renew", (), {}, m.Renew(1, 2.0)),
        ("add", ([FOUR],), {"known": True, "turn": -3}, m.Add(1, 2.0, (FOUR,), True, -3)),
        ("remove", ([FOUR],), {}, m.Remove(1, 2.0, (FOUR,))),
        ("hand_over", ([FOUR],), {"to": b"efgh"}, m.HandOver(1, 2.0, b"efgh", (FOUR,))),
        ("introduce", ("n1", [b"key"]), {}, m.Introduce(1, 2.0, "n1", (b"key",))),
        ("members", ([FOUR],), {"alive": False, "left": True}, m.Members(1, 2.0, False, (FOUR,), True)),
        (
            "able",
            ([FOUR],),
            {"able": False, "prefixes": [NETWORK]},
            m.Able(1, 2.0, False, (FOUR,), (NETWORK,)),
        ),
        ("locate", ([("n1", FOUR)],), {"plain": True}, m.Locate(1, 2.0, True, (("n1", FOUR),))),
        ("lose", ([FOUR],), {}, m.Lose(1, 2.0, (FOUR,))),
        ("repeat", ([FOUR],), {}, m.Repeat(1, 2.0, (FOUR,))),
        ("confine", ([FOUR], ["eth0"]), {}, m.Confine(1, 2.0, (FOUR,), frozenset({"eth0"}))),
        ("ask", (b"efgh", FOUR), {}, m.Ask(1, 2.0, b"efgh", FOUR)),
        ("pace", (500,), {}, m.Pace(1, 2.0, 500)),
        ("ping", ([NETWORK],), {}, m.Ping(1, 2.0, False, (NETWORK,))),
    ],
)
def test_commands(name, arguments, keywords, command):
    frame = getattr(encoding, f"encode_{name}")(*arguments, epoch=1, at=2.0, **keywords)
    if isinstance(frame, list):
        (frame,) = frame
    if isinstance(frame, tuple):
        frame, items = frame
        assert items == [FOUR]
    arrived = encoding.decode_command(frame)
    assert (type(arrived), arrived) == (type(command), command)


def test_events_sessions_and_reports():
    events = [m.Withdrawn(IPv4Address(FOUR))]
    assert encoding.decode_events(*encoding.encode_events(events)) == events
    key = Key("198.18.0.1", vrf="a\tb\n")
    for sessions in ({}, {key: SessionConfig(multihop=True)}):
        assert lines.decode_sessions(lines.encode_sessions(sessions)) == sessions
    assert lines.decode_report(lines.encode_report(SessionReport(key, sent=3))) == SessionReport(key, sent=3)
