"""Looks for crashes in the logs of vipring's containers."""

from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import msgspec

from chaos.install import NAMESPACE

_LOST_CHILD: Final = "ResponderLostError"
"""A speaker whose responder was killed exits on purpose, and logs a traceback."""


def fault_in(line: bytes) -> str:
    """Why a line must not be in a log, or nothing. Errors with an event of their own are what faults should cause."""
    try:
        entry = msgspec.json.decode(line, type=dict[str, object])
    except msgspec.DecodeError:
        return "a line that is no JSON object"
    if b"Traceback" in line and _LOST_CHILD.encode() not in line:
        return "a traceback"
    return "a library's error" if (entry.get("event"), entry.get("level")) == ("library", "error") else ""


class Logs:
    """Reads each line once."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._read = Counter[Path]()

    def read_new_faults(self) -> Iterator[str]:
        """A sentence for each file that has got a wrong line since the last call."""
        for path in sorted(self._directory.glob(f"*/{NAMESPACE}_*/*/*.log")):
            with path.open("rb") as file:
                file.seek(self._read[path])
                text, end, _ = file.read().rpartition(b"\n")
            self._read[path] += len(text + end)
            if line := next(filter(fault_in, text.splitlines()), None):
                shown = line.decode(errors="replace")[-300:]
                yield f"logs: {path.relative_to(self._directory)} has {fault_in(line)}: {shown}"
