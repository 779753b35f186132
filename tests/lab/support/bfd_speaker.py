"""A speaker that has nothing but BFD, as a program to be started in a network namespace, and the test's end of it.

It reads commands from its standard input, one JSON object a line, and writes what `Bfd` tells.
"""

import contextlib
import json
import subprocess
import sys
import threading
import time

import anyio
import anyio.to_thread

from announcer.bfd.config import Key, SessionConfig
from announcer.bfd.handle import Bfd

PATIENCE_S = 20.0


class Speaker:
    """Runs the program; what it told is in `told`, the latest of each peer in `latest`."""

    def __init__(self, enter, directory, stack):
        self._output = directory / f"speaker-{time.monotonic_ns()}"
        with self._output.open("w") as output:
            self.process = subprocess.Popen(
                [*enter, sys.executable, "-m", "tests.lab.support.bfd_speaker"],
                stdin=subprocess.PIPE,
                stdout=output,
                text=True,
            )
        stack.callback(self.end)

    def say(self, **command):
        """Give a command."""
        print(json.dumps(command), file=self.process.stdin, flush=True)

    def want(self, *sessions, **config):
        """These pairs of peer and own address are all sessions that there are to be."""
        self.say(want=sessions, config=config)

    @property
    def told(self):
        lines = self._output.read_text().splitlines(keepends=True)
        return [json.loads(line) for line in lines if line.endswith("\n")]

    def paths(self, peer):
        """Each state of the way to this peer, in order."""
        return [one["path"] for one in self.told if one["peer"] == peer and not one["problem"]]

    def wait_for(self, peer, path, *, since=0.0, field="path"):
        """Wait until this was told, and return it."""

        def found():
            matching = (one for one in self.told if one["peer"] == peer and one["at"] >= since)
            return next((one for one in matching if path in one[field]), None)

        return wait_for(found, lambda: f"{peer} is never {path}: {self.told}")

    def end(self):
        """End it in an orderly way."""
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()
        try:
            self.process.wait(PATIENCE_S)
        finally:
            self.process.kill()


def wait_for(found, complaint):
    """What `found` returns once it is true."""
    deadline = time.monotonic() + PATIENCE_S
    while not (result := found()):
        assert time.monotonic() < deadline, complaint()
        time.sleep(0.01)  # between two looks
    return result


def burn(seconds):
    """Hold the interpreter for so long."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        sum(range(1000))


async def main():
    def tell(report):
        line = {"at": time.monotonic(), "peer": report.key.peer, "pid": bfd.pid}
        print(json.dumps(line | report._asdict() | {"key": None}), flush=True)

    bfd = Bfd(on_change=lambda report: tell(report._replace(problem="")), on_problem=tell)
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(bfd.run)
        async for line in anyio.wrap_file(sys.stdin):
            command = json.loads(line)
            if "want" in command:
                config = SessionConfig(**command["config"])
                bfd.want({Key(*key): config for key in command["want"]})
            if "burn" in command:
                threading.Thread(target=burn, args=[command["burn"]]).start()
            if "stall" in command:
                burn(command["stall"])
        tasks.cancel_scope.cancel()


if __name__ == "__main__":
    anyio.run(main)
