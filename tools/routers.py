"""Unpacks the current FRR and BIRD into the cache, and prints the directory of their programs.

Labs and tests take the routers that they find first in PATH:

    PATH=$(.venv/bin/python -m tools.routers):$PATH make test-bgp
"""

import sys
from pathlib import Path
from typing import Final

from tools.debian import PackageError, find, programs, write_starter

SUITE: Final = "forky"
_PACKAGES: Final = ("frr", "bird3")
_FRR_DAEMONS: Final = ("zebra", "bfdd", "bgpd")
_PROGRAMS: Final = (*_FRR_DAEMONS, "vtysh", "bird", "birdc")
_WITH_MODELS: Final = (
    """unshare --mount sh -ec 'mount --bind "$0" /usr/share; exec "$@"' "$root/usr/share" """
)
"""FRR's daemons read their YANG models from a fixed path."""


def current() -> Path:
    """The directory of the programs. Delete its parent to get Debian's latest update. Raises PackageError."""
    return programs("routers", SUITE, _PACKAGES, _write_starters)


def _write_starters(root: Path) -> None:
    for name in _PROGRAMS:
        program = find(root, f"*bin/{name}", f"lib*/frr/{name}")
        write_starter(root, program, "libfrr", _WITH_MODELS if name in _FRR_DAEMONS else "")


if __name__ == "__main__":
    try:
        print(current())
    except PackageError as error:
        sys.exit(str(error))
