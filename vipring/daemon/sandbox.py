"""Finds out at the start whether the container's security profile lets a process work at all.

The speaker imports it before it forks, so it uses `_socket` (announcer/child/start.py).
"""

from __future__ import annotations

import _socket as socket


def refusal() -> str:
    """What the process is refused, and the way out, as one line; else empty.

    asyncio's event loop needs a pair of Unix sockets, and so does each child process.
    """
    try:
        pair = socket.socketpair(socket.AF_UNIX)
    except PermissionError as error:
        return (
            f"Unix sockets are refused ({error.strerror}), as by containerd's AppArmor profile on Linux 6.17: "
            "upgrade containerd, or set the Pod's securityContext.appArmorProfile.type=Unconfined "
            "(docs/trouble.md#apparmor-and-selinux)"
        )
    except OSError as error:
        return f"cannot create a Unix socket: {error.strerror}"
    for each in pair:
        each.close()
    return ""
