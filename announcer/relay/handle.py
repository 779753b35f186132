"""The speaker's end of the relay's process."""

from announcer.child.channel import Link
from announcer.child.handle import Child
from announcer.relay.messages import Command, Event
from announcer.relay.protocol import COMMANDS, EVENTS


def attach(link: Link, pid: int) -> Child[Command, Event]:
    """Wrap the socket and pid that `launch.launch` returns in a handle for exchanging messages with the relay."""
    return Child(link, pid, COMMANDS, EVENTS)
