"""The two tiers of a website. Each runs as a script in a Pod, with Debian's python3-grpcio:

    tiers.py back     gRPC and WebSockets, which both answer with the Pod's name
    tiers.py front    HTTP; each request calls the Service `back` over one gRPC channel with the default settings

`GET /tie/POD` makes the front end connect again until it has reached that Pod.
"""

from __future__ import annotations

import base64
import contextlib
import hashlib
import http.client
import os
import socket
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Final

HTTP_PORT: Final = 8080
"""The port of the front end's pages, and of the back end's WebSockets."""
GRPC_PORT: Final = 9000
_DEADLINE_S: Final = 0.8
_ATTEMPTS: Final = 100
_WEBSOCKET_GUID: Final = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"


def _serve(answer: Callable[[str, http.client.HTTPMessage], bytes]) -> None:
    """`answer` makes the bytes of a response from a request's path and headers."""

    def handle(sock: socket.socket) -> None:
        with contextlib.suppress(OSError), sock, sock.makefile("rb") as stream:
            while line := stream.readline():
                sock.sendall(answer(line.split()[1].decode(), http.client.parse_headers(stream)))

    both = socket.has_dualstack_ipv6()
    family = socket.AF_INET6 if both else socket.AF_INET
    with socket.create_server(("", HTTP_PORT), family=family, dualstack_ipv6=both) as listener:
        while True:
            threading.Thread(target=handle, args=(listener.accept()[0],), daemon=True).start()


def _response(status: str, body: bytes = b"") -> bytes:
    return f"HTTP/1.1 {status}\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body


def _back() -> None:
    import grpc

    name = socket.gethostname().encode()
    server = grpc.server(ThreadPoolExecutor(2))
    methods = {"Name": grpc.unary_unary_rpc_method_handler(lambda *_: name)}
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("back", methods)])
    server.add_insecure_port(f"[::]:{GRPC_PORT}")
    server.start()

    def answer(_: str, headers: http.client.HTTPMessage) -> bytes:
        """Answer a WebSocket handshake (RFC 6455, section 4.2.2), and send the Pod's name in a text frame."""
        if not (key := headers["Sec-WebSocket-Key"]):
            return _response("200 OK")
        digest = hashlib.sha1(f"{key}{_WEBSOCKET_GUID}".encode(), usedforsecurity=False).digest()
        head = b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
        return b"%bSec-WebSocket-Accept: %b\r\n\r\n\x81%c%b" % (
            head,
            base64.b64encode(digest),
            len(name),
            name,
        )

    _serve(answer)


def _front() -> None:
    import grpc

    host = os.environ["BACK_SERVICE_HOST"]
    target = f"[{host}]:{GRPC_PORT}" if ":" in host else f"{host}:{GRPC_PORT}"
    channel = grpc.insecure_channel(target)

    def call() -> bytes:
        # A closed channel raises ValueError.
        with contextlib.suppress(grpc.RpcError, ValueError):
            return bytes(channel.unary_unary("/back/Name")(b"", timeout=_DEADLINE_S))
        return b""

    def tie(pod: bytes) -> bytes:
        nonlocal channel
        for _ in range(_ATTEMPTS):
            if call() == pod:
                return pod
            channel.close()
            time.sleep(0.05)  # between two attempts
            channel = grpc.insecure_channel(target)
        return b""

    def answer(path: str, _: http.client.HTTPMessage) -> bytes:
        if path == "/ready":
            return _response("200 OK")
        body = tie(path.removeprefix("/tie/").encode()) if path.startswith("/tie/") else call()
        return _response("200 OK" if body else "504 Gateway Timeout", body)

    _serve(answer)


if __name__ == "__main__":
    {"back": _back, "front": _front}[sys.argv[1]]()
