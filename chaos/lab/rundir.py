"""The directory of a running lab, and what is left of those that were killed."""

import contextlib
import fcntl
import shutil
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

_PREFIX = "vipring-lab-"
_LOCK = "lock"
_ABANDONED_AFTER_S = 60.0


@contextlib.contextmanager
def run_dir(given: Path | None) -> Iterator[Path]:
    """The run directory, locked while we live so that `sweep` knows which are abandoned; removed at the end."""
    if given is not None:
        given.mkdir(mode=0o755, parents=True)
        path = given
    else:
        path = Path(tempfile.mkdtemp(prefix=_PREFIX))
        # Containers with a uid of their own write their files below it.
        path.chmod(0o755)
    try:
        with (path / _LOCK).open("wb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield path.resolve()
    finally:
        shutil.rmtree(path, ignore_errors=True)


def sweep() -> None:
    """Remove run directories whose lab and launcher were both killed."""
    for path in Path(tempfile.gettempdir()).glob(f"{_PREFIX}*"):
        with contextlib.suppress(OSError), (path / _LOCK).open("rb") as lock:
            if time.time() - path.stat().st_mtime < _ABANDONED_AFTER_S:
                continue  # perhaps not locked yet
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            shutil.rmtree(path, ignore_errors=True)
