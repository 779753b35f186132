"""The file of `doctor --bundle` and `--from`: JSON in gzip."""

from __future__ import annotations

import gzip
import os
import zlib
from pathlib import Path
from typing import Any, Final

import msgspec

from cluster.text import shown
from vipring.health.snapshot import Snapshot
from vipring.timeline.journals import Journals

FORMAT: Final = "vipring-bundle"
VERSION: Final = 1
MOST_BYTES: Final = 512 * 2**20
_GZIP: Final = b"\x1f\x8b"


class BundleError(Exception):
    """A bundle cannot be read or written; the text is one line for the user."""


class _Header(msgspec.Struct, frozen=True, kw_only=True):
    format: str = ""
    version: int = 0


class Bundle(_Header, frozen=True, kw_only=True):
    """A bug report. `written_by` is the command's version, and `journals` are what `timeline --from` reads.

    `objects` are the configuration, Pods and Services. `logs` are by Pod, and `left_out` says what could not be read, and why.
    """

    format: str = FORMAT
    version: int = VERSION
    written_by: str = ""
    snapshot: Snapshot
    journals: Journals = Journals()
    objects: list[dict[str, Any]] = []
    logs: dict[str, list[str]] = {}
    left_out: dict[str, str] = {}


def write(path: Path, bundle: Bundle) -> None:
    """Save a bundle. A new file is for the user alone. Raises BundleError."""
    data = gzip.compress(msgspec.json.encode(bundle), compresslevel=6)
    try:
        with open(path, "wb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            file.write(data)
    except OSError as error:
        raise BundleError(f"{path}: {error.strerror}") from None


def read(path: Path) -> Bundle:
    """A saved bundle, also one that was unpacked. Raises BundleError."""
    allowed = "allowed: a file from `vipring doctor --bundle`"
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
        header = msgspec.json.decode(data, type=_Header)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        header = _Header()
    if header.format != FORMAT:
        raise BundleError(f"{path}: not a bundle; {allowed}")
    if header.version != VERSION:
        raise BundleError(
            f"{path}: a bundle of version {header.version}; this vipring reads version {VERSION}"
        )
    try:
        return msgspec.json.decode(data, type=Bundle)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise BundleError(f"{path}: the file is damaged: {shown(str(error))}") from None
