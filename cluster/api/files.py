"""Reads credential files that may be rotated at run time: tokens, CAs and certificates."""

from pathlib import Path

from cluster.errors import CredentialsError

_MAX_FILE_BYTES = 4 * 2**20

Stamp = tuple[int, int, int]


def stamp(path: Path) -> Stamp:
    """Return a file's inode, size and mtime, which show whether it has changed. Raises OSError."""
    stat = path.stat()
    return stat.st_ino, stat.st_size, stat.st_mtime_ns


def may_exist(path: Path) -> bool:
    """Whether a file is not known to be missing. `Path.exists` also says no if it is not allowed to look."""
    try:
        path.stat()
    except OSError as error:
        return not isinstance(error, FileNotFoundError | NotADirectoryError)
    return True


def read_bytes(path: Path) -> bytes:
    """The content of a credentials file, at most 4 MiB of it. Raises OSError."""
    with path.open("rb") as file:
        return file.read(_MAX_FILE_BYTES)


def cannot_read(path: Path, error: Exception) -> CredentialsError:
    """The error that says which file failed and why."""
    reason = error.strerror if isinstance(error, OSError) and error.strerror else str(error)
    return CredentialsError(f"{path}: cannot be read: {reason}")
