"""Runs mypy for macOS and Windows over the modules that the command line can load there. `make lint` runs it.

mypy must be given each module by name. It hides the errors of those that it only imports, because the checkout is
installed in the virtual environment. Further arguments are passed on to mypy.
"""

import subprocess
import sys
from typing import Final

import grimp

_SYSTEMS: Final = ("darwin", "win32")
_PACKAGES: Final = (
    "announcer",
    "cluster",
    "controller",
    "election",
    "gossip",
    "reporter",
    "speaker",
    "vipring",
)
_ENTRY: Final = "vipring.__main__"
_DAEMONS: Final = "vipring.daemon.entry"
"""The command line imports this module only on Linux."""
_PORTABLE: Final = frozenset((
    "__future__", "base64", "bisect", "collections", "contextlib", "copy", "dataclasses", "datetime", "enum",
    "functools", "hashlib", "heapq", "ipaddress", "itertools", "json", "math", "operator", "random", "re",
    "statistics", "struct", "types", "typing",
))  # many short words  # fmt: skip
"""These parts of the standard library are alike on all systems.

Leaving out the modules that need no others saves time.
"""


def modules() -> list[str]:
    """The command line's modules that may depend on the system, including those that only functions import."""
    graph = grimp.build_graph(*_PACKAGES, include_external_packages=True, cache_dir=None)
    graph.remove_module(_DAEMONS)
    differing = sys.stdlib_module_names - _PORTABLE
    loaded = {_ENTRY, *graph.find_upstream_modules(_ENTRY)}
    return sorted(name for name in loaded if graph.find_modules_directly_imported_by(name) & differing)


def main() -> int:
    """Check for both systems; 1 if mypy reports an error for either."""
    arguments = [*sys.argv[1:], *(f"--module={name}" for name in modules())]
    failed = False
    for system in _SYSTEMS:
        print(f"mypy --platform {system}", flush=True)
        # The code behind a command's refusal is unreachable there.
        options = [f"--platform={system}", f"--cache-dir=.mypy_cache/{system}", "--no-warn-unreachable"]
        status = subprocess.call([sys.executable, "-m", "mypy", *options, *arguments])
        failed |= status != 0
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
