"""Checks at startup whether the container's security profile lets the process create Unix sockets.

It imports the C module `_socket`, which takes less memory than `socket`. The speaker loads this module before it
forks, and its child processes inherit all loaded modules (announcer/child/start.py).
"""

import _socket as socket
import sys


def refusal() -> str:
    """Return a one-line error, with any known remedy, if Unix sockets cannot be created. Empty if they can.

    asyncio's event loop needs a pair of Unix sockets, and so does each child process.
    """
    if sys.platform == "win32":
        return "Windows has no Unix sockets"
    try:
        pair = socket.socketpair(socket.AF_UNIX)
    except PermissionError as error:
        return (
            f"Unix sockets are refused ({error.strerror}), as by containerd's AppArmor profile on Linux 6.17: "
            "upgrade containerd, or set the Pod's securityContext.appArmorProfile.type=Unconfined "
            "(docs/reference/trouble.md#apparmor-and-selinux)"
        )
    except OSError as error:
        return f"cannot create a Unix socket: {error.strerror}"
    for each in pair:
        each.close()
    return ""
