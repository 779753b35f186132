"""The source ports of a drill's requests."""

import socket

import pytest

from vipring.drill.ports import SourcePorts


@pytest.mark.system
def test_no_port_is_used_twice_although_each_is_free_again():
    ports = SourcePorts()
    used = []
    for _ in range(3000):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
            ports.bind(sock)
            used.append(sock.getsockname()[1])
    assert len(set(used)) == len(used)
