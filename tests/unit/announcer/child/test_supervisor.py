"""The supervisor with a real child process."""

import math
import os
import signal
import sys
from contextlib import asynccontextmanager
from pathlib import Path

import anyio

from announcer.child import supervisor
from announcer.child.supervisor import Supervisor
from tests.eventloop import run_ready_tasks
from tests.unit.announcer.child import echo
from tests.unit.announcer.child.echo import HEARDS, SAYS, Say


@asynccontextmanager
async def supervised(**options):
    """A running supervisor, and a stream of its child's messages and exits."""
    put, news = anyio.create_memory_object_stream(math.inf)
    made = Supervisor(
        echo.__name__,
        SAYS,
        HEARDS,
        on_message=put.send_nowait,
        on_exit=put.send_nowait,
        farewell=[Say("farewell")],
        **options,
    )
    with put, news:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(made.run)
            yield made, news
            tasks.cancel_scope.cancel()


def reaped(pid):
    return not Path(f"/proc/{pid}").exists()


async def test_the_child_runs_only_while_it_has_work():
    async with supervised() as (made, news):
        await run_ready_tasks()
        assert made.pid is None
        for _ in range(2):
            made.update([Say("one"), Say("two")])
            one = await news.receive()
            two = await news.receive()
            assert (one, two.text) == (("one", made.pid, False), "two")
            made.update([])
            assert await news.receive() == "has ended with status 0", "without the farewell it would be 5"
            assert made.pid is None
            assert reaped(one.pid)


async def test_a_dead_child_is_restarted_with_the_latest_state(monkeypatch):
    monkeypatch.setattr(supervisor, "RESTART_S", 0)
    async with supervised() as (made, news):
        for text in ("old", "new"):
            made.update([Say(text)])
            first = await news.receive()
        os.kill(first.pid, signal.SIGKILL)
        assert await news.receive() == "has ended with status -9"
        assert await news.receive() == ("new", made.pid, True)
        assert made.pid != first.pid


async def test_a_hung_child_is_killed_and_restarted(monkeypatch):
    monkeypatch.setattr(supervisor, "RESTART_S", 0)
    async with supervised(silence_s=0.05) as (made, news):
        made.update([Say("hang")])
        first = await news.receive()
        assert await news.receive() == "has hung, and was killed"
        assert reaped(first.pid)
        assert (await news.receive()).restarted


async def test_a_bad_frame_ends_the_child_and_raises_nothing():
    async with supervised() as (made, news):
        made.update([Say("garbage")])
        heard = await news.receive()
        assert (await news.receive()).startswith("sent what cannot be read: a frame of 3 bytes")
        assert reaped(heard.pid)


async def test_a_stalled_child_blocks_nobody_and_skips_to_the_latest_state():
    async with supervised() as (made, news):
        made.update([Say("first")])
        pid = (await news.receive()).pid
        os.kill(pid, signal.SIGSTOP)
        for number in range(200):
            made.update([Say(f"{number:<60000}")])
            await run_ready_tasks()
        os.kill(pid, signal.SIGCONT)
        numbers = []
        while 199 not in numbers:
            numbers.append(int((await news.receive()).text))
        assert numbers == sorted(numbers)
        assert len(numbers) < 200


async def test_a_child_that_ignores_the_stop_is_killed(monkeypatch):
    monkeypatch.setattr(supervisor, "STOP_S", 0.05)
    async with supervised() as (made, news):
        made.update([Say("hang")])
        pid = (await news.receive()).pid
    assert reaped(pid)


async def test_a_failed_start_is_reported(monkeypatch, tmp_path):
    monkeypatch.setattr(sys, "executable", str(tmp_path / "missing"))
    async with supervised() as (made, news):
        made.update([Say("one")])
        assert (await news.receive()).startswith("cannot be started: [Errno 2]")


async def test_the_child_has_no_capability_and_no_inherited_descriptor():
    with open(__file__) as leaked:  # noqa: ASYNC230  (only its descriptor is used)
        os.set_inheritable(leaked.fileno(), True)
        async with supervised() as (made, news):
            made.update([Say("one")])
            process = anyio.Path(f"/proc/{(await news.receive()).pid}")
            status = await (process / "status").read_text()
            assert "CapPrm:\t0000000000000000" in status
            assert "NoNewPrivs:\t1" in status
            assert len([one async for one in (process / "fd").iterdir()]) == 4, (
                "three streams and the channel"
            )
