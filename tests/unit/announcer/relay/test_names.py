"""The set that repeats a map's keys."""

import sys

from announcer.relay.ruleset.elements import Change
from announcer.relay.ruleset.names import Names


def test_a_key_whose_next_hop_changes_stays_in_the_set():
    gone, changed, new = ((1).to_bytes(4, sys.byteorder) + bytes([198, 18, 1, last]) for last in range(3))
    change = Change("next_hops", False, [gone, changed], [(changed, bytes(4)), (new, bytes(4))])
    hops, keys = Names(lambda _: b"eth0").translate([change])
    assert [key[-1] for key in hops.delete] == [0, 1]
    assert [key[-1] for key, _ in hops.add] == [1, 2]
    assert (keys.delete, keys.add) == (hops.delete[:1], [(hops.add[1][0], b"")])
