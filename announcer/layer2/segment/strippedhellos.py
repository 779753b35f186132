"""Recognises a speaker by the interval of its hellos, if neither a signature nor the ring identifies it. Sans-IO.

Without its signature, a hello is an ordinary gratuitous ARP request. Hosts send those too, but rarely every HELLO_S.
"""

from collections import OrderedDict
from typing import Final

from announcer.layer2.segment.membertable import HELLO_S, UNHEARD_S
from announcer.layer2.segment.sender import GREET_ME
from announcer.layer2.wire.frame import BROADCAST, REQUEST, Said

SLOT_S: Final = 0.5
"""The time resolution for recognising unsigned hellos by their regular interval, which may be off by one slot.

A shorter slot misses delayed hellos, and a longer one mistakes more hosts for speakers.
"""
MAX_REMEMBERED: Final = 4_096
"""The most frames that are remembered. Any host can send more."""
_INTERVAL: Final = round(HELLO_S / SLOT_S)
_KEPT: Final = round(UNHEARD_S / SLOT_S)


class StrippedHellos:
    """The gratuitous ARP requests of the last UNHEARD_S. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._frames: OrderedDict[tuple[int, bytes, int], bool] = OrderedDict()
        """Whether each recent gratuitous ARP counted as a hello, by interface, MAC and arrival time, oldest first."""

    def hear(self, interface: int, frame: Said, now: float) -> bool:
        """Handle an unsigned frame of an unknown host. True if it is probably a speaker's periodic hello."""
        if (frame.operation, frame.destination, frame.target_ip) != (REQUEST, BROADCAST, frame.sender_ip):
            return False
        frames, mac, slot = self._frames, frame.sender_mac, int(now / SLOT_S)
        while frames and (len(frames) >= MAX_REMEMBERED or next(iter(frames))[2] < slot - _KEPT):
            frames.popitem(last=False)

        def earlier(hellos: int) -> set[bool | None]:
            return {frames.get((interface, mac, slot - hellos * _INTERVAL + off)) for off in (-1, 0, 1)}

        # The frame is a hello if its sender sent one like it an interval ago, or a recognised hello two or three
        # intervals ago. Exclude the target MAC GREET_ME, which other software often uses and periodic hellos do not.
        is_hello = frame.target_mac != GREET_ME and (earlier(1) != {None} or True in earlier(2) | earlier(3))
        frames[interface, mac, slot] = is_hello or frames.get((interface, mac, slot), False)
        return is_hello
