"""The owner's shell: helm, kubectl and vipring, on a host of the lab."""

import shlex
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path

import anyio
from anyio.streams.text import TextReceiveStream

from chaos.errors import ChaosError
from chaos.lab.lab import Lab
from chaos.lab.plan import CLIENT
from chaos.lab.tools import tool_environment


class Shell:
    """Its directory and home is the lab's. All output goes to commands.out there, with the time of each line."""

    def __init__(self, lab: Lab, variables: Mapping[str, str]) -> None:
        self._lab = lab
        environment = {
            "PATH": f"{Path(sys.executable).parent}:{tool_environment()['PATH']}",
            "HOME": lab.run_dir,
            "KUBECONFIG": lab.kubeconfig,
            "PYTHONUNBUFFERED": 1,
            **variables,
        }
        self._words = ["env", "-i", f"--chdir={lab.run_dir}", *(f"{k}={v}" for k, v in environment.items())]

    async def run(self, line: str) -> int:
        """Run a line, and return its exit status."""
        process = await self._lab.client_exec(
            [*self._words, "sh", "-c", line], stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        )
        self._log(f"$ {line}")
        async for text in TextReceiveStream(process.stdout, errors="replace"):
            self._log(text)
        return await process.wait()

    async def require(self, line: str) -> None:
        """The same, but it raises ChaosError."""
        print(f"  $ {line}", flush=True)
        status = await self.run(line)
        if status:
            raise ChaosError(f"`{line}` ended with {status}")

    async def pause(self, when: str) -> None:
        """Let a person look around, until the file `paused` is removed."""
        directory = self._lab.run_dir
        hosts = {"on-client": CLIENT.name, "on-router": "frr"}
        hosts |= {f"on-{node}": node for node in self._lab.nodes}
        for name, host in hosts.items():
            words = shlex.join([*self._lab.entrance(host), *self._words])
            (directory / name).write_text(f'#!/bin/sh\nexec {words} "$@"\n')
            (directory / name).chmod(0o700)
        paused = anyio.Path(directory / "paused")
        await paused.touch()
        print(f"  paused {when}. Try: {directory}/on-client kubectl get pods -A", flush=True)
        print(f"  To go on: rm {paused}", flush=True)
        while await paused.exists():  # noqa: ASYNC110 - a person removes it
            await anyio.sleep(0.5)

    def _log(self, text: str) -> None:
        with (self._lab.run_dir / "commands.out").open("a") as out:
            out.writelines(f"{time.strftime('%T')} {line}\n" for line in text.splitlines())
