"""Starts the relay's process. Imports very little, because the responder is forked later and would inherit it."""

from typing import TYPE_CHECKING

from announcer.child import privileges, start

if TYPE_CHECKING:
    from announcer.child.channel import Link


def launch(*, fork: bool = False) -> tuple[Link, int] | None:
    """Start the relay's process and return its socket and pid, or None without NET_ADMIN. Raises OSError.

    With `fork`, the child shares memory with the caller, which must not have started threads or imported large
    modules.
    """
    if not privileges.holds("NET_ADMIN"):
        return None
    return start.fork(_main) if fork else start.spawn("announcer.relay")


def _main(link: Link) -> int:
    """The forked child. Returns its exit status."""
    from announcer.relay.shell import main

    main(link)
    return 0
