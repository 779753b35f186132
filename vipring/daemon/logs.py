"""Logging of the daemons: one JSON object per line on standard output, with MetalLB's keys.

Keys: ts (RFC 3339 with nanoseconds, UTC), level, caller (file.py:line), event or op, msg, then the fields.
"""

import contextlib
import io
import logging
import select
import sys
import time
from collections.abc import MutableMapping
from typing import Any, BinaryIO, Final, cast, override

import msgspec

from cluster.lognames import CommonLog

# Keep structlog from importing rich, which would cost a daemon 6 MB for coloured tracebacks that it never prints.
sys.modules.setdefault("rich", None)  # type: ignore[arg-type]  # None forbids the import
# Keep structlog from loading greenlet, and with it the C++ runtime library.
sys.modules.setdefault("structlog._greenlets", None)  # type: ignore[arg-type]  # None forbids the import

import structlog  # noqa: E402 - rich and greenlet must be blocked first

EventDict = MutableMapping[str, Any]

_PATIENCE_MS = 100
"""How long a log write waits for room in a full output pipe before the line is dropped."""

REPEATS: Final = 5
PERIOD_S: Final = 60.0
"""The rate limit window for libraries' log lines: each line of code logs at most REPEATS times in it."""
MAX_SORTS: Final = 64

_FIRST = ("ts", "level", "caller", "event", "op", "msg")


def rfc3339(wall_ns: int) -> str:
    """Nanoseconds since the epoch as RFC 3339 in UTC with nine decimals."""
    seconds, fraction = divmod(wall_ns, 1_000_000_000)
    moment = time.gmtime(seconds)
    return (
        f"{moment.tm_year:04d}-{moment.tm_mon:02d}-{moment.tm_mday:02d}T"
        f"{moment.tm_hour:02d}:{moment.tm_min:02d}:{moment.tm_sec:02d}.{fraction:09d}Z"
    )


def _add_time(_logger: object, _method: str, line: EventDict) -> EventDict:
    line["ts"] = rfc3339(time.time_ns())
    return line


def _add_caller(_logger: object, _method: str, line: EventDict) -> EventDict:
    filename = line.pop("filename", "?")
    lineno = line.pop("lineno", 0)
    line["caller"] = f"{filename}:{lineno}"
    return line


def _rename_event(_logger: object, _method: str, line: EventDict) -> EventDict:
    """Rename the key `event` to `msg` in log lines that have the key `op` (MetalLB's key for an operation).

    structlog stores a log call's text under `event`, but in these lines the text is a message, not an event name.
    """
    if "op" in line and "event" in line:
        text = line.pop("event")
        line.setdefault("msg", text)
    return line


def _plain(value: object) -> object:
    """Convert a value that JSON cannot represent, such as an address, path or exception, to its string."""
    return str(value)


def _encode(line: EventDict, **_: object) -> bytes:
    ordered = {key: line[key] for key in _FIRST if key in line}
    ordered.update((key, value) for key, value in line.items() if key not in ordered)
    return _ENCODER.encode(ordered)


_ENCODER = msgspec.json.Encoder(enc_hook=_plain)


class Repeats:
    """Limits each kind of log line to REPEATS lines per PERIOD_S. Pure."""

    def __init__(self) -> None:
        self._sorts: dict[object, tuple[float, int]] = {}

    def count_line(self, sort: object, now: float) -> int | None:
        """Count a log line against the rate limit for the key `sort`, and return None if it must be suppressed.

        Otherwise return how many lines with that key were suppressed since the last one written.
        """
        began, count = self._sorts.get(sort, (now, 0))
        before = 0
        if now - began >= PERIOD_S:
            before = max(0, count - REPEATS)
            began = now
            count = 0
        if len(self._sorts) >= MAX_SORTS and sort not in self._sorts:
            self._sorts.clear()
        self._sorts[sort] = began, count + 1
        return before if count < REPEATS else None


class _Library(logging.Handler):
    """Writes the log records of libraries (uvicorn, asyncio) as JSON.

    They are rate-limited, because HTTP clients can cause them.
    """

    def __init__(self) -> None:
        super().__init__()
        self._repeats = Repeats()

    @override
    def emit(self, record: logging.LogRecord) -> None:
        # Count by the line of code, because asyncio's messages contain object addresses, and so never repeat.
        left_out = self._repeats.count_line((record.pathname, record.lineno), time.monotonic())
        if left_out is None:
            return
        log = structlog.get_logger().bind(component=record.name)
        if left_out:
            log = log.bind(leftOut=left_out)
        if client := getattr(record, "client", None):
            log = log.bind(client=client)
        if record.exc_info and record.exc_info[1]:
            log = log.bind(error=repr(record.exc_info[1]))
        log.log(record.levelno, CommonLog.LIBRARY, msg=record.getMessage())


class _Lenient(io.RawIOBase):
    """A log stream that drops lines if its reader is slow or gone, instead of blocking or raising.

    Blocking would delay the ring's heartbeats. A line of more than 4 KiB may still block, because a writable pipe only
    guarantees that much room.
    """

    def __init__(self, out: BinaryIO) -> None:
        self._out = out
        self._lost = 0
        self._room: select.poll | None = None
        with contextlib.suppress(OSError):  # A stream without a file descriptor never blocks.
            descriptor = out.fileno()
            self._room = select.poll()
            self._room.register(descriptor, select.POLLOUT)

    @override
    def writable(self) -> bool:
        return True

    @override
    def write(self, line: Any) -> int:
        # Wait for a slow reader only once. After a line is lost, drop further ones at once until the pipe has room.
        if self._room is not None and not self._room.poll(0 if self._lost else _PATIENCE_MS):
            self._lost += 1
            return len(line)
        with contextlib.suppress(OSError):
            if self._lost:
                lost = {
                    "ts": rfc3339(time.time_ns()),
                    "level": "warning",
                    "event": CommonLog.LINES_LOST,
                    "count": self._lost,
                }
                self._lost = 0
                self._out.write(_encode(lost) + b"\n")
            self._out.write(line)
        return len(line)

    @override
    def flush(self) -> None:
        # Finalizing this object flushes it too. The file may be closed by then, which is a ValueError.
        with contextlib.suppress(OSError, ValueError):
            self._out.flush()


def configure(out: BinaryIO | None = None, *, least: int = logging.INFO, **fields: object) -> None:
    """Set up structlog for this process. `fields`, such as the node's name, are added to every line.

    Call it once, before the first line. Lines below the level `least` are dropped, as are libraries' lines below
    WARNING.
    """
    structlog.contextvars.bind_contextvars(**fields)
    structlog.configure(
        processors=[
            structlog.contextvars.merge_contextvars,
            structlog.processors.add_log_level,
            structlog.processors.CallsiteParameterAdder(
                {
                    structlog.processors.CallsiteParameter.FILENAME,
                    structlog.processors.CallsiteParameter.LINENO,
                },
                additional_ignores=["vipring.daemon.logs", "logging"],
            ),
            structlog.processors.format_exc_info,
            _add_time,
            _add_caller,
            _rename_event,
            structlog.processors.JSONRenderer(serializer=_encode),
        ],
        wrapper_class=structlog.make_filtering_bound_logger(least),
        logger_factory=structlog.BytesLoggerFactory(cast("BinaryIO", _Lenient(out or sys.stdout.buffer))),
        cache_logger_on_first_use=False,
    )
    logging.basicConfig(level=logging.WARNING, handlers=[_Library()], force=True)
