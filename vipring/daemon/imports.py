"""Makes a daemon's imports cheap in CPU time and memory.

The libraries' imports become lazy, including those of the standard library, because a daemon uses few of them. That
saves a few MB in each daemon, and nearly all that it does use is still loaded during its start.

Our own imports are lazy only where they say `lazy`, because a late import could stall a speaker, or fail while the
node lacks file descriptors. The first scrape, HTTPS request, BGP peer and ConfigMap load such modules.

A library's rare path can still import a module late, and fail in that way, but no failover is known to import one.
A library may also not work with lazy imports. `truststore` does not, but the daemons never load it.
"""

import gc
import sys
from typing import Final

_OWN_PACKAGES: Final = frozenset(
    {"announcer", "cluster", "controller", "election", "gossip", "reporter", "speaker", "vipring"}
)
_SAYS_LAZY: Final = 1
"""The bit in the argument of the instruction IMPORT_NAME that the keyword `lazy` sets."""


def make_imports_cheap() -> None:
    """Make the libraries' own imports lazy (PEP 810), and pause the garbage collector during the start.

    Call it after the child processes are forked, because they would inherit both.
    """
    gc.disable()
    # anyio needs it to renew a rejected token, which must work without a free file descriptor.
    import queue  # noqa: F401, PLC0415  (at the top of this file, the forks would inherit it)

    sys.set_lazy_imports_filter(_may_be_lazy)
    sys.set_lazy_imports("all")


def tune_garbage_collector() -> None:
    """Start the garbage collector again, and exempt the imported modules from it, because they live for ever.

    That shortens a full collection, which stalls the event loop for about 50 ms with 5000 Services. The imports'
    0.3 MB of garbage stays too, because collecting it would take a thirtieth of the start.
    """
    gc.freeze()
    gc.enable()


def _may_be_lazy(importer: str | None, *_: object) -> bool:
    """Allow it for every import of a library, and for those of ours that say `lazy`."""
    if importer is not None and importer.partition(".")[0] not in _OWN_PACKAGES:
        return True
    # Python also asks about an import that says `lazy`, but does not pass that on. The running instruction has it.
    frame = sys._getframe(1)  # noqa: SLF001  (a documented function)
    return bool(frame.f_code.co_code[frame.f_lasti + 1] & _SAYS_LAZY)
