"""Opens saved log files as text, detecting their encoding."""

from __future__ import annotations

import codecs
import io
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TextIO


@contextmanager
def opened(name: str) -> Iterator[TextIO]:
    """The text of a log file, - for standard input: UTF-8, or UTF-16 as Windows' PowerShell writes it.

    Raises OSError.
    """
    with sys.stdin.buffer if name == "-" else Path(name).open("rb") as data:
        # Wrap the stream, because standard input may not support peek().
        reader = io.BufferedReader(data)  # type: ignore[type-var]  # any stream of bytes will do
        wide = reader.peek(2).startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        yield io.TextIOWrapper(reader, encoding="utf-16" if wide else "utf-8-sig", errors="replace")
