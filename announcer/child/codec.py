"""Encodes typed messages as frames. The layout is derived from the annotations of their NamedTuples.

A frame holds messages of one type: the type's number, their count, and one column for each field. Columns leave the
loops to `struct`, so thousands of messages are cheap. Both ends run the same build, so the layout has no version.

A child parses packets from the network, so its frames are not trusted. Decoding builds only the declared types, and
takes memory in proportion to the frame's size. `marshal` and `pickle` promise neither. msgspec would add to each
child's memory, and a child that starts without Python's module `site` may not find it. Handwritten `struct` layouts
for all messages would take about 540 lines.
"""

import struct
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from enum import Enum
from functools import partial
from itertools import accumulate, chain, groupby, pairwise, repeat
from operator import methodcaller
from typing import (
    Annotated,
    Any,
    Final,
    NamedTuple,
    Protocol,
    get_args,
    get_origin,
    get_type_hints,
)

from announcer.errors import MessageError

MAX_FRAME: Final = 65_536
"""Bytes of the longest frame; far below the send buffer of a Unix socket (212,992 by default)."""

_MAX_BATCH: Final = 2_048
"""The most messages in one frame. This many typical events fit into MAX_FRAME without splitting the batch."""
_HEADER: Final = struct.Struct("=BH")


class Adapter(NamedTuple):
    """Converts a type that the codec does not support to the supported type `wire` (`dump`), and back (`load`).

    `load` raises ValueError for a bad value.
    """

    wire: object
    dump: Callable[[Any], Any]
    load: Callable[[Any], Any]


class _Reader:
    """The part of a frame that is not decoded yet."""

    def __init__(self, frame: bytes) -> None:
        self.frame = frame
        self.offset = _HEADER.size


class _Column(Protocol):
    """An encoder and decoder for a sequence of values of one type. Every value takes at least one byte.

    Implementations use `__slots__` to save memory, because the responder process creates hundreds of them.
    """

    def write(self, values: Sequence[Any]) -> bytes: ...

    def read(self, reader: _Reader, count: int) -> Sequence[Any]: ...


class Codec[Message]:
    """The codec of `messages`: a NamedTuple, or a union of them. Raises TypeError for a field that it cannot encode.

    A field is an int (64 bits, signed), float, bool, bytes, str, Enum, tuple, frozenset, Mapping, NamedTuple, or a
    type in `adapters`. `Annotated[T, allowed]` limits the value of an int, or the length of anything else.
    """

    def __init__(self, messages: object, adapters: Mapping[object, Adapter] | None = None) -> None:
        self._types: tuple[Any, ...] = get_args(messages) or (messages,)
        self._columns = [_column(kind, adapters or {}) for kind in self._types]
        self._flat = {
            number: struct.Struct(_HEADER.format + codes)
            for number, column in enumerate(self._columns)
            if isinstance(column, _Rows) and (codes := column.codes())
        }
        """Precompiled structs for frames with a single, purely numeric message, by the index of the message's type.

        This fast path covers most of the messages that idle processes exchange.
        """

    def encode_one(self, message: Message) -> bytes:
        """Encode one message as one frame. Raises MessageError if that is impossible."""
        number = self._types.index(type(message))
        if (layout := self._flat.get(number)) is not None:
            try:
                return layout.pack(number, 1, *message)  # type: ignore[misc]  # a message is a tuple
            except struct.error:
                pass  # `_frames` below fails too, and raises MessageError.
        return self._frames(number, (message,))[0]

    def encode(self, messages: Iterable[Message]) -> list[bytes]:
        """Encode messages as frames, in order. Consecutive messages of one type share frames.

        Raises MessageError if a single message exceeds the frame size.
        """
        frames = []
        for kind, run in groupby(messages, type):
            batch = list(run)
            for start in range(0, len(batch), _MAX_BATCH):
                frames += self._frames(self._types.index(kind), batch[start : start + _MAX_BATCH])
        return frames

    def decode(self, frame: bytes) -> Sequence[Message]:
        """Decode the messages of a frame, at least one. Raises MessageError, and nothing else, for a bad frame."""
        if frame and (layout := self._flat.get(frame[0])) is not None and len(frame) == layout.size:
            values = layout.unpack(frame)
            if values[1] == 1:
                return [tuple.__new__(self._types[values[0]], values[2:])]
        reader = _Reader(frame)
        try:
            number, count = _HEADER.unpack_from(frame)
            messages: Sequence[Message] = self._columns[number].read(reader, count)
        except (struct.error, LookupError, ValueError) as error:
            raise MessageError(f"a frame of {len(frame)} bytes: {error}") from None
        if not messages or reader.offset != len(frame):
            raise MessageError(f"a frame of {len(frame)} bytes has {count} messages in {reader.offset} bytes")
        return messages

    def _frames(self, number: int, batch: Sequence[Message]) -> list[bytes]:
        try:
            frame = _HEADER.pack(number, len(batch)) + self._columns[number].write(batch)
        except struct.error as error:
            raise MessageError(f"{type(batch[0]).__name__} cannot be encoded: {error}") from None
        if len(frame) <= MAX_FRAME:
            return [frame]
        if len(batch) == 1:
            raise MessageError(f"{type(batch[0]).__name__} of {len(frame)} bytes does not fit a frame")
        half = len(batch) // 2
        return self._frames(number, batch[:half]) + self._frames(number, batch[half:])


def _column(kind: Any, adapters: Mapping[object, Adapter]) -> _Column:
    origin = get_origin(kind)
    arguments = get_args(kind)
    of = partial(_column, adapters=adapters)
    if kind in adapters:
        wire, dump, load = adapters[kind]
        return _Converted(of(wire), dump, load)
    if kind in _SCALARS:
        return _SCALARS[kind]
    if origin is Annotated:
        return _Limited(of(arguments[0]), arguments[1], int if arguments[0] is int else len)
    if origin is Mapping:
        return _Converted(_Lists(_Rows(map(of, arguments), tuple)), lambda values: values.items(), dict)
    if origin is frozenset or (origin is tuple and arguments[-1] is ...):
        return _Converted(_Lists(of(arguments[0])), tuple, origin)
    if origin is tuple:
        return _Rows(map(of, arguments), tuple)
    if isinstance(kind, type) and issubclass(kind, Enum):
        members = tuple(kind)
        return _Converted(_Numbers("B"), members.index, members.__getitem__)
    if getattr(kind, "_fields", None):
        return _Rows(map(of, get_type_hints(kind, include_extras=True).values()), kind)
    raise TypeError(f"a message cannot hold {kind}: give its codec an Adapter")


class _Numbers:
    """Encodes a sequence of numbers that share one format character of `struct`."""

    __slots__ = ("_one", "code")

    def __init__(self, code: str) -> None:
        self.code = code
        self._one = struct.Struct(f"={code}")

    def write(self, values: Sequence[Any]) -> bytes:
        return self._layout(len(values)).pack(*values)

    def read(self, reader: _Reader, count: int) -> Sequence[Any]:
        layout = self._layout(count)
        values = layout.unpack_from(reader.frame, reader.offset)
        reader.offset += layout.size
        return values

    def _layout(self, count: int) -> struct.Struct:
        return self._one if count == 1 else struct.Struct(f"={count}{self.code}")


class _Bytes:
    """Encodes a sequence of byte strings: first all lengths, then all contents."""

    def write(self, values: Sequence[Any]) -> bytes:
        return _LENGTHS.write(list(map(len, values))) + b"".join(values)

    def read(self, reader: _Reader, count: int) -> Sequence[Any]:
        lengths = _LENGTHS.read(reader, count)
        # No bounds check is needed here, because `Codec.decode` rejects an offset beyond the end of the frame.
        start = reader.offset
        reader.offset = reader.offset + sum(lengths)
        return _cut(reader.frame, lengths, start)


class _Lists:
    """Encodes a sequence of variable-length collections: first all lengths, then all items."""

    __slots__ = ("_item",)

    def __init__(self, item: _Column) -> None:
        self._item = item

    def write(self, values: Sequence[Any]) -> bytes:
        return _LENGTHS.write(list(map(len, values))) + self._item.write(list(chain.from_iterable(values)))

    def read(self, reader: _Reader, count: int) -> Sequence[Any]:
        lengths = _LENGTHS.read(reader, count)
        return _cut(self._item.read(reader, sum(lengths)), lengths, 0)


class _Rows:
    """Encodes a sequence of fixed-length tuples column by column, one column for each field."""

    __slots__ = ("_fields", "_kind")

    def __init__(self, fields: Iterable[_Column], kind: type[tuple[Any, ...]]) -> None:
        self._fields = tuple(fields)
        self._kind = kind

    def codes(self) -> str:
        """The format of one row for `struct`. Empty unless all fields are numbers."""
        codes = [field.code for field in self._fields if isinstance(field, _Numbers)]
        return "".join(codes) if len(codes) == len(self._fields) else ""

    def write(self, values: Sequence[Any]) -> bytes:
        columns = zip(self._fields, zip(*values, strict=True), strict=False)
        return b"".join([field.write(column) for field, column in columns])

    def read(self, reader: _Reader, count: int) -> Sequence[Any]:
        columns = []
        for field in self._fields:
            column = field.read(reader, count)
            columns.append(column)
        rows = zip(*columns, strict=True)
        return list(map(tuple.__new__, repeat(self._kind), rows))


class _Converted:
    """Encodes values by converting them to another type with `dump`, and decodes them with `load`."""

    __slots__ = ("_dump", "_load", "_wire")

    def __init__(self, wire: _Column, dump: Callable[[Any], Any], load: Callable[[Any], Any]) -> None:
        self._wire = wire
        self._dump = dump
        self._load = load

    def write(self, values: Sequence[Any]) -> bytes:
        return self._wire.write(list(map(self._dump, values)))

    def read(self, reader: _Reader, count: int) -> Sequence[Any]:
        return list(map(self._load, self._wire.read(reader, count)))


class _Limited:
    """Wraps an encoder so that decoding rejects a value unless `measure(value)` is in `allowed`."""

    __slots__ = ("_allowed", "_measure", "_wire")

    def __init__(self, wire: _Column, allowed: Container[int], measure: Callable[[Any], int]) -> None:
        self._wire = wire
        self._allowed = allowed
        self._measure = measure

    def write(self, values: Sequence[Any]) -> bytes:
        return self._wire.write(values)

    def read(self, reader: _Reader, count: int) -> Sequence[Any]:
        values = self._wire.read(reader, count)
        for size in set(map(self._measure, values)):
            if size not in self._allowed:
                raise ValueError(f"{size} is not in {self._allowed}")
        return values


def _cut(whole: Sequence[Any], lengths: Sequence[int], first: int) -> Sequence[Any]:
    if len(lengths) == 1:
        return [whole[first : first + lengths[0]]]
    return [whole[start:end] for start, end in pairwise(accumulate(lengths, initial=first))]


_LENGTHS: Final = _Numbers("H")
_SCALARS: Final[dict[type, _Column]] = {
    int: _Numbers("q"),
    float: _Numbers("d"),
    bool: _Numbers("?"),
    bytes: _Bytes(),
    str: _Converted(_Bytes(), methodcaller("encode", "utf-8", "backslashreplace"), bytes.decode),
}
