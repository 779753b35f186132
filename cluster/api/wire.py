"""Decodes the Kubernetes API's JSON into Structs: list pages, watch events and v1.Status. Pure.

Error messages quote only a limited amount of the input.
"""

from collections.abc import Callable, Iterator
from typing import Protocol

import msgspec

from cluster.errors import BadResponseError
from cluster.objects import Identity, Object, ObjectMeta


class KubeObject(Protocol):
    """Anything with metadata."""

    @property
    def metadata(self) -> ObjectMeta:
        """metadata of the object."""
        ...


class Watchable(Protocol):
    """An object that a watch can cache. Its metadata needs only a key, a UID and a resourceVersion."""

    @property
    def metadata(self) -> Identity:
        """metadata of the object."""


type Read[T] = Callable[[msgspec.Raw], T | None]
"""Decodes an object, or returns None if it should not be cached. It may raise msgspec's errors."""

MAX_OBJECT_BYTES = 16 * 2**20
"""The size limit for one object as JSON. With a lower value, one object could block a list or a watch.

The API server stores at most 2 MiB in etcd, and JSON escapes can expand one byte, such as "<", to six.
"""
# A list with more pages is treated as endless. At 250 objects a page, this allows a million objects.
MAX_PAGES = 4000
_BYTES_PER_ITERATION = 128 * 2**10
"""How many bytes of a list page are decoded before yielding to the event loop.

With much more, a speaker would miss its heartbeats.
"""
_MAX_TEXT = 500
_UNDECODABLE = (msgspec.MsgspecError, UnicodeDecodeError, RecursionError)


class Skipped(msgspec.Struct, frozen=True):
    """An object that did not decode: `namespace/name`, if it has one, and what is wrong with it."""

    key: str
    error: str


class Page[T](msgspec.Struct, frozen=True):
    """One page of a list; `skipped` are the objects that did not decode.

    `next_limit` is the number of objects to ask for next at most, since a page must fit MAX_OBJECT_BYTES. It is 0 if
    unknown.
    """

    items: list[T]
    resource_version: str = ""
    continue_token: str = ""
    skipped: tuple[Skipped, ...] = ()
    next_limit: int = 0


class _ListMeta(Object, frozen=True):
    resource_version: str = ""
    continue_: str = msgspec.field(default="", name="continue")


class _List(msgspec.Struct, frozen=True):
    metadata: _ListMeta = _ListMeta()
    items: list[msgspec.Raw] | None = None


class _Named(msgspec.Struct, frozen=True):
    metadata: Identity = Identity()


class Status(Object, frozen=True):
    """A v1.Status: how the API server explains a refusal."""

    code: int = 0
    reason: str = ""
    message: str = ""


class WatchEvent(msgspec.Struct, frozen=True):
    """One line of a watch; `object` stays undecoded, since its kind depends on `type`."""

    type: str
    object: msgspec.Raw = msgspec.Raw(b"null")


def decoded[T](data: bytes | msgspec.Raw, model: type[T], what: str) -> T:
    """Decode JSON as the type `model`. Bad input raises a BadResponseError whose message begins with `what`."""
    return decoded_by(msgspec.json.Decoder(model), data, what)


def decoded_by[T](decoder: msgspec.json.Decoder[T], data: bytes | msgspec.Raw, what: str) -> T:
    """Decode JSON with an existing decoder, which halves the time for small values. Raises BadResponseError."""
    try:
        return decoder.decode(data)
    except _UNDECODABLE as error:
        raise BadResponseError(f"{what}: {one_line(str(error))}") from error


def read_or_skip[T](read: Read[T], raw: msgspec.Raw) -> T | Skipped | None:
    """Decode an object with `read`, or return a `Skipped` with the error if that fails."""
    try:
        return read(raw)
    except _UNDECODABLE as error:
        metadata = metadata_of(raw)
        return Skipped(metadata.key if metadata else "", f"{name_of(raw)}: {one_line(str(error))}")


def decode_in_batches[T](data: bytes, read: Read[T], what: str) -> Iterator[Page[T] | None]:
    """Decode a list page in steps. Yields None whenever the caller should let other tasks run, and the page last."""
    page = decoded_by(_LIST, data, what)
    items: list[T] = []
    skipped: list[Skipped] = []
    since_yield = 0
    for raw in page.items or ():
        since_yield += len(raw)
        if since_yield > _BYTES_PER_ITERATION:
            since_yield = len(raw)
            yield None
        found = read_or_skip(read, raw)
        if isinstance(found, Skipped):
            skipped.append(found)
        elif found is not None:
            items.append(found)
    # Size the next page to fill half of the byte limit, because its objects may be larger.
    fitting = max(1, len(page.items) * MAX_OBJECT_BYTES // (2 * len(data))) if page.items else 0
    yield Page(items, page.metadata.resource_version, page.metadata.continue_, tuple(skipped), fitting)


def next_limit[T](page: Page[T], limit: int) -> int:
    """Return the size of the next page: `limit`, or less if this page's objects were large."""
    return min(limit, page.next_limit or limit)


def decode_status(data: bytes) -> tuple[str, str]:
    """Return the reason and message of a v1.Status. For any other body, return "" and the start of its text."""
    try:
        status = msgspec.json.decode(data, type=Status)
    except _UNDECODABLE:
        return "", one_line(data[: 2 * _MAX_TEXT].decode("utf-8", "replace"))
    return one_line(status.reason), one_line(status.message)


_LIST = msgspec.json.Decoder(_List)
_NAMED = msgspec.json.Decoder(_Named)
WATCH_EVENT = msgspec.json.Decoder(WatchEvent)


def metadata_of(raw: msgspec.Raw) -> Identity | None:
    """Decode only an object's name, namespace, UID and resourceVersion. Returns None if even that fails."""
    try:
        return _NAMED.decode(raw).metadata
    except _UNDECODABLE:
        return None


def name_of(raw: msgspec.Raw) -> str:
    """Return the name of an undecodable object, for error messages."""
    metadata = metadata_of(raw)
    return one_line(metadata.key) if metadata and metadata.name else "object without a name"


def one_line(text: str) -> str:
    """The text in one printable line of at most 500 characters."""
    line = " ".join(text[: 2 * _MAX_TEXT].split())
    return "".join(c if c.isprintable() else "?" for c in line)[:_MAX_TEXT]
