"""The code with which a session reports why it does not come up."""

import errno
from ipaddress import IPv4Address
from random import Random

import pytest

from announcer.bgp.faults import ConnectError, Fault, of_error
from announcer.bgp.outgoing import Outgoing
from announcer.bgp.session import CONNECT_WAIT_S, Changed, PeerConfig, Session
from announcer.bgp.wire.framing import encode_notification
from announcer.bgp.wire.notification import Cease, Code, Notification, cease
from announcer.bgp.wire.opening import Open


def calling(**settings):
    session = Session(PeerConfig(my_as=64512, peer_as=64500, **settings), Outgoing(), rng=Random(1))
    session.start(0.0)
    return session


def connected():
    session = calling()
    session.connected({}, IPv4Address("198.18.0.11"), 0.0)
    return session


def fault_of(session):
    return [
        output.fault for output in session.take_outputs() if isinstance(output, Changed) and output.reason
    ][-1]


@pytest.mark.parametrize(
    ("notification", "fault"),
    [
        (Notification(Code.OPEN, 2), Fault.WRONG_MY_ASN),
        (Notification(Code.OPEN, 6), Fault.HOLD_TIME),
        (cease(Cease.REJECTED), Fault.UNKNOWN_NEIGHBOUR),
        (cease(Cease.TOO_MANY_PREFIXES), Fault.TOO_MANY_PREFIXES),
        (Notification(99, 99), Fault.OTHER),
    ],
)
def test_a_routers_notification_also_explains_the_next_connection_that_it_closes(notification, fault):
    session = connected()
    session.receive(encode_notification(notification), 1.0)
    assert fault_of(session) is fault
    session.handle_timer(session.next_deadline())
    session.connected({}, IPv4Address("198.18.0.11"), 9.0)
    session.closed("the peer closed the connection", 9.0)
    assert fault_of(session) is fault


def test_an_unexpected_as_number_is_the_peers():
    session = connected()
    session.receive(Open(asn=1, hold_time_s=90, router_id=IPv4Address(9)).encode(), 1.0)
    assert fault_of(session) is Fault.WRONG_PEER_ASN


@pytest.mark.parametrize(("signed", "fault"), [(True, Fault.WRONG_PASSWORD), (False, Fault.NO_ANSWER)])
def test_a_timeout_may_be_a_password(signed, fault):
    session = calling(signed=signed)
    session.handle_timer(CONNECT_WAIT_S)
    assert fault_of(session) is fault


@pytest.mark.parametrize(
    ("error", "fault"),
    [
        (OSError(errno.ECONNREFUSED, ""), Fault.CONNECTION_REFUSED),
        (OSError(errno.EHOSTUNREACH, ""), Fault.NO_ROUTE),
        (ConnectError("eth1 is down", Fault.INTERFACE), Fault.INTERFACE),
        (OSError("something else"), Fault.OTHER),
    ],
)
def test_a_failed_connection_attempt(error, fault):
    session = calling()
    session.refused("why", 1.0, of_error(error))
    assert fault_of(session) is fault
