"""The file of `doctor --bundle` and `--from`: JSON in gzip."""

from __future__ import annotations

import gzip
import os
import zlib
from pathlib import Path
from typing import Final, TypeVar

import msgspec

from cluster.text import shown

T = TypeVar("T")

FORMAT: Final = "vipring-bundle"
VERSION: Final = 1
MOST_BYTES: Final = 512 * 2**20
_GZIP: Final = b"\x1f\x8b"


class BundleError(Exception):
    """A bundle cannot be read or written; the text is one line for the user."""


class Header(msgspec.Struct, frozen=True, kw_only=True):
    """What tells a bundle from another file."""

    format: str = ""
    version: int = 0


def write(path: Path, bundle: Header) -> None:
    """Save a bundle. A new file is for the user alone. Raises BundleError."""
    data = gzip.compress(msgspec.json.encode(bundle), compresslevel=6)
    try:
        with open(path, "wb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            file.write(data)
    except OSError as error:
        raise BundleError(f"{path}: {error.strerror}") from None


def read(path: Path, model: type[T]) -> T:
    """The parts of a bundle that `model` requires. The file may have been unpacked. Raises BundleError."""
    allowed = "allowed: a file of `vipring doctor --bundle`"
    try:
        with path.open("rb") as file:
            data = (gzip.GzipFile(fileobj=file) if file.peek(2).startswith(_GZIP) else file).read(
                MOST_BYTES + 1
            )
    except (gzip.BadGzipFile, EOFError, zlib.error) as error:
        raise BundleError(f"{path}: the file is damaged: {error}") from None
    except OSError as error:
        raise BundleError(f"{path}: {error.strerror}") from None
    if len(data) > MOST_BYTES:
        raise BundleError(f"{path}: larger than {MOST_BYTES >> 20} MiB; {allowed}")
    try:
        header = msgspec.json.decode(data, type=Header)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        header = Header()
    if header.format == FORMAT and header.version != VERSION:
        raise BundleError(
            f"{path}: a bundle of version {header.version}; this vipring reads version {VERSION}"
        )
    try:
        return msgspec.json.decode(data, type=model)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        if header.format != FORMAT:
            raise BundleError(f"{path}: it is no such bundle; {allowed}") from None
        raise BundleError(f"{path}: the file is damaged: {shown(str(error))}") from None
