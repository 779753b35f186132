"""Where the API server is and how to prove who we are: tokens, certificates, the service account of a pod.

Environment variables come in as a mapping, so that nothing here depends on the process it runs in.
"""

import ssl
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from cluster.api.execplugin import ExecLogin
from cluster.api.files import Stamp, cannot_read, read_bytes, stamp
from cluster.api.tls import ClientTls
from cluster.errors import CredentialsError

SERVICE_ACCOUNT_DIR = Path("/var/run/secrets/kubernetes.io/serviceaccount")


class TokenSource(Protocol):
    """A provider of the current bearer token."""

    def current(self) -> str:
        """The token to send. Raises CredentialsError when there is none."""
        ...

    def refresh(self) -> bool:
        """Try to get a new token after the server has rejected the current one. Returns True on success. May block."""
        ...


class StaticToken:
    """A token that never changes."""

    def __init__(self, token: str, origin: str) -> None:
        self._token = _checked_token(token, origin)

    def current(self) -> str:
        """Return the fixed bearer token."""
        return self._token

    def refresh(self) -> bool:
        """Return False, because a static token cannot be renewed."""
        return False


class TokenFile:
    """A token in a file that the kubelet renews (bound service account tokens live about an hour).

    Before every request, the file is read again if its inode, size or mtime has changed. While it is unreadable, the
    last token stays in use. `otherwise` is the fallback until the first successful read.
    """

    def __init__(self, path: Path, otherwise: str | None = None) -> None:
        self._path = path
        self._stamp: Stamp | None = None
        self._token: str | None = otherwise

    def current(self) -> str:
        """The token in the file, cached until that changes. Raises CredentialsError when none could ever be read."""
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
        """Read the token file again, even if it seems unchanged. Returns whether the token differs."""
        before = self._token
        try:
            self._read()
        except OSError, CredentialsError:
            return False
        return self._token != before

    def _read(self) -> None:
        self._token = _checked_token(read_bytes(self._path).decode("utf-8", "replace"), str(self._path))


@dataclass(frozen=True, slots=True)
class Access:
    """The address, credentials and proxy settings for one API server.

    `tls` is None for plain HTTP. A `ClientTls` reloads its own files. For an `ssl.SSLContext`, `ca_file` names the CA
    file if that may change at run time. `server_name` overrides the host of `server` in certificate verification.
    `proxy_from` names the setting that `proxy` came from, for messages. `headers` are sent with every request, as for
    impersonation. `plugin` supplies the token or the certificate of `tls`, if the login is by an `exec` plugin.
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
    plugin: ExecLogin | None = None

    def renew_cas(self) -> None:
        """Add the CAs now in `ca_file` to those that new connections trust, after a failed verification."""
        if isinstance(self.tls, ssl.SSLContext) and self.ca_file is not None:
            with suppress(OSError):  # Includes ssl.SSLError. The earlier CAs stay trusted.
                self.tls.load_verify_locations(self.ca_file)


def in_cluster_access(environ: Mapping[str, str], directory: Path = SERVICE_ACCOUNT_DIR) -> Access:
    """Build the API server's address and credentials from a Pod's environment and service account files.

    Outside a Pod, it raises a CredentialsError that names what is missing.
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


def _checked_token(text: str, origin: str) -> str:
    token = text.strip()
    if not token or not token.isascii() or not token.isprintable() or " " in token:
        raise CredentialsError(f"{origin}: must be one token of printable ASCII characters")
    return token
