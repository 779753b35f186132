"""Loads the code of BGP and BFD when the configuration first has a peer, to save memory until then."""

import sys
from collections.abc import Callable
from functools import partial
from importlib import import_module
from typing import Final

MODULES: Final = (
    "announcer.bgp.wire.notification",
    "announcer.bgp.wire.framing",
    "announcer.bgp.wire.prefixes",
    "announcer.bgp.wire.attributes",
    "announcer.bgp.wire.opening",
    "announcer.bgp.wire.received",
    "announcer.bgp.wire.routes",
    "announcer.bgp.outgoing",
    "announcer.bgp.ownaddresses",
    "announcer.bgp.backoff",
    "announcer.bgp.faults",
    "announcer.bgp.session",
    "announcer.bgp.interfaces",
    "announcer.bgp.unnumbered",
    "announcer.bgp.neighbour",
    "announcer.bgp.shell",
    "announcer.bfd.config",
    "announcer.bfd.packet",
    "announcer.bfd.session",
    "announcer.bfd.table",
    "announcer.bfd.protocol",
    "announcer.bfd.handle",
    "announcer.bfd.shell",
    "speaker.bgp.colocated",
    "speaker.bgp.sessions",
    "speaker.bgp.peer",
    "speaker.bgp.logevents",
    "speaker.bgp.bfd",
    "speaker.bgp.reconcile",
)
"""The lazily imported BGP and BFD modules. Each is listed after the modules that it imports."""


def load(put: Callable[[Callable[[], None]], None], then: Callable[[], None]) -> None:
    """Import one BGP or BFD module per main loop iteration, and call `then` after the last.

    `put` queues a call for the main loop. Importing all modules at once would delay the heartbeats on a slow node.
    """
    missing = next((name for name in MODULES if name not in sys.modules), None)
    if missing is None:
        then()
    else:
        import_module(missing)
        put(partial(load, put, then))
