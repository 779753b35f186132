"""Holds TCP connections to chaos/instruments/backend.py, and keeps opening new ones.

Run it as `python -m bench.scale.clients ADDRESS...`.

It prints a line once the first connections are open. When its standard input ends, every connection sends a last
request. It then prints the counts as JSON. Standard error gets a line for each connection that fails.
"""

import asyncio
import itertools
import json
import math
import sys
import time
from collections.abc import Sequence
from typing import Final

from chaos.instruments.backend import LINE_PORT
from cluster.times import timestamp

_HELD_AN_ADDRESS: Final = 2
_NEW_EVERY_S: Final = 0.05
_NEW_LIVES_S: Final = 30.0
"""Longer than a speaker's restart, so that a connection that began on a temporary owner sees its address move back."""
_REQUEST_EVERY_S: Final = 2.0
_TIMEOUT_S: Final = 10.0


class Clients:
    def __init__(self, port: int = LINE_PORT) -> None:
        self.figures = dict.fromkeys(("held", "held_broken", "new", "new_broken", "longest_wait_s"), 0)
        self.ending = False
        self._port = port

    async def hold_connection(self, kind: str, address: str, lives_s: float) -> None:
        """Count one connection. It is broken if it cannot be opened, or if any request gets no answer."""
        self.figures[kind] += 1
        began = time.monotonic()
        writer = None
        answer = b""
        last = False
        try:
            while not last:
                asked = time.monotonic()
                last = self.ending or asked >= began + lives_s
                async with asyncio.timeout(_TIMEOUT_S):
                    if writer is None:
                        reader, writer = await asyncio.open_connection(address, self._port)
                    writer.write(b"\n")
                    answer = await reader.readuntil()
                self.figures["longest_wait_s"] = max(self.figures["longest_wait_s"], time.monotonic() - asked)
                await asyncio.sleep(0 if last else _REQUEST_EVERY_S)
        except (OSError, EOFError) as error:
            self.figures[f"{kind}_broken"] += 1
            what = f"{kind} connection to {address}, {time.monotonic() - began:.1f} s old, last answer {answer!r}"
            print(f"{timestamp(time.time())} {what}: {error!r}", file=sys.stderr)
        finally:
            if writer is not None:
                writer.close()

    async def run(self, addresses: Sequence[str]) -> None:
        async with asyncio.TaskGroup() as tasks:
            held = [*addresses] * _HELD_AN_ADDRESS
            for address in held:
                tasks.create_task(self.hold_connection("held", address, math.inf))
                await asyncio.sleep(_REQUEST_EVERY_S / len(held))
            print("ready", flush=True)
            told = tasks.create_task(asyncio.to_thread(sys.stdin.read))
            for address in itertools.takewhile(lambda _: not told.done(), itertools.cycle(addresses)):
                tasks.create_task(self.hold_connection("new", address, _NEW_LIVES_S))
                await asyncio.sleep(_NEW_EVERY_S)
            self.ending = True
        print(json.dumps(self.figures))


if __name__ == "__main__":
    asyncio.run(Clients().run(sys.argv[1:]))
