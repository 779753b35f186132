"""The messages between the speaker and BFD's process. The speaker sends all sessions, and the process sends Reports."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from announcer.bfd.config import Key, SessionConfig
from announcer.bfd.table import SessionReport
from announcer.child.codec import Codec


class Wanted(NamedTuple):
    """One desired BFD session, which takes effect at the next `Commit` message.

    Each session is a separate message, so that the frame size does not limit their number.
    """

    key: Key
    config: SessionConfig


class Commit(NamedTuple):
    """Replace all sessions with those that were sent since the last Commit."""

    sessions: int


Command = Wanted | Commit

COMMANDS: Final = Codec[Command](Command)
REPORTS: Final = Codec[SessionReport](SessionReport)


def commands_for(sessions: Mapping[Key, SessionConfig]) -> list[Command]:
    """The commands that replace all sessions with these."""
    return [*map(Wanted._make, sessions.items()), Commit(len(sessions))]
