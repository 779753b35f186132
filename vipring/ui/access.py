"""Keeps the computer's other users out of the web page, whose port on loopback they can all reach.

The page's path begins with a random key, which is new for each run. These other ways were rejected:

* A cookie. Browsers send it to every port of 127.0.0.1, including another user's server.
* A key that is kept between runs. An open tab goes on asking after the command has ended, and would give the key to
  whoever listens on that port next.
* Checking only the owner of the client's socket. That works only on Linux, and `ssh -L` would admit every user of the
  other computer.
* A private file that redirects the browser, instead of the ticket. A browser in a sandbox, such as a snap, may not be
  allowed to read it.
"""

import os
import secrets
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

_SOCKET_TABLES: Final = (Path("/proc/net/tcp"), Path("/proc/net/tcp6"))


def _token() -> str:
    return secrets.token_hex(16)


@dataclass(slots=True)
class Access:
    """The secrets of one run. Each is the first part of a URL's path.

    `key` opens the page, and `ticket` leads to the key once. `--open` passes only the ticket to the browser, because
    other users can read a process's arguments.
    """

    key: str = field(default_factory=_token)
    ticket: str = field(default_factory=_token)
    _redeemed: bool = False

    def is_key(self, given: str) -> bool:
        """Return whether `given` is the key."""
        return secrets.compare_digest(given.encode(), self.key.encode())

    def redeem(self, given: str, client_port: int, server_port: int) -> bool:
        """Use up the ticket, and return whether the client with this connection may have the key."""
        if self._redeemed or not secrets.compare_digest(given.encode(), self.ticket.encode()):
            return False
        # Another user who has seen the browser's arguments may be quicker than the browser.
        if _is_of_another_user(client_port, server_port):
            return False
        self._redeemed = True
        return True


def _is_of_another_user(client_port: int, server_port: int) -> bool:
    """Return whether Linux lists the client's socket for a user who is neither this process's nor root.

    Under WSL, the socket of a browser on Windows is not listed, or is one of root's.
    """
    if sys.platform != "linux":
        return False
    owners = set()
    for table in _SOCKET_TABLES:
        try:
            rows = table.read_text(encoding="ascii").splitlines()[1:]
        except OSError:
            continue
        for row in rows:
            _, local, remote, _, _, _, _, uid, *_ = row.split()
            if local.endswith(f":{client_port:04X}") and remote.endswith(f":{server_port:04X}"):
                owners.add(int(uid))
    return not owners <= {0, os.geteuid()}
