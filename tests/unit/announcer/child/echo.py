"""A child for the tests of the supervisor. It answers each Say with a Heard, unless the text is an order."""

import os
import select
import signal
import sys
from typing import NamedTuple

from announcer.child.channel import Channel
from announcer.child.codec import Codec
from announcer.child.setup import inherited_link, setup
from announcer.child.start import RESTARTED


class Say(NamedTuple):
    text: str


class Heard(NamedTuple):
    text: str
    pid: int
    restarted: bool


SAYS = Codec(Say)
HEARDS = Codec(Heard)


def main():
    link = inherited_link()
    setup(link, name="vipring-echo", capabilities=())
    channel = Channel(link, HEARDS, SAYS)
    while True:
        select.select([channel], [channel] if channel.congested else [], [])
        channel.flush()
        try:
            messages = channel.read()
        except EOFError:
            return 5
        for (text,) in messages:
            channel.send(Heard(text[:20], os.getpid(), RESTARTED in sys.argv))
            if text == "farewell":
                return 0
            if text == "garbage":
                os.write(link.fileno(), b"\xff\xff\xff")
            if text == "hang":
                signal.pause()


if __name__ == "__main__":
    sys.exit(main())
