"""A log of bounded size, kept as JSON so that serving it costs only a copy. Pure."""

from collections import deque
from dataclasses import dataclass, field
from typing import Final

import msgspec

from speaker.journal.entries import AddressEntry, NodeEntry, Part, UnannouncedEntry

CHUNK_BYTES: Final = 8 * 1024
"""The oldest entries are dropped in pieces of this size."""
PART_BYTES: Final = 48 * 1024
"""The soft size limit of one log's part of a response: no further chunk is added once it is reached."""

_ENCODER: Final = msgspec.json.Encoder()


@dataclass(slots=True)
class _Chunk:
    """Consecutive JSON entries, numbered from `first`, each preceded by a newline.

    `latest` is their newest timestamp.
    """

    first: int
    data: bytes | bytearray = field(default_factory=bytearray)
    latest: float = 0.0


class Log:
    """Numbered entries. Beyond `limit` bytes, the oldest are dropped."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._chunks = deque([_Chunk(0)])
        self._size = 0
        self._count = 0
        self._since = 0.0

    def add(self, entry: AddressEntry | NodeEntry | UnannouncedEntry) -> None:
        """Append an entry."""
        chunk = self._chunks[-1]
        line = b"\n" + _ENCODER.encode(entry)
        chunk.data += line
        chunk.latest = max(chunk.latest, entry.at)
        self._count += 1
        self._size += len(line)
        if len(chunk.data) >= CHUNK_BYTES:
            chunk.data = bytes(chunk.data)
            self._chunks.append(_Chunk(self._count))
        while self._size > self._limit:
            oldest = self._chunks.popleft()
            self._size -= len(oldest.data)
            self._since = max(self._since, oldest.latest)

    def read(self, start: int) -> Part[msgspec.Raw]:
        """The entries from number `start` on, or from the oldest that is left."""
        first = min(max(start, self._chunks[0].first), self._count)
        ends = [*(chunk.first for chunk in self._chunks), self._count][1:]
        lines: list[bytes | bytearray] = []
        size = 0
        for chunk, end in zip(self._chunks, ends, strict=True):
            if end > first and size < PART_BYTES:
                lines += chunk.data.split(b"\n")[1 + max(0, first - chunk.first) :]
                size += len(chunk.data)
        entries = msgspec.Raw(b"[" + b",".join(lines) + b"]")
        return Part(first, self._since, first + len(lines) < self._count, entries)
