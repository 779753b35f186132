"""One HTTP request and its response on a new connection, with or without TLS. Sans-IO."""

import ssl
from contextlib import suppress
from http import HTTPStatus
from typing import Final, NamedTuple

import h11

from vipring import __version__
from vipring.drill.website import Website

BODY_BYTES: Final = 256 * 1024
"""A response counts as complete after this much of its body."""
LOGIN: Final = (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)
"""HTTP statuses that count as success, because a working website that requires a login returns them."""
CERTIFICATE: Final = "certificate"


class Failure(NamedTuple):
    """Why a request failed. The report counts by `code`, and `detail` is for people."""

    code: str
    detail: str = ""


class Response(NamedTuple):
    """The status and the Location header of an HTTP response that counts as successful."""

    status: int
    location: str = ""


class Exchange:
    """The client side of one HTTP request and its response, without I/O.

    Send the bytes from `take_output` at the start and after each `receive`, until `result` is set.
    """

    def __init__(self, site: Website) -> None:
        self.result: Response | Failure | None = None
        self._response: Response | None = None
        self._body_bytes = 0
        self._http = h11.Connection(h11.CLIENT)
        headers = [
            ("Host", site.authority),
            ("User-Agent", f"vipring-drill/{__version__}"),
            ("Accept", "*/*"),
            ("Connection", "close"),
        ]
        self._request = self._http.send(h11.Request(method="GET", target=site.path, headers=headers))
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._tls = (
            site.tls.wrap_bio(self._incoming, self._outgoing, server_hostname=site.host) if site.tls else None
        )
        if self._tls is None:
            self._outgoing.write(self._request)
        else:
            self._decrypt(self._tls)

    def take_output(self) -> bytes:
        """Return and clear the bytes that are waiting to be sent to the server."""
        return self._outgoing.read()

    def receive(self, data: bytes) -> None:
        """Process bytes from the server. Empty `data` means that it has closed the connection. Never raises."""
        try:
            if self._tls is not None and data:
                self._incoming.write(data)
                self._decrypt(self._tls)
            else:
                self._parse(data)
        except ssl.SSLCertVerificationError as error:
            self.result = Failure(CERTIFICATE, error.verify_message)
        except ssl.SSLError as error:
            self.result = self.result or Failure("TLS", error.reason or "")

    def _decrypt(self, tls: ssl.SSLObject) -> None:
        with suppress(ssl.SSLWantReadError):
            if self._request:
                tls.do_handshake()
                tls.write(self._request)
                self._request = b""
            while self.result is None:
                self._parse(tls.read(BODY_BYTES))

    def _parse(self, data: bytes) -> None:
        self._http.receive_data(data)
        try:
            while self.result is None:
                event = self._http.next_event()
                if event is h11.NEED_DATA:
                    break
                self._handle(event)
        except h11.RemoteProtocolError:
            self.result = Failure("invalid response" if data else "incomplete response")

    def _handle(self, event: object) -> None:
        if isinstance(event, h11.Response):
            status = event.status_code
            if status >= HTTPStatus.BAD_REQUEST and status not in LOGIN:
                self.result = Failure(f"HTTP {status}")
            self._response = Response(status, dict(event.headers).get(b"location", b"").decode("latin-1"))
        elif isinstance(event, h11.Data):
            self._body_bytes += len(event.data)
            if self._body_bytes >= BODY_BYTES:
                self.result = self._response
        elif not isinstance(event, h11.InformationalResponse):
            self.result = self._response or Failure("incomplete response")
