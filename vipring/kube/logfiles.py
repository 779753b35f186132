"""Opens saved log files as text."""

import io
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TextIO

from vipring.savedtext import encoding_of


@contextmanager
def opened(name: str) -> Iterator[TextIO]:
    """The text of a log file, - for standard input: UTF-8, or UTF-16 as Windows' PowerShell writes it.

    Raises OSError.
    """
    with sys.stdin.buffer if name == "-" else Path(name).open("rb") as data:
        # Wrap the stream, because standard input may not support peek().
        reader = io.BufferedReader(data)  # type: ignore[type-var]  # any stream of bytes will do
        yield io.TextIOWrapper(reader, encoding=encoding_of(reader.peek(2)), errors="replace")
