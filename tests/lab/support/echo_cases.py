"""The ring's ICMP socket on the real kernel.

Each case needs namespaces of its own: `python -m tests.lab.support.echo_cases NAME`.
"""

import socket
from ipaddress import ip_address

from announcer.echo import EchoSocket
from announcer.relay.probes import Kind, Probe
from announcer.relay.probesocket import ProbeSocket
from tests.lab.support.relay.relay_cases import Cases
from tests.lab.support.relay.relay_hosts import PATIENCE_S, QUIET_S, VERSIONS, Network, packed, readable

CASES = Cases()
case = CASES.add
PORT = 7946


def received(echoes: EchoSocket, seconds: float = PATIENCE_S) -> list:
    return echoes.receive() if readable([echoes], seconds) else []


@case
def replies_and_refusals_reach_only_their_own_socket():
    a, b = Network(2).nodes
    for version in VERSIONS:
        own = a.address[version]
        other = str(ip_address(b.address[version]))
        with a.entered():
            echoes = EchoSocket(own, PORT)
            relay = ProbeSocket(version)
        for nonce in (b"12345678", bytes(8), b"\xff" * 8):
            echoes.send(other, nonce)
            assert received(echoes) == [(other, nonce)]
        assert not readable([relay], QUIET_S)
        relay.send(Probe(Kind.ECHO, packed(other), 1))
        assert readable([relay], PATIENCE_S)
        assert not readable([echoes], QUIET_S)
        for port, expected in ((PORT + 1, []), (PORT, [(other, None)])):
            with a.socket(version, socket.SOCK_DGRAM) as ring:
                ring.bind((own, port))
                ring.sendto(b"?", (other, PORT))
                assert received(echoes, PATIENCE_S if expected else QUIET_S) == expected
        echoes.send(b.address[10 - version], b"12345678")
        assert received(echoes, QUIET_S) == [], "an address of the other family stays unanswered"


if __name__ == "__main__":
    CASES.main()
