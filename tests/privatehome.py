"""A pytest plugin that lets root run the tests in a checkout below another user's private home directory.

The speaker's child processes drop root's capabilities, and then import modules. They cannot pass a directory of mode
0700 that belongs to somebody else. So the tests get a mount namespace, in which an open directory with the same
subdirectories covers each such one. The machine's own directories do not change.
"""

import contextlib
import os
import stat
from pathlib import Path

from chaos.lab import kernel
from chaos.lab.pods.images import needed_paths
from tests.namespaces import own_mounts


def pytest_configure() -> None:
    parents = sorted({parent for path in needed_paths() for parent in path.parents})
    if os.geteuid() != 0 or not (closed := [each for each in parents if _is_closed(each.stat())]):
        return
    # Where mounts are refused, no lab can run either.
    with contextlib.suppress(PermissionError):
        own_mounts()
        for directory in closed:
            _cover(directory)
        os.chdir(Path.cwd())


def _is_closed(status: os.stat_result) -> bool:
    return status.st_uid != 0 and not status.st_mode & stat.S_IXOTH


def _cover(directory: Path) -> None:
    covered = os.open(directory, kernel.O_PATH)
    try:
        names = [entry.name for entry in directory.iterdir() if os.path.isdir(entry)]
        kernel.mount("tmpfs", str(directory), "tmpfs", data="mode=0755")
        for name in names:
            (directory / name).mkdir()
            source = f"/proc/self/fd/{covered}/{name}"
            kernel.mount(source, str(directory / name), flags=kernel.MS_BIND | kernel.MS_REC)
    finally:
        os.close(covered)
