"""Which lost prefixes concern an interface that has a link-local address alone."""

from ipaddress import ip_interface, ip_network

import pytest

from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.selection import InterfaceSelection


@pytest.mark.parametrize(
    ("lost", "concerns"),
    [("::/0", True), ("2001:2::/64", True), ("2001:2:0:1::/120", False), ("0.0.0.0/0", False)],
)
def test_those_do_that_no_other_interface_has(lost, concerns):
    homes = InterfaceSelection(6)
    other = InterfaceView(3, "eth1", bytes(6), (ip_interface("2001:2:0:1::1/64"),))
    homes.use({3: other, 2: InterfaceView(2, "eth0", bytes(6), (ip_interface("fe80::1/64"),))})
    assert homes.is_in(2, [ip_network(lost)]) is concerns
