"""The speaker's handle of a child process: its channel, the detection of its exit, and its stop."""

import os
import signal
import time
from typing import Final

from announcer.child.channel import Channel, Link
from announcer.child.codec import Codec
from announcer.errors import MessageError

STOP_S: Final = 1.0
"""How long a child may take to exit before it is killed."""
_MESSAGES_A_CALL: Final = 1_024


class Child[Sent, Received](Channel[Sent, Received]):
    """A child from announcer/child/start.py. Wait until `fileno()` is readable, call `receive`, then check `ended`."""

    def __init__(self, link: Link, pid: int, sends: Codec[Sent], receives: Codec[Received]) -> None:
        super().__init__(link, sends, receives)
        self.pid = pid
        """The child's process ID, or 0 if no process has been started."""
        self.ended = False
        """Whether the process is gone and was reaped. `fileno()` is then -1."""
        self.status: int | None = None
        """The child's exit status: negative for a signal, None while it runs or if unknown."""
        self.bad_frame = ""
        """The decoding error for which the child was killed, or "" if it sent no invalid frame."""

    def receive(self) -> list[Received]:
        """What the child sent, oldest first. A long backlog takes several calls. Never raises."""
        messages: list[Received] = []
        try:
            while not self.ended and len(messages) < _MESSAGES_A_CALL:
                frame = self.read()
                if not frame:
                    break
                messages += frame
        except EOFError, OSError:
            self.stop()
        except MessageError as error:
            self.bad_frame = str(error)
            self.stop(grace_s=0)
        return messages

    def hang_up(self) -> None:
        """Close the channel, which asks the child to exit."""
        self._link.close()

    def stop(self, grace_s: float = STOP_S) -> None:
        """Close the channel, wait for the child to exit, and kill it after `grace_s`. A second call does nothing."""
        if not self.ended:
            self.ended = True
            self.hang_up()
            # Skip pid 0 (no child was started), which `waitpid` and `kill` would apply to the whole process group.
            self.status = reap(self.pid, grace_s) if self.pid else None


def running(pid: int) -> bool:
    """Whether a child has not exited yet."""
    try:
        return not os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return False


def reap(pid: int, grace_s: float = STOP_S) -> int | None:
    """Wait for a child, and kill it after `grace_s`.

    Returns its exit status: negative for a signal, None if unknown.
    """
    # Polls, because pidfd_open is missing before Linux 5.3, under some seccomp profiles and in some builds of Python.
    deadline = time.monotonic() + grace_s
    while running(pid) and time.monotonic() < deadline:
        time.sleep(0.001)
    try:
        if running(pid):
            os.kill(pid, signal.SIGKILL)
        return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    except ChildProcessError, ProcessLookupError:
        return None
