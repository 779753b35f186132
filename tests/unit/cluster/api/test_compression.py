"""Decompression of lists."""

import gzip

import pytest

from cluster.api.compression import PIECE_BYTES, GzipDecoder
from cluster.errors import BadResponseError


def pieces(data, chunk_bytes=65536):
    decoder = GzipDecoder("GET /nodes")
    for start in range(0, len(data), chunk_bytes):
        yield from decoder.feed(data[start : start + chunk_bytes])
    decoder.finish()


@pytest.mark.parametrize("chunk_bytes", [1, 300, 65536])
@pytest.mark.parametrize("size", [0, PIECE_BYTES, 4 * PIECE_BYTES + 1])
def test_the_content_comes_in_bounded_pieces(size, chunk_bytes):
    found = list(pieces(gzip.compress(bytes(size)), chunk_bytes))
    assert b"".join(found) == bytes(size)
    assert max(map(len, found)) <= PIECE_BYTES


@pytest.mark.parametrize(
    ("damage", "message"),
    [
        (lambda data: data[:-1], "truncated"),
        (lambda data: data + b"x", "after the end"),
        (lambda data: data[:-8] + bytes(8), "not valid gzip"),
    ],
)
def test_a_damaged_stream_is_a_bad_response(damage, message):
    with pytest.raises(BadResponseError, match=f"GET /nodes: .*{message}"):
        list(pieces(damage(gzip.compress(b"{}"))))
