"""The speaker's end of BFD's process."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path as File
from subprocess import PIPE
from typing import Final

import anyio
from anyio.abc import Process
from anyio.streams.buffered import BufferedByteReceiveStream

import announcer
from announcer.bfd.config import Key, SessionConfig
from announcer.bfd.messages import decode_report, encode_sessions
from announcer.bfd.session import Path
from announcer.bfd.shell import RESTARTED
from announcer.bfd.table import Report

RESTART_S: Final = 1.0
"""The shortest time between two starts of a process that ends by itself."""
END_S: Final = 1.0
"""For the process to tell the peers that it ends."""
_LINE_BYTES: Final = 4_096


def _silent(_report: Report) -> None:
    """Nobody listens."""


class Bfd:
    """Watches the ways to the peers that `want` names. `run` is a task; the methods are called from the same event loop.

    `on_change` hears when `path` of a session changes: DOWN alone says that the peer can no longer be reached. `on_problem`
    hears why a session does not come up, or why its packets are refused.
    """

    def __init__(
        self, on_change: Callable[[Report], None], on_problem: Callable[[Report], None] = _silent
    ) -> None:
        self.reports: dict[Key, Report] = {}
        """How each session is, with its counters."""
        self.pid: int | None = None
        """Of BFD's process, while it runs."""
        self._on_change = on_change
        self._on_problem = on_problem
        self._sessions: dict[Key, SessionConfig] = {}
        self._ending = False
        self._changed = anyio.Event()

    def want(self, sessions: Mapping[Key, SessionConfig]) -> None:
        """These are all sessions that there are to be. Unchanged ones go on untouched; peers of the others hear an orderly end."""
        if self._ending or sessions == self._sessions:
            return
        self._sessions = dict(sessions)
        self.reports = {key: self.reports.get(key, Report(key, Path.UNKNOWN)) for key in sessions}
        self._changed.set()

    def admin_down(self) -> None:
        """End all sessions for good, because the speaker ends: the peers hear that this is no failure of the way.

        Close the connections of BGP before. FRR 8.4 takes AdminDown for a failure while a BGP session stands, and drops the
        routes that it would keep for a graceful restart.
        """
        self.want({})
        self._ending = True

    async def run(self) -> None:
        """Keep the process running while sessions are wanted. Cancelled, it ends them as `admin_down` does."""
        restarted = False
        while True:
            if self._sessions:
                started = anyio.current_time()
                self._forget(await self._run_process(restarted=restarted))
                restarted = bool(self._sessions)
                if restarted:
                    # The next process resumes the sessions, if it is there within the peers' detection time.
                    await anyio.sleep_until(started + RESTART_S)
            else:
                await self._change()

    async def _run_process(self, *, restarted: bool) -> str:
        """Run the process until it ends, or until nothing is left for it. Returns how it ended."""
        root = str(File(announcer.__file__).parents[1])
        # Without the site module the process starts in a third of the time, and loads nothing that .pth files name.
        command = [sys.executable, "-S", "-P", "-m", "announcer.bfd", *([RESTARTED] if restarted else [])]
        environment = os.environ | {"PYTHONPATH": root}
        try:
            process = await anyio.open_process(command, stdin=PIPE, stdout=PIPE, stderr=None, env=environment)
        except OSError as error:
            return f"BFD's process cannot be started: {error}"
        try:
            self.pid = process.pid
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._hear, process, tasks.cancel_scope)
                await self._tell(process)
                tasks.cancel_scope.cancel()
        finally:
            self.pid = None
            with anyio.CancelScope(shield=True):
                await _end(process)
        return f"BFD's process has ended with status {process.returncode}"

    async def _tell(self, process: Process) -> None:
        """Tell the process of each change; return once no session is left."""
        assert process.stdin is not None
        try:
            while self._sessions:
                await process.stdin.send(encode_sessions(self._sessions))
                await self._change()
        except (anyio.BrokenResourceError, anyio.ClosedResourceError):
            await anyio.sleep_forever()  # `_hear` finds the end of the process as well

    async def _hear(self, process: Process, scope: anyio.CancelScope) -> None:
        assert process.stdout is not None
        lines = BufferedByteReceiveStream(process.stdout)
        try:
            while True:
                self._reported(decode_report(await lines.receive_until(b"\n", _LINE_BYTES)))
        except (anyio.EndOfStream, anyio.IncompleteRead, anyio.BrokenResourceError):
            scope.cancel()

    async def _change(self) -> None:
        await self._changed.wait()
        self._changed = anyio.Event()

    def _forget(self, reason: str) -> None:
        """Without the process nobody knows how the ways are."""
        for report in list(self.reports.values()):
            self._reported(report._replace(path=Path.UNKNOWN, reason=reason))

    def _reported(self, report: Report) -> None:
        was = self.reports.get(report.key)
        if was is None:
            return
        self.reports[report.key] = report
        if report.path is not was.path:
            self._on_change(report)
        if report.problem and report.problem != was.problem:
            self._on_problem(report)


async def _end(process: Process) -> None:
    """End the sessions and close the input, which ends the process; kill it where it does not."""
    assert process.stdin is not None
    with anyio.move_on_after(END_S):
        with suppress(anyio.BrokenResourceError, anyio.ClosedResourceError, OSError):
            await process.stdin.send(encode_sessions({}))
        await process.stdin.aclose()
        await process.wait()
    if process.returncode is None:
        process.kill()
    await process.aclose()
