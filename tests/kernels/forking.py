"""Starts a module in a fork. Under emulation, a new interpreter's imports would take most of a case's time."""

import os
import runpy
import socket
import sys
import traceback

# The forks inherit these.
import announcer.layer2.process.loop
import announcer.relay.shell  # noqa: F401


def run_module(module: str, *arguments: str, link: socket.socket, descriptors: tuple[int, ...]) -> int:
    """As `python -m module`, with `link` as these descriptors. Returns the pid."""
    if pid := os.fork():
        link.close()
        return pid
    try:
        for descriptor in descriptors:
            os.dup2(link.fileno(), descriptor)
        os.closerange(3, os.sysconf("SC_OPEN_MAX"))
        sys.argv[1:] = arguments
        runpy.run_module(module, run_name="__main__")
    except BaseException:  # noqa: BLE001 - no code of the parent may run here
        traceback.print_exc()
        os._exit(1)
    os._exit(0)


def spawn(module: str) -> tuple[socket.socket, int]:
    """In the place of announcer.child.start.spawn."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK)
    return ours, run_module(module, link=theirs, descriptors=(0,))
