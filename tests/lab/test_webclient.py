"""The website's HTTP client against a web server on loopback."""

import contextlib
import http.server
import json
import subprocess
import sys
import threading

import anyio
import msgspec

from chaos.instruments import webclient
from chaos.lab.waiting import wait
from chaos.website.clients import Request


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers with the client's address and port, and with 502 to 127.0.0.9."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()

    def do_GET(self):
        address, port = self.client_address
        body = (f"{address}:{port}" if address == "127.0.0.1" else address).encode()
        self.send_response(502 if address == "127.0.0.9" else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128


def test_clients_keep_connections_find_their_source_and_count_a_502(tmp_path):
    path = tmp_path / "requests.jsonl"
    path.touch()
    kinds = {
        "new": {},
        "kept": {"keep": True},
        "tied": {"sources": ["127.0.0.2", "127.0.0.3", "127.0.0.4"], "tied_to": "127.0.0.3"},
        "refused": {"sources": ["127.0.0.9"]},
    }

    async def enough():
        seen = msgspec.json.Decoder(Request).decode_lines(path.read_bytes().rpartition(b"\n")[0])
        found = {
            name: [one for one in seen if one.client == name and one.error != "timeout"] for name in kinds
        }
        return min(map(len, found.values())) >= 60 and found

    with Server(("127.0.0.1", 0), Handler) as server, contextlib.ExitStack() as stack:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        stack.callback(server.shutdown)
        clients = [
            {"name": name, "address": "127.0.0.1", "port": server.server_port, **kinds[name]}
            for name in kinds
        ]
        command = [sys.executable, "-I", "-S", webclient.__file__, str(path), json.dumps(clients)]
        stack.callback(stack.enter_context(subprocess.Popen(command)).kill)
        found = anyio.run(wait, enough, 60)
    peers = {name: {one.pod for one in found[name]} for name in kinds}
    assert len(peers["kept"]) < 0.8 * len(found["kept"])
    assert len(peers["new"]) > 0.9 * len(found["new"])
    assert peers["tied"] == {"127.0.0.3"}
    assert [{one.error for one in found[name]} for name in kinds] == [{""}, {""}, {""}, {"502"}]


def test_a_patient_client_repeats_a_request_on_a_lost_connection_and_waits_for_a_late_answer(tmp_path):
    path = tmp_path / "requests.jsonl"
    path.touch()
    released = threading.Event()

    class Troubled(Handler):
        """Closes each connection at its second request.

        The answers for `late.test` wait until one has counted as failed.
        """

        served = False

        def do_GET(self):
            if self.headers["Host"] == "late.test":
                released.wait()
            self.close_connection = self.served
            self.served = True
            if not self.close_connection:
                super().do_GET()

    async def release_and_check_recovery():
        seen = msgspec.json.Decoder(Request).decode_lines(path.read_bytes().rpartition(b"\n")[0])
        if any(one.client == "late" and one.waited is None for one in seen):
            released.set()
        recovered = {(one.client, one.error) for one in seen if one.waited is not None and not one.outcome}
        return {("kept", "closed"), ("late", "timeout")} <= recovered and seen

    with Server(("127.0.0.1", 0), Troubled) as server, contextlib.ExitStack() as stack:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        stack.callback(server.shutdown)
        stack.callback(released.set)
        common = {"address": "127.0.0.1", "port": server.server_port, "patient": True}
        clients = [{"name": "kept", "keep": True, **common}, {"name": "late", "host": "late.test", **common}]
        command = [sys.executable, "-I", "-S", webclient.__file__, str(path), json.dumps(clients)]
        stack.callback(stack.enter_context(subprocess.Popen(command)).kill)
        seen = anyio.run(wait, release_and_check_recovery, 60)
    assert not [one for one in seen if one.waited is not None and one.outcome]
