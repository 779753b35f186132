"""Another BGP speaker on the node, in the kernel's table of connections."""

import contextlib
import socket
from ipaddress import ip_address

import pytest

from announcer.bgp.session import Changed, State
from announcer.bgp.wire.notification import Cease, cease
from speaker.bgp.colocated import SEEN, SUSPECTED, explained, speaks

HEADER = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n"
REST = "00000000:00000000 00:00000000 00000000     0        0 4711 1 0000000000000000 20 4 30 10 -1\n"
"""All that follows the state; the inode is 4711."""
LOCAL, PEER = "0B0012C6", "010012C6"
MAPPED = "0000000000000000FFFF0000"
SIX, SIX_PEER = "02000120000000000000000002000000", "02000120000000000000000001000000"


@pytest.mark.parametrize(
    ("line", "found"),
    [
        (f"{LOCAL}:8F35 {PEER}:00B3 01", True),
        (f"{LOCAL}:00B3 {PEER}:AD14 01", True),
        (f"{MAPPED}{LOCAL}:00B3 {MAPPED}{PEER}:AD14 01", True),
        (f"{LOCAL}:8F35 {PEER}:00B3 06", False),
        (f"{LOCAL}:8F35 {PEER}:01BB 01", False),
        (f"0C0012C6:8F35 {PEER}:00B3 01", False),
        (f"{LOCAL}:8F35 020012C6:00B3 01", False),
    ],
    ids=["called", "was called", "in the table of IPv6", "over", "no BGP", "another source", "another peer"],
)
def test_only_a_session_from_the_same_address_counts(line, found):
    table = f"{HEADER}   0: {line} {REST}"
    here, there = ip_address("198.18.0.11"), ip_address("198.18.0.1")
    assert speaks(table, here, there, 179, {"1"}) is found
    assert not speaks(table, here, there, 179, {"4711"}), "our own connection"


def test_ipv6_and_a_peer_on_this_node():
    table = f"{HEADER}   0: {SIX}:8F35 {SIX_PEER}:00B3 01 {REST}"
    here, there = ip_address("2001:2::2"), ip_address("2001:2::1")
    assert speaks(table, here, there, 179, ())
    itself = f"{HEADER}   0: 0100007F:00B3 0100007F:8F35 01 {REST}"
    assert not speaks(itself, ip_address("127.0.0.1"), ip_address("127.0.0.1"), 179, ())


@pytest.mark.system
def test_a_failure_names_what_the_kernel_or_the_peer_knows():
    here, there = ip_address("127.0.0.1"), ip_address("127.0.0.2")
    closed = Changed(State.IDLE, State.ESTABLISHED, "the peer closed the connection")
    collision = Changed(State.IDLE, State.OPEN_CONFIRM, f"the peer said: {cease(Cease.COLLISION)}")
    assert explained(closed, "", here, there, 179) == closed
    assert explained(collision, "", here, there, 179).reason == f"{collision.reason}; {SUSPECTED}"
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(socket.create_server(("127.0.0.2", 0)))
        stack.enter_context(socket.create_connection(server.getsockname(), source_address=("127.0.0.1", 0)))
        port = server.getsockname()[1]
        assert explained(closed, "", here, there, port) == closed, "our own socket is no other speaker"


def test_the_other_speaker_is_seen_late_and_told_once(monkeypatch):
    here = ip_address("198.18.0.11")
    there = ip_address("198.18.0.1")
    why = "the peer closed the connection"
    line = f"   0: {LOCAL}:8F35 {PEER}:00B3 01 {REST}"
    tables = [[], [line], [], []]
    monkeypatch.setattr("speaker.bgp.colocated._tables", lambda: tables.pop(0))
    error = ""
    told = []
    for change in (
        Changed(State.IDLE, State.ESTABLISHED, why),
        Changed(State.CONNECT, State.IDLE),
        Changed(State.OPEN_SENT, State.CONNECT),
        Changed(State.IDLE, State.OPEN_SENT, why),
        Changed(State.IDLE, State.ESTABLISHED, why),
        Changed(State.IDLE, State.ESTABLISHED),
    ):
        told.append(explained(change, error, here, there, 179).reason)
        error = told[-1] or error
    assert told == [why, f"{why}; {SEEN}", "", f"{why}; {SEEN}", why, ""]
