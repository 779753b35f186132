"""Starts a child process. It gets one end of a socket pair, and calls `announcer.child.setup.setup` with it first.

A forked child keeps every module that was loaded before the fork, so this one imports next to nothing. It uses
`_socket`, the compiled half of `socket`: the other half brings enumerations and `selectors`, 0.25 MB with those of
`signal`.
"""

import _socket as socket
import gc
import os
import sys
from collections.abc import Callable, Sequence

RESTARTED = "--restarted"
"""The command line flag that a child gets when it replaces one that died."""


def fork(main: Callable[[socket.socket], int]) -> tuple[socket.socket, int]:
    """Fork a child that runs `main` and exits with its return value. Raises OSError.

    Returns the parent's socket and the child's pid. Call it before threads are started and large modules imported. As
    that holds only at startup, a forked child that dies cannot be replaced.
    """

    def start(theirs: socket.socket) -> int:
        # Exempt the existing objects from garbage collection. It writes to them, which would end the copy-on-write
        # sharing of their pages after the fork.
        gc.freeze()
        pid = os.fork()
        if pid:
            return pid
        status = 1
        try:
            status = main(theirs)
        except Exception as error:  # noqa: BLE001 - printed as in a spawned child
            sys.excepthook(type(error), error, error.__traceback__)
        finally:
            # Exit without unwinding, so that the forked child never returns into the parent's code.
            os._exit(status)

    return _start_connected(start)


def spawn(module: str, *, restarted: bool = False) -> tuple[socket.socket, int]:
    """Run `python -m module` with one end of a socket pair as its standard input. Raises OSError.

    Returns the parent's socket and the child's pid. Unlike `fork`, it is safe to call at any time.
    """
    return _start_connected(lambda theirs: spawn_on(theirs, module, [RESTARTED] if restarted else []))


def spawn_on(theirs: socket.socket, module: str, arguments: Sequence[str]) -> int:
    """Run `python -m module` with the socket `theirs` as its standard input. Returns the child's pid."""
    # Without the site module (-S) Python starts in a third of the time, and loads nothing that .pth files name.
    command = [sys.executable, "-S", "-P", "-m", module, *arguments]
    environment = os.environ | {"PYTHONPATH": __file__.rsplit(os.sep, 3)[0]}
    as_input = (os.POSIX_SPAWN_DUP2, theirs.fileno(), 0)
    return os.posix_spawn(sys.executable, command, environment, file_actions=[as_input])


def socket_pair() -> tuple[socket.socket, socket.socket]:
    """The two ends of a channel. Raises OSError."""
    return socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK)


def _start_connected(start: Callable[[socket.socket], int]) -> tuple[socket.socket, int]:
    ours, theirs = socket_pair()
    try:
        pid = start(theirs)
    except OSError:
        ours.close()
        raise
    finally:
        theirs.close()
    return ours, pid
