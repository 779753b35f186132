"""`vipring ui` for a lab, as a user starts it."""

import os
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import anyio
from anyio.streams.buffered import BufferedByteReceiveStream

from chaos.lab.errors import LabError


@asynccontextmanager
async def page(kubeconfig: Path, log: Path, *flags: str) -> AsyncIterator[str]:
    """Run `vipring ui` with these flags and its messages in `log`; the page's address. Raises LabError."""
    with log.open("wb") as messages:
        process = await anyio.open_process(
            ["setpriv", "--pdeathsig", "KILL", sys.executable, "-P", "-m", "vipring", "ui", *flags],
            stdin=subprocess.DEVNULL,
            stderr=messages,
            env={**os.environ, "KUBECONFIG": str(kubeconfig)},
            # Ctrl-C is for the lab alone, so that there is one orderly end.
            start_new_session=True,
        )
    try:
        assert process.stdout is not None
        try:
            line = await BufferedByteReceiveStream(process.stdout).receive_until(b"\n", 200)
        except anyio.IncompleteRead:
            raise LabError(f"the page did not start: {(await anyio.Path(log).read_text()).strip()}") from None
        yield line.decode()
    finally:
        with anyio.CancelScope(shield=True):
            if process.returncode is None:
                process.kill()
            await process.aclose()
