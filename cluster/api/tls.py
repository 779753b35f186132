"""Verifies server certificates and presents client certificates in the way that client-go does.

Every certificate in the CA file is a trust anchor: a root, an intermediate CA, or the server's own certificate.
OpenSSL finds the issuer by name and serial number, whereas Go checks signatures. So OpenSSL fails if several CAs share
a name, as during a rotation, or if a CA was renewed with the same key. `ClientTls.vouch` handles these cases.
"""

import base64
import binascii
import re
import ssl
import tempfile
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime
from pathlib import Path

from cluster.api.files import Stamp, read_bytes, stamp
from cluster.errors import CredentialsError
lazy from cluster.api.issuers import signed  # Daemons rarely need it.

_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----(.*?)-----END CERTIFICATE-----", re.DOTALL)


def client_context(*, verify: bool = True) -> ssl.SSLContext:
    """A client's context that trusts no CA yet.

    Unlike `ssl.create_default_context`, it verifies alike on every Python.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    # Private CAs often lack extensions that RFC 5280 asks for. Go and curl accept them.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if not verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return context


class ClientTls:
    """The TLS contexts of one client, which are rebuilt when a CA, certificate or key file changes.

    Each `*_data` argument takes precedence over its `*_file`. Without a CA, the system's CAs are trusted. The
    constructor raises a CredentialsError that names an unusable file. After later errors, the last valid content stays
    in use. `supply` returns the current certificate and key in PEM form, in place of their four arguments.
    """

    def __init__(
        self,
        *,
        ca_file: Path | None = None,
        ca_data: bytes | None = None,
        verify: bool = True,
        cert_file: Path | None = None,
        cert_data: bytes | None = None,
        key_file: Path | None = None,
        key_data: bytes | None = None,
        supply: Callable[[], bytes] | None = None,
    ) -> None:
        self._verify = verify
        self._ca = _Content(None if ca_data else ca_file, ca_data)
        self._cert = _Content(None if cert_data else cert_file, cert_data)
        self._key = _Content(None if key_data else key_file, key_data)
        self._supply = supply
        self._anchors: list[bytes] = []
        self._vouched: ssl.SSLContext | None = None
        self._reload()
        self._context = self._make_context()

    def contexts(self) -> tuple[ssl.SSLContext, ...]:
        """Return the TLS contexts to try in order, until one accepts the server's certificate.

        They are cached until a CA, certificate or key file changes.
        """
        changed = self._reload()
        if changed:
            with suppress(CredentialsError):
                self._context = self._make_context()
                self._vouched = None
        return (self._context,) if self._vouched is None else (self._context, self._vouched)

    def vouch(self, shown: bytes, now: datetime) -> ssl.SSLContext | None:
        """Return a context that trusts the rejected server certificate `shown` (DER), if a configured CA signed it.

        OpenSSL still verifies the certificate's dates, its purpose and the server's name. From then on, `contexts`
        includes this context.
        """
        if not any(signed(shown, anchor, now) for anchor in self._anchors):
            return None
        if self._vouched is None:
            self._vouched = self._bare()
        self._vouched.load_verify_locations(cadata=shown)
        return self._vouched

    def blind(self) -> ssl.SSLContext:
        """Return a context without verification or client certificate, only for fetching a server's certificate."""
        return client_context(verify=False)

    def _reload(self) -> bool:
        """Reload the CA, certificate and key files, and return whether any content has changed."""
        changed = False
        if self._supply is not None:
            supplied = self._supply()
            changed = supplied != self._cert.data
            self._cert.data = supplied
        for content in (self._ca, self._cert, self._key):
            changed |= content.reload()
        return changed

    def _make_context(self) -> ssl.SSLContext:
        context = self._bare()
        anchors = certificates(self._ca.data) if self._ca.data is not None else []
        usable = []
        for anchor in anchors:
            trusted = _try_to_trust(context, anchor)
            if trusted:
                usable.append(anchor)
        if self._ca.given:
            if not usable:
                raise CredentialsError(
                    f"{self._ca.path or 'certificate-authority-data'}: no usable CA: "
                    f"{self._ca.problem or 'holds no certificate in PEM form'}"
                )
        elif self._verify:
            context.load_default_certs()
        self._anchors = usable
        return context

    def _bare(self) -> ssl.SSLContext:
        """A context that trusts nobody yet, with the client's certificate."""
        context = client_context(verify=self._verify)
        context.hostname_checks_common_name = False
        if self._cert.given:
            self._show_certificate(context)
        return context

    def _show_certificate(self, context: ssl.SSLContext) -> None:
        name = self._cert.path or "client-certificate-data"
        for content in (self._cert, self._key):
            if content.problem:
                raise CredentialsError(
                    f"{content.path}: no usable client certificate and key: {content.problem}"
                )
        # Write the certificate and key to a temporary file, because `ssl` cannot load them from memory.
        with tempfile.TemporaryDirectory(prefix="vipring-") as directory:
            pair = Path(directory) / "pair.pem"
            pair.touch(mode=0o600)
            pair.write_bytes((self._cert.data or b"") + b"\n" + (self._key.data or b""))
            try:
                # A key with a passphrase must not make OpenSSL ask for it on the terminal.
                context.load_cert_chain(pair, password=lambda: "")
            except (OSError, ValueError) as error:
                reason = getattr(error, "reason", None) or str(error)
                raise CredentialsError(f"{name}: no usable client certificate and key: {reason}") from error


class _Content:
    """PEM data that is either given directly or reloaded from a file when that changes."""

    def __init__(self, path: Path | None, data: bytes | None) -> None:
        self.path = path
        self.data = data
        self.problem = ""
        self._stamp: Stamp | None = None

    @property
    def given(self) -> bool:
        return self.path is not None or bool(self.data)

    def reload(self) -> bool:
        """Reload the file, and return whether its content has changed. If it is unreadable, the old data stays."""
        if self.path is None:
            return False
        try:
            seen = stamp(self.path)
            if seen == self._stamp:
                return False
            data = read_bytes(self.path)
        except OSError as error:
            self.problem = "" if self.data else error.strerror or str(error)
            return False
        self._stamp = seen
        self.problem = ""
        before = self.data
        self.data = data
        return data != before


def certificates(pem: bytes) -> list[bytes]:
    """The certificates in a PEM file, in DER; anything between them is passed over."""
    found = []
    for body in _CERTIFICATE.findall(pem):
        with suppress(binascii.Error):
            found.append(base64.b64decode(b"".join(body.split()), validate=True))
    return found


def _try_to_trust(context: ssl.SSLContext, certificate: bytes) -> bool:
    try:
        context.load_verify_locations(cadata=certificate)
    except ssl.SSLError, ValueError:
        return False
    return True
