"""Which gratuitous ARP requests are taken for a speaker's hellos."""

import pytest

from announcer.layer2.segment.strippedhellos import StrippedHellos
from announcer.layer2.wire.frame import BROADCAST, REQUEST, Said

MAC = b"\x02\x00\x00\x00\x00\x01"
OWN = bytes((198, 18, 0, 1))
HELLO = Said(BROADCAST, MAC, REQUEST, MAC, OWN, bytes(6), OWN)


@pytest.mark.parametrize(
    ("frame", "times", "hellos"),
    [
        (HELLO, [0, 30.2, 60.3], [30.2, 60.3]),
        (HELLO, [0, 7, 30], [30]),
        (HELLO, [0, 30, 120], [30, 120]),
        (HELLO, [0, 60, 120], []),
        (HELLO._replace(target_mac=BROADCAST), [0, 30, 60], []),
        (HELLO._replace(sender_ip=bytes(4)), [0, 30, 60], []),
    ],
    ids=["periodic", "an extra hello", "two lost", "another rhythm", "other software", "probes"],
)
def test_only_the_rhythm_of_hellos_counts(frame, times, hellos):
    heard = StrippedHellos()
    for at in times:
        assert bool(heard.hear(1, frame, at)) == (at in hellos), at
