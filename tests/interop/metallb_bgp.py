"""BGP as MetalLB's native mode speaks it, for metallb_speaker.py.

It sends IPv4 host routes to an external peer, without graceful restart.
"""

import asyncio
import socket
import struct
from contextlib import suppress

OPEN = 1
UPDATE = 2
NOTIFICATION = 3
KEEPALIVE = 4
HOLD_S = 90


def message(kind, body=b""):
    return b"\xff" * 16 + struct.pack("!HB", 19 + len(body), kind) + body


def prefixes(addresses):
    return b"".join(b"\x20" + socket.inet_aton(each) for each in sorted(addresses))


class Session:
    """`wanted` gives the addresses to announce."""

    def __init__(self, spec, wanted):
        self.router = spec["peerAddress"]
        self.asn = spec["myASN"]
        self.wanted = wanted
        self.up = False

    async def run(self):
        while True:
            with suppress(OSError, asyncio.IncompleteReadError, asyncio.TimeoutError):
                reader, writer = await asyncio.wait_for(asyncio.open_connection(self.router, 179), 5)
                try:
                    await self.talk(reader, writer)
                finally:
                    self.up = False
                    writer.close()
            await asyncio.sleep(1)

    async def talk(self, reader, writer):
        local = socket.inet_aton(writer.get_extra_info("sockname")[0])
        capabilities = struct.pack("!BBHBBBBI", 1, 4, 1, 0, 1, 65, 4, self.asn)
        options = bytes([2, len(capabilities)]) + capabilities
        writer.write(
            message(OPEN, struct.pack("!BHH4sB", 4, self.asn, HOLD_S, local, len(options)) + options)
        )
        sending = None
        try:
            while True:
                length, kind = struct.unpack("!HB", (await reader.readexactly(19))[16:])
                await reader.readexactly(length - 19)
                if kind == NOTIFICATION:
                    return
                if kind in (OPEN, KEEPALIVE):
                    writer.write(message(KEEPALIVE))
                if kind == KEEPALIVE and sending is None:
                    self.up = True
                    sending = asyncio.create_task(self.send_routes(writer, local))
        finally:
            if sending is not None:
                sending.cancel()

    async def send_routes(self, writer, local):
        path = (
            b"\x40\x01\x01\x00"
            + b"\x40\x02\x06\x02\x01"
            + struct.pack("!I", self.asn)
            + b"\x40\x03\x04"
            + local
        )
        sent = set()
        while True:
            if (wanted := self.wanted()) != sent:
                gone = prefixes(sent - wanted)
                body = struct.pack("!H", len(gone)) + gone + struct.pack("!H", len(path)) + path
                writer.write(message(UPDATE, body + prefixes(wanted)))
                sent = wanted
            await asyncio.sleep(0.2)
