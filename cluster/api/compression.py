"""Decompresses a gzip response in small pieces, so that the caller can enforce a size limit and yield between them.

Pure.
"""

import zlib
from collections.abc import Iterator
from typing import Final

from cluster.errors import BadResponseError

PIECE_BYTES: Final = 256 * 2**10
"""The largest piece of output. A single chunk from the network can expand a thousandfold."""
_GZIP_FORMAT: Final = 16 + zlib.MAX_WBITS


class GzipDecoder:
    """Decodes one gzip member (RFC 1952). Both methods raise BadResponseError, whose message begins with `what`."""

    def __init__(self, what: str) -> None:
        self._what = what
        self._stream = zlib.decompressobj(_GZIP_FORMAT)

    def feed(self, chunk: bytes) -> Iterator[bytes]:
        """Decompress the next chunk of the stream, and yield the output in pieces of at most PIECE_BYTES."""
        while chunk:
            try:
                piece = self._stream.decompress(chunk, PIECE_BYTES)
            except zlib.error as error:
                raise BadResponseError(f"{self._what}: the answer is not valid gzip: {error}") from error
            if self._stream.unused_data:
                raise BadResponseError(f"{self._what}: the answer has data after the end of its gzip stream")
            yield piece
            chunk = self._stream.unconsumed_tail

    def finish(self) -> None:
        """Check at the end of the response that the gzip stream was complete."""
        if not self._stream.eof:
            raise BadResponseError(f"{self._what}: the answer's gzip stream is truncated")
