"""Where the API server is and how to prove who we are: tokens, certificates, the service account of a pod.

Environment variables come in as a mapping, so that nothing here depends on the process it runs in.
"""

from __future__ import annotations

import ssl
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from cluster.api.files import Stamp, cannot_read, read_bytes, stamp
from cluster.api.tls import ClientTls
from cluster.errors import CredentialsError

SERVICE_ACCOUNT_DIR = Path("/var/run/secrets/kubernetes.io/serviceaccount")


class TokenSource(Protocol):
    """Something that knows the bearer token of the moment."""

    def current(self) -> str:
        """The token to send. Raises CredentialsError when there is none."""
        ...

    def refresh(self) -> bool:
        """The server refused the current token: look for another one; True when there is one. May block."""
        ...


class StaticToken:
    """A token that never changes."""

    def __init__(self, token: str, origin: str) -> None:
        self._token = _checked_token(token, origin)

    def current(self) -> str:
        """The token."""
        return self._token

    def refresh(self) -> bool:
        """There is no other one."""
        return False


class TokenFile:
    """A token in a file that the kubelet renews (bound service account tokens live about an hour).

    The file is looked at before every request and read when its identity, size or time of change differs.
    While it cannot be read, the last token stays in use, or before there was one `otherwise`.
    """

    def __init__(self, path: Path, otherwise: str | None = None) -> None:
        self._path = path
        self._stamp: Stamp | None = None
        self._token: str | None = otherwise

    def current(self) -> str:
        """The token in the file. Raises CredentialsError when none could ever be read."""
        try:
            seen = stamp(self._path)
            if seen != self._stamp:
                self._read()
                self._stamp = seen
        except (OSError, CredentialsError) as error:
            if self._token is None:
                raise cannot_read(self._path, error) from error
        if self._token is None:
            raise CredentialsError(f"{self._path}: holds no token")
        return self._token

    def refresh(self) -> bool:
        """Read the file again whatever its stamp says."""
        before = self._token
        try:
            self._read()
        except (OSError, CredentialsError):
            return False
        return self._token != before

    def _read(self) -> None:
        self._token = _checked_token(read_bytes(self._path).decode("utf-8", "replace"), str(self._path))


@dataclass(frozen=True, slots=True)
class Access:
    """A way to an API server.

    `tls` is None for plain http; a `ClientTls` follows its files. Of a plain context `ca_file` holds the CAs, if they may change
    while this runs. `server_name` is the name to verify the certificate against when it is not the host of `server`. `proxy_from`
    says where `proxy` was set, for messages. `headers` go with every request, as those of an impersonation.
    """

    server: str
    namespace: str = "default"
    tls: ssl.SSLContext | ClientTls | None = None
    ca_file: Path | None = None
    token: TokenSource | None = None
    server_name: str | None = None
    proxy: str | None = None
    proxy_from: str = "proxy-url"
    headers: tuple[tuple[str, str], ...] = ()

    def renew_cas(self) -> None:
        """The server's certificate was refused: trust what the file of CAs holds by now as well, from the next connection on."""
        if isinstance(self.tls, ssl.SSLContext) and self.ca_file is not None:
            with suppress(OSError):  # of which ssl.SSLError is one; what was trusted before stays
                self.tls.load_verify_locations(self.ca_file)


def in_cluster_access(environ: Mapping[str, str], directory: Path = SERVICE_ACCOUNT_DIR) -> Access:
    """The access of a pod: its service account files and the addresses the kubelet put in the environment.

    Raises CredentialsError outside a pod, naming what is missing.
    """
    host, port = environ.get("KUBERNETES_SERVICE_HOST", ""), environ.get("KUBERNETES_SERVICE_PORT", "")
    if not host or not port:
        raise CredentialsError(
            "KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set: this process does not run in a pod"
        )
    token = TokenFile(directory / "token")
    token.current()
    try:
        namespace = read_bytes(directory / "namespace").decode("utf-8", "replace").strip()
    except OSError as error:
        raise cannot_read(directory / "namespace", error) from error
    if not namespace:
        raise CredentialsError(f"{directory / 'namespace'}: is empty, must hold the namespace of this pod")
    server = f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"
    ca_file = directory / "ca.crt"
    return Access(
        server=server, namespace=namespace, tls=ClientTls(ca_file=ca_file), ca_file=ca_file, token=token
    )


def client_tls(
    *,
    ca_file: Path | None = None,
    ca_data: bytes | None = None,
    verify: bool = True,
    cert_file: Path | None = None,
    cert_data: bytes | None = None,
    key_file: Path | None = None,
    key_data: bytes | None = None,
) -> ssl.SSLContext:
    """A TLS context that trusts the given CA and nothing else (the system's CAs where none is given); `ClientTls` at one moment.

    Raises CredentialsError naming the file that cannot be used.
    """
    tls = ClientTls(
        ca_file=ca_file,
        ca_data=ca_data,
        verify=verify,
        cert_file=cert_file,
        cert_data=cert_data,
        key_file=key_file,
        key_data=key_data,
    )
    return tls.contexts()[0]


def _checked_token(text: str, origin: str) -> str:
    token = text.strip()
    if not token or not token.isascii() or not token.isprintable() or " " in token:
        raise CredentialsError(f"{origin}: must be one token of printable ASCII characters")
    return token
