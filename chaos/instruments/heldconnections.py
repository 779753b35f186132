"""Clients that each hold one connection without a timeout, and tell when it ends.

It runs as a script in a host's or a Pod's network namespace. Only the kind `grpc` needs more than the standard library:

    /usr/bin/python3 -I chaos/instruments/heldconnections.py FILE \\
        '[{"name": "a", "kind": "idle", "address": "198.18.1.0"}]'

Each object of the list is a `Connection`. FILE gets two lines for each, with seconds of the monotonic clock:

    [name, time, "open"]
    [name, time, "survived" or the error]

When standard input ends, each idle connection sends one more request. It has survived if that gets an answer.
"""

from __future__ import annotations

import base64
import contextlib
import http.client
import json
import os
import select
import ssl
import sys
import threading
import time
from collections.abc import Callable
from typing import Final, Literal, NamedTuple

OPEN: Final = "open"
SURVIVED: Final = "survived"
_ANSWER_S: Final = 10.0
_ATTEMPT_S: Final = 1.0
_PAUSE_S: Final = 0.1
"""The pause between two requests, or between two attempts to connect."""
_API_IDLE_S: Final = 75.0
"""kube-apiserver closes a connection that was idle for 90 s."""
_ERRORS: Final = (OSError, http.client.HTTPException)

Kind = Literal["idle", "api", "pooled", "websocket", "grpc"]
Opened = Callable[[], None]


class Connection(NamedTuple):
    """A connection of one kind.

    `idle` is silent after one HTTP request, and `api` is the same with TLS. `websocket` is silent after its
    handshake.

    `pooled` and `grpc` send one request after the other, and wait for each answer without a limit.
    """

    name: str
    kind: Kind
    address: str
    port: int = 80
    tied_to: str = ""
    """If this is set, the client reconnects until the Pod of this name answers."""
    host: str = "held.test"


def _get(link: http.client.HTTPConnection, wanted: Connection) -> str:
    link.request("GET", "/livez/ping", headers={"Host": wanted.host})
    return link.getresponse().read().decode()


def _connect(
    wanted: Connection, greet: Callable[[http.client.HTTPConnection], str]
) -> http.client.HTTPConnection:
    """Reconnect until the wanted Pod answers. `greet` makes the first exchange, and returns the Pod's name."""
    while True:
        link = http.client.HTTPConnection(wanted.address, wanted.port, timeout=_ATTEMPT_S)
        # A request on a closed connection must fail, and not open another.
        link.auto_open = 0
        with contextlib.suppress(*_ERRORS):
            link.connect()
            if wanted.kind == "api":
                # The client sends no secret, so it need not verify the server.
                tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                tls.check_hostname = False
                tls.verify_mode = ssl.CERT_NONE
                link.sock = tls.wrap_socket(link.sock)
            pod = greet(link)
            if wanted.tied_to in {pod, ""}:
                link.sock.settimeout(None)
                return link
        link.close()
        time.sleep(_PAUSE_S)


def _idle(wanted: Connection, opened: Opened) -> None:
    with contextlib.closing(_connect(wanted, lambda link: _get(link, wanted))) as link:
        link.sock.settimeout(_ANSWER_S)
        opened()
        while True:
            ready, _, _ = select.select([link.sock, 0], [], [], _API_IDLE_S if wanted.kind == "api" else None)
            if link.sock in ready:
                link.sock.recv(1)
                raise EOFError
            _get(link, wanted)
            if ready:
                return


def _pooled(wanted: Connection, opened: Opened) -> None:
    with contextlib.closing(_connect(wanted, lambda link: _get(link, wanted))) as link:
        opened()
        while True:
            _get(link, wanted)
            time.sleep(_PAUSE_S)


def _websocket(wanted: Connection, opened: Opened) -> None:
    def upgrade(link: http.client.HTTPConnection) -> str:
        """Do the handshake of RFC 6455, section 4.1. Return the server's only message, which is its name."""
        key = base64.b64encode(os.urandom(16)).decode()
        link.sock.sendall(
            f"GET / HTTP/1.1\r\nHost: {wanted.host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
            f"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {key}\r\n\r\n".encode()
        )
        with link.sock.makefile("rb") as stream:
            if b" 101 " not in stream.readline():
                raise ConnectionError
            http.client.parse_headers(stream)
            return str(stream.read(int.from_bytes(stream.read(2)[1:])).decode())

    with contextlib.closing(_connect(wanted, upgrade)) as link:
        opened()
        link.sock.recv(1)
        raise EOFError


def _grpc(wanted: Connection, opened: Opened) -> None:
    import grpc

    host = f"[{wanted.address}]" if ":" in wanted.address else wanted.address
    while True:
        with grpc.insecure_channel(f"{host}:{wanted.port}") as channel:
            call = channel.unary_unary("/back/Name")
            tied = False
            with contextlib.suppress(grpc.RpcError):
                tied = call(b"", timeout=_ATTEMPT_S).decode() == wanted.tied_to
            if tied:
                opened()
                try:
                    # A channel silently reconnects between two calls, which only the Pod's name reveals.
                    while call(b"").decode() == wanted.tied_to:
                        time.sleep(_PAUSE_S)
                except grpc.RpcError as error:
                    raise ConnectionError from error
                raise EOFError
        time.sleep(_PAUSE_S)


_KINDS: Final = {"idle": _idle, "api": _idle, "pooled": _pooled, "websocket": _websocket, "grpc": _grpc}


def _hold(wanted: Connection, out: int) -> None:
    def say(event: str) -> None:
        os.write(out, (json.dumps([wanted.name, time.monotonic(), event]) + "\n").encode())

    try:
        _KINDS[wanted.kind](wanted, lambda: say(OPEN))
    except (*_ERRORS, EOFError) as error:
        say(type(error).__name__)
    else:
        say(SURVIVED)


def _main(path: str, listed: str) -> None:
    out = os.open(path, os.O_WRONLY | os.O_APPEND)
    for fields in json.loads(listed):
        threading.Thread(target=_hold, args=(Connection(**fields), out)).start()


if __name__ == "__main__":
    _main(*sys.argv[1:])
