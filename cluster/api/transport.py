"""Connections to one API server: a pool of them for each TLS context in use."""

import ssl
from collections.abc import Callable, Iterator, Sequence
from datetime import datetime
from typing import Any, Final, override

import httpx2

from cluster.api.credentials import Access
from cluster.api.tls import ClientTls, client_context
from cluster.errors import CredentialsError

KEPT_IDLE: Final = 4
"""The default number of idle connections that a pool keeps open."""
_KEPT_S: Final = 60


class Transport(httpx2.AsyncBaseTransport):
    """An httpx2 transport that uses the configured proxy and the current TLS certificates.

    Certificate verification fails before any data is sent, so the request can safely be retried with the next TLS
    context. Raises CredentialsError for an unusable proxy.
    """

    def __init__(
        self,
        access: Access,
        socket_options: Sequence[tuple[int, int, int]],
        now: Callable[[], datetime],
        kept_idle: int = KEPT_IDLE,
    ) -> None:
        self._access = access
        self._socket_options = socket_options
        self._now = now
        self._kept_idle = kept_idle
        # For plain HTTP, pass an empty TLS context. Otherwise httpx2 would load all of the system's CAs.
        self._tls = access.tls or client_context()
        contexts = self._reload_contexts()
        self._pools = {context: self._pool(context) for context in contexts}
        self._retired: list[httpx2.AsyncHTTPTransport] = []

    @override
    async def handle_async_request(self, request: httpx2.Request) -> httpx2.Response:
        """Send a request, and return the response as soon as its headers have arrived."""
        contexts = self._reload_contexts()
        await self._retire(contexts)
        refused: httpx2.ConnectError | None = None
        for context in contexts:
            try:
                return await self._send(request, context)
            except httpx2.ConnectError as error:
                if refusal(error) is None:
                    raise
                refused = error
        assert refused is not None, "there is a context, and it gave an answer or an error"
        vouched = await self._vouch_for_server(request)
        if vouched is None:
            raise refused
        return await self._send(request, vouched)

    @override
    async def aclose(self) -> None:
        for pool in (*self._pools.values(), *self._retired):
            await pool.aclose()

    async def _send(self, request: httpx2.Request, context: ssl.SSLContext) -> httpx2.Response:
        if context not in self._pools:
            self._pools[context] = self._pool(context)
        request.extensions = {**request.extensions, "trace": _Handshake().trace}
        return await self._pools[context].handle_async_request(request)

    def _reload_contexts(self) -> tuple[ssl.SSLContext, ...]:
        if isinstance(self._tls, ClientTls):
            return self._tls.contexts()
        return (self._tls,)

    async def _retire(self, contexts: tuple[ssl.SSLContext, ...]) -> None:
        """Stop using the connection pools whose TLS context is not among the current `contexts`.

        These pools stay open until the certificates change again, so that their running requests can finish.
        """
        if old := [context for context in self._pools if context not in contexts]:
            # Move the pools before the first `await`, because concurrent requests come here too.
            closing = self._retired
            self._retired = []
            for context in old:
                self._retired.append(self._pools.pop(context))
            for pool in closing:
                await pool.aclose()

    async def _vouch_for_server(self, request: httpx2.Request) -> ssl.SSLContext | None:
        """Fetch the server's rejected certificate, and return a context that trusts it if a configured CA signed it."""
        tls = self._tls
        if not isinstance(tls, ClientTls):
            return None
        unverified_pool = self._pool(tls.blind())
        try:
            seen = httpx2.Request(
                "GET", request.url, extensions={**request.extensions, "trace": self._capture_certificate}
            )
            await unverified_pool.handle_async_request(seen)
        except _Shown as shown:
            return tls.vouch(shown.certificate, self._now())
        except httpx2.HTTPError:
            pass
        finally:
            await unverified_pool.aclose()
        return None

    async def _capture_certificate(self, event: str, info: dict[str, Any]) -> None:
        """Abort after the TLS handshake with the API server, and raise `_Shown` with its certificate.

        This trace callback ignores an earlier handshake with a proxy. No request is sent to the API server.
        """
        kind = "connection" if self._access.proxy is None else event.partition(".")[0]
        if event == f"{kind}.start_tls.complete" and not (self._access.proxy and kind == "connection"):
            stream = info["return_value"]
            certificate = stream.get_extra_info("ssl_object").getpeercert(binary_form=True)
            await stream.aclose()
            raise _Shown(certificate)

    def _pool(self, context: ssl.SSLContext) -> httpx2.AsyncHTTPTransport:
        where = self._access.proxy_from
        try:
            return httpx2.AsyncHTTPTransport(
                verify=context,
                trust_env=False,
                limits=httpx2.Limits(
                    max_connections=None, max_keepalive_connections=self._kept_idle, keepalive_expiry=_KEPT_S
                ),
                proxy=_proxy(self._access.proxy) if self._access.proxy else None,
                socket_options=self._socket_options,
            )
        except ImportError:
            raise CredentialsError(
                f"{where}: a SOCKS proxy needs the Python package socksio beside vipring"
            ) from None
        except ValueError, httpx2.InvalidURL:
            # Hide the original error, because it may contain part of the proxy's password.
            raise CredentialsError(
                f"{where}: must be an http, https or socks5 URL, as http://HOST:PORT"
            ) from None


class _Handshake:
    """Closes a connection that was cancelled during its handshake, which httpcore2 leaves to the garbage collector."""

    def __init__(self) -> None:
        self._stream: Any = None

    async def trace(self, event: str, info: dict[str, Any]) -> None:
        """Close the TCP stream if its TLS handshake fails. This is a callback for httpcore2's `trace` extension."""
        if event.endswith("connect_tcp.complete"):
            self._stream = info["return_value"]
        elif event.endswith("start_tls.failed") and self._stream is not None:
            await self._stream.aclose()


class _Shown(Exception):  # noqa: N818  (control flow, not an error)
    """Raised to abort a connection after the TLS handshake. It carries the server's certificate in DER."""

    def __init__(self, certificate: bytes) -> None:
        self.certificate = certificate


def causes(error: BaseException | None) -> Iterator[BaseException]:
    """Yield an exception and its chain of causes, with the root cause last."""
    while error is not None:
        yield error
        error = error.__cause__ or error.__context__


def refusal(error: BaseException) -> ssl.SSLCertVerificationError | None:
    """Why the server's certificate was refused, if that is what went wrong."""
    found = (cause for cause in causes(error) if isinstance(cause, ssl.SSLCertVerificationError))
    return next(found, None)


def _proxy(url: str) -> httpx2.Proxy:
    """An HTTPS proxy is verified with the system's CAs, and as leniently as the API server."""
    if httpx2.URL(url).scheme != "https":
        return httpx2.Proxy(url)
    context = client_context()
    context.load_default_certs()
    return httpx2.Proxy(url, ssl_context=context)
