"""Makes a daemon's imports cheap in CPU time and memory (docs/decisions/138-python-3-15.md)."""

import gc
import sys
from typing import Final

_OWN_PACKAGES: Final = frozenset(
    {"announcer", "cluster", "controller", "election", "gossip", "reporter", "speaker", "vipring"}
)


def make_imports_cheap() -> None:
    """Make the libraries' own imports lazy (PEP 810), and pause the garbage collector during the start.

    Call it after the child processes are forked, because they would inherit both.
    """
    gc.disable()
    # anyio needs it to renew a rejected token, which must work without a free file descriptor.
    import queue  # noqa: F401

    sys.set_lazy_imports_filter(_is_library)
    sys.set_lazy_imports("all")


def tune_garbage_collector() -> None:
    """Start the garbage collector again, and exempt the imported modules from it, because they live for ever.

    That shortens a full collection, which stalls the event loop for about 50 ms with 5000 Services. The imports'
    0.3 MB of garbage stays too, because collecting it would take a thirtieth of the start.
    """
    gc.freeze()
    gc.enable()


def _is_library(importer: str | None, *_: object) -> bool:
    return importer is not None and importer.partition(".")[0] not in _OWN_PACKAGES
