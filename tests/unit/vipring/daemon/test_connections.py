"""Which connection to a resident process is ended, and who may read what."""

from ipaddress import ip_network

import pytest
from starlette.requests import Request

from vipring.daemon.connections import Use, is_own, worst
from vipring.daemon.login import Login


def test_the_address_with_most_connections_loses_its_idlest():
    uses = [
        Use("198.18.0.1", own=False, served=False, since=1.0),
        Use("198.18.0.2", own=False, served=False, since=5.0),
        Use("198.18.0.2", own=False, served=False, since=4.0),
        Use("198.18.0.2", own=False, served=True, since=2.0),
    ]
    assert worst(uses) == 2


def test_the_node_itself_loses_its_connections_last():
    own = [Use("198.18.0.11", own=True, served=False, since=float(at)) for at in range(60)]
    assert worst([*own, Use("198.18.0.1", own=False, served=True, since=99.0)]) == 60
    assert worst(own) == 0


@pytest.mark.parametrize(
    ("client", "server", "own"),
    [
        ("127.0.0.1", "127.0.0.1", True),
        ("::1", "::1", True),
        ("198.18.0.11", "198.18.0.11", True),
        ("::ffff:198.18.0.11", "::ffff:198.18.0.11", True),
        ("::ffff:127.0.0.1", "::ffff:127.0.0.1", True),
        ("198.18.0.12", "198.18.0.11", False),
        ("", "", False),
    ],
)
def test_the_node_itself(client, server, own):
    assert is_own(client, server) is own


def request_from(client):
    scope = {
        "type": "http",
        "client": (client, 1),
        "server": ("198.18.0.11", 7472),
        "headers": [],
        "query_string": b"",
    }
    return Request(scope)


def test_networks_that_may_read():
    networks = [ip_network("198.18.0.0/30"), ip_network("2001:2::/64")]
    read = {
        client: Login(status_from=networks).refusal(request_from(client), "/status") is None
        for client in ("198.18.0.1", "::ffff:198.18.0.1", "2001:2::5", "198.18.0.4", "2001:2:0:1::5")
    }
    assert read == {
        "198.18.0.1": True,
        "::ffff:198.18.0.1": True,
        "2001:2::5": True,
        "198.18.0.4": False,
        "2001:2:0:1::5": False,
    }
