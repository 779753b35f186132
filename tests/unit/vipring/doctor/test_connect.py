"""The connections of `doctor --connect`, against listeners on loopback."""

import socket

import anyio
import pytest

from vipring.doctor.connect import connect_all
from vipring.health.inspection import Connection, NodeTrial

pytestmark = pytest.mark.system
OPEN = "127.0.0.1"
SHUT = "127.0.0.2"


def test_every_try_of_a_spread_address_and_of_its_nodes_is_counted():
    with socket.create_server((OPEN, 0), backlog=128) as server, socket.socket() as deaf:
        port = server.getsockname()[1]
        deaf.bind((SHUT, port))
        shares = (
            NodeTrial(node="n1", address=OPEN, tries=5),
            NodeTrial(node="n2", address=SHUT, tries=5),
            NodeTrial(node="n3"),
        )
        wanted = [
            Connection(address=each, port=port, node_address=OPEN, node_port=port, shares=shares, repeats=3)
            for each in (OPEN, SHUT)
        ]
        done = anyio.run(connect_all, wanted, lambda _: None)
    assert [(each.outcome, each.failures, each.node_outcome) for each in done] == [
        ("connected", 0, None),
        ("refused", 4, "connected"),
    ]
    assert [[one.failures for one in each.shares] for each in done] == [[0, 5, 0]] * 2


def test_only_a_failure_is_followed_by_the_other_nodes_and_notes_the_source():
    with socket.create_server((OPEN, 0)) as server, socket.socket() as deaf:
        port = server.getsockname()[1]
        deaf.bind((SHUT, port))
        others = (NodeTrial(node="n2", address=SHUT, tries=1), NodeTrial(node="n3", address=OPEN, tries=1))
        wanted = [
            Connection(address=each, port=port, node_address=SHUT, node_port=port, others=others)
            for each in (OPEN, SHUT)
        ]
        opened, refused = anyio.run(connect_all, wanted, lambda _: None)
    assert (opened.others, opened.source) == ((), "")
    assert ([each.failures for each in refused.others], refused.source) == ([1, 0], OPEN)
