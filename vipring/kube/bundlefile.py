"""The file of `doctor --bundle` and `--from`: JSON in gzip."""

import codecs
import errno
import gzip
import io
import os
import re
import sys
import zlib
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from datetime import UTC, datetime
from pathlib import Path
from typing import IO, Final, override

import msgspec

from cluster.text import shown
from vipring import manifests
from vipring.savedtext import encoding_of

FORMAT: Final = "vipring-bundle"
VERSION: Final = 1
EXAMPLE: Final = Path("example")
"""With `--from example`, the bundle of a power cut that ships with vipring is read, unless a file has this name."""
MOST_BYTES: Final = 192 * 2**20
"""The maximum size of a support bundle after decompression."""
MOST_MEMORY: Final = 380 * 2**20
"""The memory limit for a decompressed bundle and its decoded parts. The interpreter needs about 70 MiB more."""
LARGE: Final = "VIPRING_LARGE_BUNDLE"
"""The environment variable that lifts the memory limit and allows bundles up to _LARGE_BYTES."""
_LARGE_BYTES: Final = 512 * 2**20
_COST: Final = {b"{": 1000, b"[": 200, b",": 60}
"""The estimated bytes of memory per decoded JSON object, array and value, including data derived from them."""
_CHUNK: Final = 2**20
_WIDE: Final = re.compile(rb"\\u(?!00)")
_ALLOWED: Final = "allowed: a file of `vipring doctor --bundle`"
_UNDECODABLE: Final = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)
_GZIP: Final = b"\x1f\x8b"


class BundleError(Exception):
    """A bundle cannot be read or written; the text is one line for the user."""


class Header(msgspec.Struct, frozen=True, kw_only=True):
    """The fields that identify a file as a support bundle, and its format version."""

    format: str = ""
    version: int = 0


def write(path: Path, bundle: Header) -> None:
    """Save a support bundle. A new file gets mode 0600. Raises BundleError."""
    data = gzip.compress(msgspec.json.encode(bundle), compresslevel=6)
    try:
        with open(path, "wb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            file.write(data)
    except OSError as error:
        raise BundleError(f"{path}: {error.strerror}") from None


def read[T](path: Path, model: type[T]) -> T:
    """The parts of a bundle that the Struct `model` requires; the path - is standard input. Raises BundleError.

    The file may have been unpacked, and saved with a byte order mark or as UTF-16.
    """
    try:
        data = _unpacked(path)
    except (gzip.BadGzipFile, EOFError, zlib.error) as error:
        raise BundleError(f"{path}: the file is damaged: {error}") from None
    except UnicodeError:
        raise BundleError(f"{path}: it is not a support bundle; {_ALLOWED}") from None
    except OSError as error:
        raise BundleError(f"{path}: {error.strerror}") from None
    # `model` is a Struct class, but its type variable does not tell mypy so.
    fields = [*msgspec.structs.fields(Header), *msgspec.structs.fields(model)]  # type: ignore[arg-type]
    wanted = {field.name for field in fields}
    undecoded = msgspec.defstruct("Parts", [(name, msgspec.Raw, msgspec.Raw()) for name in wanted])
    try:
        parts = msgspec.structs.asdict(msgspec.json.decode(data, type=undecoded))
    except _UNDECODABLE:
        raise BundleError(f"{path}: it is not a support bundle; {_ALLOWED}") from None
    left = MOST_MEMORY - len(data)
    for part in (memoryview(part) for part in parts.values() if not os.environ.get(LARGE)):
        for at in range(0, len(part), _CHUNK):
            left -= _memory(bytes(part[at : at + _CHUNK]))
            if left < 0:
                raise BundleError(
                    f"{path}: too large: it would take more than 500 MB of memory; {LARGE}=1 allows that"
                )
    return _decoded(path, data, model, _header(parts))


def _unpacked(path: Path) -> bytearray:
    """Read a bundle, decompress it if needed, and return its JSON as UTF-8."""
    if path == EXAMPLE and (path.is_dir() or not path.exists()):
        path = manifests.path("example-bundle.json.gz")
    with nullcontext(sys.stdin.buffer) if str(path) == "-" else path.open("rb") as file:
        stream = _Peeked(file)
        if stream.start.startswith(_GZIP):
            stream = _Peeked(gzip.GzipFile(fileobj=stream))
        decoder = codecs.getincrementaldecoder(encoding_of(stream.start))()
        data = bytearray()
        most = _LARGE_BYTES if os.environ.get(LARGE) else MOST_BYTES
        while chunk := stream.read(_CHUNK):
            data += decoder.decode(chunk).encode()
            if len(data) > most:
                raise BundleError(
                    f"{path}: larger than {most >> 20} MiB; allowed: {_LARGE_BYTES >> 20} MiB with {LARGE}=1"
                )
        return data


class _Peeked(io.BytesIO):
    """Wraps a stream to show its first two bytes in `start` without consuming them.

    A pipe's `peek` may give just one.
    """

    def __init__(self, rest: IO[bytes] | gzip.GzipFile) -> None:
        self.start = rest.read(2)
        self._rest = rest
        super().__init__(self.start)

    @override
    def read(self, size: int | None = -1, /) -> bytes:
        start = super().read(size)
        return start + self._rest.read(-1 if size is None or size < 0 else size - len(start))


def _memory(json: bytes) -> int:
    """An estimate of the bytes that this JSON takes when it is decoded."""
    # Estimate the memory for objects, arrays and values by counting "{", "[" and ",". Before a backslash, these are
    # inside a string and create no object. The text itself costs more if it is not ASCII, because Python may then store
    # a whole string with four bytes per character.
    marks = sum(cost * (json.count(mark) - json.count(mark + b"\\")) for mark, cost in _COST.items())
    return marks + len(json) * (2 if json.isascii() and not _WIDE.search(json) else 5)


def _header(parts: dict[str, msgspec.Raw]) -> Header:
    try:
        return Header(
            format=msgspec.json.decode(parts["format"], type=str),
            version=msgspec.json.decode(parts["version"] or b"0", type=int),
        )
    except _UNDECODABLE:
        return Header()


def _decoded[T](path: Path, data: bytearray, model: type[T], header: Header) -> T:
    if header.format == FORMAT and header.version != VERSION:
        raise BundleError(
            f"{path}: a bundle of version {header.version}; this vipring reads version {VERSION}"
        )
    try:
        return msgspec.json.decode(data, type=model)
    except _UNDECODABLE as error:
        if header.format != FORMAT:
            raise BundleError(f"{path}: it is not a support bundle; {_ALLOWED}") from None
        raise BundleError(f"{path}: the file is damaged: {shown(str(error))}") from None


@contextmanager
def evaluating(path: Path) -> Iterator[None]:
    """Convert exceptions from processing a bundle's well-typed but inconsistent data into BundleError.

    A schema cannot check that an index exists or that a sum is a valid date, so the processing is the check.
    """
    try:
        yield
    except (
        ArithmeticError,
        AssertionError,
        LookupError,
        OSError,
        StopIteration,
        TypeError,
        ValueError,
    ) as error:
        # Of OSErrors, only EOVERFLOW points to the bundle: the C library uses it for a time that is out of range.
        if isinstance(error, OSError) and error.errno != errno.EOVERFLOW:
            raise
        why = shown(f"{type(error).__name__}: {error}")
        raise BundleError(f"{path}: the file is inconsistent ({why}); {_ALLOWED}, unchanged") from None


def require_date(seconds: float) -> None:
    """Raises ValueError unless these seconds since 1970 are a date that can be printed."""
    if not 0 <= seconds < datetime(9999, 1, 1, tzinfo=UTC).timestamp():
        raise ValueError(f"{seconds:g} is not a time")
