"""The connections that a drill holds, against a port on loopback."""

import select
import socket
import struct
import time
from contextlib import ExitStack

import pytest

from vipring.drill.connections import COUNT, OpenConnections
from vipring.drill.target import DrillPort
from vipring.drill.watch import STEADY_S

pytestmark = pytest.mark.system

IP_MINTTL = 21
"""With 255, a socket drops all ordinary packets, like a proxy that has forgotten the connection."""


def test_a_reset_breaks_a_connection_and_an_orderly_close_does_not_count():
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        OpenConnections("127.0.0.1", DrillPort(listener.getsockname()[1], "TCP")) as held,
    ):
        held.open()
        assert held.outcome() == (COUNT, 0)
        for linger in (1, 0):
            with listener.accept()[0] as accepted:
                accepted.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", linger, 0))
        for each in held._sockets[:2]:
            assert select.select([each], [], [], 10)[0]
        assert held.outcome() == (COUNT - 2, 1)


def test_a_connection_that_hangs_is_broken_before_a_drill_can_end():
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        OpenConnections("127.0.0.1", DrillPort(listener.getsockname()[1], "TCP")) as held,
        ExitStack() as accepted,
    ):
        held.open()
        for _ in range(2):
            deaf = accepted.enter_context(listener.accept()[0])
            deaf.setsockopt(socket.IPPROTO_IP, IP_MINTTL, 255)
        # The kernel sends the keepalives, so a busy machine does not delay them.
        deadline = time.monotonic() + STEADY_S
        while time.monotonic() < deadline and held.outcome().broken < 2:
            select.select(held._sockets, [], [], 0.1)
        assert held.outcome() == (COUNT - 2, 2)
