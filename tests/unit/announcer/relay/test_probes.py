"""Only the echo of one's own probe counts as an answer."""

from ipaddress import ip_address

import pytest

from announcer.relay import probes
from announcer.relay.probes import Kind, Probe

TOKEN = bytes(range(8))


@pytest.mark.parametrize("kind", [Kind.ECHO, Kind.PROOF])
@pytest.mark.parametrize("host", ["198.18.0.2", "2001:2::2"])
def test_answers(host, kind):
    node = ip_address(host)
    probe = Probe(kind, node.packed, 65_535)
    requests = probes.requests(probe, 7, TOKEN)
    echoes = [bytes([probes.ECHO_REPLY[node.version]]) + request[1:] for request in requests]
    reply = echoes[-1].replace(Kind.PROOF.value, probes.PROVEN)
    assert probes.decode(reply, node.version, TOKEN) == probe
    assert probes.decode(reply, node.version, bytes(8)) is None
    for other in {*echoes, *requests, *(reply[:length] for length in range(len(reply)))} - {reply}:
        assert probes.decode(other, node.version, TOKEN) is None


@pytest.mark.parametrize(("network", "header"), [("198.18.0.", 20), ("2001:2::", 40)])
def test_a_path_proof_is_answered_only_by_the_rules(network, header):
    own, node, source = (ip_address(f"{network}{host}") for host in (1, 2, 3))
    probe = Probe(Kind.PATH, node.packed, 5, source=source.packed)
    request = probes.path_probe(probe, own.packed, 7, TOKEN)[header:]
    echo = bytes([probes.ECHO_REPLY[node.version]]) + request[1:]
    assert probes.decode(echo, node.version, TOKEN) is None
    assert probes.decode(echo.replace(Kind.PATH.value, probes.PROVEN), node.version, TOKEN) == probe
