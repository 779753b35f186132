"""A file in memory, for libraries that read only files. A container's root is read-only."""

import os
from typing import BinaryIO
lazy import ctypes

_MFD_CLOEXEC = 1


def memory_file(name: str, content: bytes) -> BinaryIO:
    """An open file with this content, which others read as /proc/self/fd/N. Raises OSError."""
    file = os.fdopen(_create(name), "wb")
    file.write(content)
    file.flush()
    return file


def _create(name: str) -> int:
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name)
    # A Python that was built for an old C library, such as conda-forge's, lacks `os.memfd_create`.
    descriptor: int = ctypes.CDLL(None, use_errno=True).memfd_create(name.encode(), _MFD_CLOEXEC)
    if descriptor < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return descriptor
