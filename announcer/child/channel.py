"""One end of the connection between the speaker and a child: a SOCK_SEQPACKET socket pair, one frame a packet."""

import os
from collections import deque
from collections.abc import Sequence
from typing import Protocol

from announcer.child.codec import MAX_FRAME, Codec


class Link(Protocol):
    """One non-blocking end of the socket pair between the speaker and a child process."""

    def fileno(self) -> int:
        """The socket's file descriptor."""

    def close(self) -> None:
        """Close the socket."""


class Channel[Sent, Received]:
    """Sends and receives messages without blocking. Of more than `backlog` queued frames, the oldest are dropped."""

    def __init__(
        self, link: Link, sends: Codec[Sent], receives: Codec[Received], *, backlog: int | None = None
    ) -> None:
        self._link = link
        self._sends = sends
        self._receives = receives
        self._queue: deque[bytes] = deque(maxlen=backlog)

    def fileno(self) -> int:
        """The descriptor to poll."""
        return self._link.fileno()

    @property
    def congested(self) -> bool:
        """Whether frames are queued. Call `flush` when the descriptor is writable, or some time later."""
        return bool(self._queue)

    def send(self, *messages: Sent) -> None:
        """Send messages after those that are queued, and queue what the socket does not take."""
        self._queue += self._sends.encode(messages)
        self.flush()

    def try_send(self, message: Sent) -> bool:
        """Send a message ahead of the queue, or not at all. False if the socket is full."""
        return self._write(self._sends.encode_one(message))

    def flush(self) -> bool:
        """Send as many queued frames as the socket takes. True if none is left."""
        while self._queue:
            written = self._write(self._queue[0])
            if not written:
                break
            self._queue.popleft()
        return not self._queue

    def read(self) -> Sequence[Received]:
        """The messages of the next frame, or none if no frame waits.

        Raises EOFError after the other end's last frame, and MessageError for a bad frame.
        """
        try:
            frame = os.read(self.fileno(), MAX_FRAME)
        except BlockingIOError:
            return ()
        except ConnectionResetError:
            # Read again: Linux raises ECONNRESET once if the other end closed with unread data, but the frames that the
            # other end sent remain readable.
            return self.read()
        if not frame:
            raise EOFError
        return self._receives.decode(frame)

    def _write(self, frame: bytes) -> bool:
        try:
            os.write(self.fileno(), frame)
        except ConnectionError:
            pass  # The other end has closed, so drop the frame. `read` will raise EOFError.
        except OSError:
            return False
        return True
