"""Recognises a speaker by the timing of its frames, if neither a signature nor the ring identifies it. Sans-IO.

Every HELLO_S seconds, a speaker sends a hello: a signed gratuitous ARP request for its node's address. Some networks
strip the signature. Other hosts send gratuitous requests too, but rarely at that interval.
"""

from collections import OrderedDict
from typing import Final

from announcer.layer2.segment.membertable import HELLO_S, UNHEARD_S
from announcer.layer2.segment.sender import GREET_ME
from announcer.layer2.wire.frame import BROADCAST, REQUEST, Said

SLOT_S: Final = 0.5
"""The time resolution for recognising a speaker by the regular interval of its gratuitous ARP requests.

A request may arrive one slot early or late. A shorter slot misses delayed requests, and a longer slot mistakes more
hosts for speakers.
"""
MAX_REMEMBERED: Final = 4_096
"""The most gratuitous ARP requests that are remembered. It bounds the memory that a flooding host can use up."""
_INTERVAL: Final = round(HELLO_S / SLOT_S)
_KEPT: Final = round(UNHEARD_S / SLOT_S)


class StrippedHellos:
    """Recognises speakers by the regular interval of their gratuitous ARP requests.

    Requests are remembered for UNHEARD_S. Times are monotonic seconds.
    """

    def __init__(self) -> None:
        self._frames: OrderedDict[tuple[int, bytes, int], bool] = OrderedDict()
        """Whether each recent gratuitous ARP seemed a speaker's, by interface, MAC and time slot, oldest first."""

    def hear(self, interface: int, frame: Said, now: float) -> bool:
        """Record an unknown host's unsigned frame. True if it is probably a speaker's periodic gratuitous ARP."""
        if (frame.operation, frame.destination, frame.target_ip) != (REQUEST, BROADCAST, frame.sender_ip):
            return False
        frames = self._frames
        mac = frame.sender_mac
        slot = int(now / SLOT_S)
        while frames and (len(frames) >= MAX_REMEMBERED or next(iter(frames))[2] < slot - _KEPT):
            frames.popitem(last=False)

        def earlier(hellos: int) -> set[bool | None]:
            return {frames.get((interface, mac, slot - hellos * _INTERVAL + off)) for off in (-1, 0, 1)}

        # This gratuitous ARP is taken for a speaker's periodic frame (a hello) if the same MAC sent a gratuitous ARP
        # one period (HELLO_S) ago. To tolerate loss, a recognised hello two or three periods ago is enough too. Exclude
        # the all-ones target MAC (GREET_ME), which other software often uses and periodic hellos do not.
        is_hello = frame.target_mac != GREET_ME and (earlier(1) != {None} or True in earlier(2) | earlier(3))
        frames[interface, mac, slot] = is_hello or frames.get((interface, mac, slot), False)
        return is_hello
