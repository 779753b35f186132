"""The form of log lines."""

import io
import json
import logging
import os
from collections.abc import Iterator
from ipaddress import ip_address

import pytest
import structlog

from vipring.daemon.logs import Repeats, configure, rfc3339


@pytest.fixture
def out() -> Iterator[io.BytesIO]:
    stream = io.BytesIO()
    root = logging.getLogger()
    handlers = root.handlers[:]
    level = root.level
    configure(stream, node="n1")
    yield stream
    structlog.reset_defaults()
    structlog.contextvars.clear_contextvars()
    root.handlers[:] = handlers
    root.level = level


def lines(stream: io.BytesIO) -> list[dict[str, object]]:
    return [json.loads(line) for line in stream.getvalue().splitlines()]


def test_an_event_line(out: io.BytesIO) -> None:
    structlog.get_logger().info("announced", ip=ip_address("198.18.1.1"), interface="eth0")
    (line,) = lines(out)
    assert list(line)[:4] == ["ts", "level", "caller", "event"]
    assert line["event"] == "announced"
    assert line["ip"] == "198.18.1.1"
    assert line["node"] == "n1"
    assert str(line["caller"]).startswith("test_logs.py:")
    assert len(str(line["ts"])) == len("2026-11-22T22:53:23.511645695Z")


def test_an_operation_has_a_message_and_no_event(out: io.BytesIO) -> None:
    structlog.get_logger().error("no available IPs", op="allocateIP")
    (line,) = lines(out)
    assert (line["op"], line["msg"], line["level"]) == ("allocateIP", "no available IPs", "error")
    assert "event" not in line


def test_libraries_and_tracebacks_are_json_too(out: io.BytesIO) -> None:
    logging.getLogger("uvicorn.error").warning("slow %s", "client")
    logging.getLogger("httpx2").info("one line a request would be too many")
    try:
        int("broken\nin two")
    except ValueError:
        structlog.get_logger().exception("crashed", op="run")
    library, crash = lines(out)
    assert (library["component"], library["msg"]) == ("uvicorn.error", "slow client")
    assert "ValueError" in str(crash["exception"])


def test_a_library_line_is_limited_although_its_text_differs_each_time(out: io.BytesIO) -> None:
    for number in range(50):
        message = f"Exception in callback <Handle at {number:#x}>"
        logging.getLogger("asyncio").error(message)
    logging.getLogger("asyncio").error("another cause")
    assert [line["msg"][:7] for line in lines(out)] == ["Excepti"] * 5 + ["another"]


def test_rfc3339() -> None:
    assert rfc3339(0) == "1970-01-01T00:00:00.000000000Z"
    assert rfc3339(1_795_387_999_000_000_001) == "2026-11-22T22:53:19.000000001Z"


def test_who_does_not_read_for_now_holds_nobody_up(out: io.BytesIO) -> None:
    reading, writing = os.pipe()
    with os.fdopen(reading, "rb") as reader, os.fdopen(writing, "wb") as stalled:
        configure(stalled, node="n1")
        for number in range(2000):
            structlog.get_logger().info("ownerChanged", number=number, text="x" * 200)
        os.set_blocking(reader.fileno(), False)
        before = reader.read()
        structlog.get_logger().info("last")
        seen = [json.loads(line) for line in (before + reader.read()).splitlines()]
    configure(out, node="n1")
    told = [line["number"] for line in seen if line["event"] == "ownerChanged"]
    assert told == list(range(len(told))), "whole lines, in their order"
    assert [line["event"] for line in seen[len(told) :]] == ["linesLost", "last"]
    assert seen[-2]["count"] == 2000 - len(told) > 0


def test_a_line_that_nobody_reads_is_lost_without_harm(out: io.BytesIO) -> None:
    reading, writing = os.pipe()
    os.close(reading)
    with os.fdopen(writing, "wb", buffering=0) as broken:
        configure(broken, node="n1")
        structlog.get_logger().info("lost")
    configure(out, node="n1")
    structlog.get_logger().info("read")
    assert [line["event"] for line in lines(out)] == ["read"]


def test_a_sort_of_line_is_written_a_few_times_a_minute_and_the_rest_is_counted():
    repeats = Repeats()
    assert [repeats.count_line("a", 1.0 + at) for at in range(8)] == [0] * 5 + [None] * 3
    assert repeats.count_line("b", 9.0) == 0
    assert repeats.count_line("a", 61.0) == 3
    assert repeats.count_line("a", 62.0) == 0
