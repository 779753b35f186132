"""The clients that hold connections, against a web server on loopback."""

import contextlib
import http.server
import socket
import threading

import anyio
import pytest

from chaos.errors import ChaosError
from chaos.instruments.heldconnections import SURVIVED, Connection
from chaos.lab.waiting import wait
from chaos.website.held import holding


class Handler(http.server.BaseHTTPRequestHandler):
    """Two connections in three reach the wrong Pod. The server keeps the others, by the request's host."""

    protocol_version = "HTTP/1.1"

    def setup(self):
        super().setup()
        self.server.accepted += 1
        self.pod = b"wrong" if self.server.accepted % 3 else b"right"

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()

    def do_GET(self):
        host = self.headers["Host"]
        if self.pod == b"right":
            if host == "forgotten" and host in self.server.kept:
                self.close_connection = True
                return
            self.server.kept[host] = self.connection
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n" + self.pod)


@pytest.fixture
def server():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as found:
        found.accepted = 0
        found.kept = {}
        threading.Thread(target=found.serve_forever, daemon=True).start()
        yield found
        found.shutdown()


def test_a_connection_survives_only_if_it_stays_open_and_answers(server, tmp_path):
    kinds = {"kept": "idle", "closed": "idle", "forgotten": "idle", "busy": "pooled"}
    wanted = [Connection(name, kinds[name], *server.server_address, "right", name) for name in kinds]

    async def play():
        async with holding(tmp_path, [([], wanted)]) as held:

            async def noticed():
                return set(held.ends()) == {"closed", "busy"}

            held.require_open()
            for name in ("closed", "busy"):
                server.kept[name].shutdown(socket.SHUT_RDWR)
            await wait(noticed, 30)
            with pytest.raises(ChaosError, match="ended before the fault"):
                held.require_open()
            return await held.finish()

    assert [name for name, end in anyio.run(play).items() if end.what == SURVIVED] == ["kept"]
