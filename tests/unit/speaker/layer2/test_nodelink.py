"""A node that has lost the link with its own address keeps no address of that subnet on another."""

from ipaddress import ip_interface

import pytest

from announcer.layer2.messages import InterfacesChanged, PortsChanged
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.ports import Port, PortState
from tests.unit.speaker.states import MEMBERS, layer2, state

CABLE = InterfaceView(2, "eth0", bytes(6), (ip_interface("198.18.0.11/16"),))
WIFI = InterfaceView(3, "wlan0", bytes(6), (ip_interface("198.18.2.11/16"),))


@pytest.mark.parametrize(
    ("left", "alone", "lost"),
    [
        (WIFI, False, ["198.18.0.0/16"]),
        (WIFI, True, []),
        (CABLE, False, []),
        (CABLE._replace(index=4, name="br0"), False, []),
    ],
    ids=["cable pulled", "single node", "Wi-Fi gone", "moved to a bridge"],
)
def test_what_is_given_up(left, alone, lost):
    made = state()
    announcer = layer2(made)
    if alone:
        made.decider.remove_node("n2")
    announcer.heard(InterfacesChanged((CABLE, WIFI)))
    announcer.set_members(MEMBERS.values())
    announcer.heard(InterfacesChanged((left,)))
    gone = WIFI if left == CABLE else CABLE
    announcer.heard(PortsChanged((Port(gone.name, state=PortState.FILTERED),)))
    assert not announcer.links().lost
    announcer.heard(PortsChanged((Port(gone.name, state=PortState.LOST),)))
    assert list(map(str, announcer.links().lost)) == lost
    announcer.heard(InterfacesChanged((CABLE, WIFI)))
    assert not announcer.links().lost
