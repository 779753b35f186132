"""The TLS context of the HTTPS port: MetalLB's --tls-* flags, and a certificate from files or a self-signed one."""

import re
import ssl
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

import structlog

# A process that loads its certificate from files does not need these modules.
lazy from cryptography import x509
lazy from cryptography.hazmat.primitives import hashes, serialization
lazy from cryptography.hazmat.primitives.asymmetric import ec

from announcer.memoryfile import memory_file
from cluster.lognames import CommonLog
from vipring.daemon.flagvalues import FlagError
from vipring.daemon.secureflags import SecureOptions

log = structlog.get_logger()

FILES: Final = ("tls.crt", "tls.key")
_VERSIONS: Final = {
    "": ssl.TLSVersion.TLSv1_3,
    "VersionTLS13": ssl.TLSVersion.TLSv1_3,
    # MetalLB also accepts TLS 1.0 and 1.1 as the minimum. They are obsolete, so they mean TLS 1.2 here.
    **dict.fromkeys(("VersionTLS12", "VersionTLS11", "VersionTLS10"), ssl.TLSVersion.TLSv1_2),
}
_CURVES: Final = {"23": "prime256v1", "24": "secp384r1", "25": "secp521r1"}
"""OpenSSL's curve names, by their numbers in IANA's registry of TLS groups.

The first is the most widely supported. Python cannot select X25519.
"""
_SUITE: Final = re.compile(
    r"TLS_ECDHE_(ECDSA|RSA)_WITH_(?:AES_(128|256)_(?:CBC|(GCM))_(SHA\d*)|CHACHA20_POLY1305(?:_SHA256)?)"
)


def new_context(options: SecureOptions) -> ssl.SSLContext:
    """Create a TLS server context, restricted by the --tls-* flags and without a certificate. Raises FlagError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    # Forbid renegotiation, with which a client could repeat the costly handshake without end.
    context.options |= ssl.OP_NO_RENEGOTIATION
    if options.min_version not in _VERSIONS:
        raise FlagError(
            f"--tls-min-version: {options.min_version!r} is not known; allowed: VersionTLS12, VersionTLS13"
        )
    context.minimum_version = _VERSIONS[options.min_version]
    if options.cipher_suites and context.minimum_version < ssl.TLSVersion.TLSv1_3:
        try:
            context.set_ciphers(":".join(filter(None, map(_openssl_name, options.cipher_suites))))
        except ssl.SSLError:
            raise FlagError(
                "--tls-cipher-suites: none of them is available; allowed: TLS_ECDHE_* with AES or CHACHA20"
            ) from None
    if options.curves:
        curve = next((name for number, name in _CURVES.items() if number in options.curves), None)
        if curve is None:
            raise FlagError("--tls-curve-preferences: none of them is available; allowed: 23, 24, 25")
        # Python's ssl module can set only one curve, not a list of preferences.
        context.set_ecdh_curve(curve)
    return context


def _openssl_name(suite: str) -> str:
    """Translate an IANA cipher suite name to OpenSSL's. Empty if it lacks forward secrecy or has an obsolete cipher."""
    found = _SUITE.fullmatch(suite)
    if found is None:
        return ""
    signature, bits, mode, digest = found.groups()
    cipher = filter(None, (f"AES{bits}", mode, digest)) if bits else ("CHACHA20", "POLY1305")
    return "-".join(("ECDHE", signature, *cipher))


def self_signed() -> bytes:
    """A new key and its certificate, as PEM."""
    key = ec.generate_private_key(ec.SECP256R1())
    now = datetime.now(UTC)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "vipring")])
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
        .not_valid_before(now - timedelta(days=1))
        .not_valid_after(now + timedelta(days=3650))
        .add_extension(x509.SubjectAlternativeName([x509.DNSName("localhost")]), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return private + certificate.public_bytes(pem)


class Certificates:
    """Provides the TLS context for each new connection, and reloads the certificate when its files change.

    If the files cannot be loaded, the previous certificate stays in use, or at first a self-signed one. Raises
    FlagError, and OSError if the kernel does not support in-memory files.
    """

    def __init__(self, options: SecureOptions) -> None:
        self._options = options
        self._files = [Path(options.cert_dir, name) for name in FILES] if options.cert_dir else []
        self._seen: object = []
        loaded = self._load_if_changed()
        self._context = loaded or self._self_signed()

    def refresh_context(self) -> ssl.SSLContext:
        """Return the TLS context, after reloading the certificate if its files have changed."""
        loaded = self._load_if_changed()
        if loaded is not None:
            self._context = loaded
        return self._context

    def _load_if_changed(self) -> ssl.SSLContext | None:
        before = self._seen
        self._seen = [_version(file) for file in self._files]
        if self._seen == before:
            return None
        context = new_context(self._options)
        try:
            # The empty password keeps OpenSSL from prompting on the terminal if the key is encrypted.
            context.load_cert_chain(self._files[0], self._files[1], password=b"")
        except OSError as error:
            log.warning(
                CommonLog.METRICS_CERTIFICATE_REFUSED, directory=self._options.cert_dir, error=str(error)
            )
            return None
        log.info(CommonLog.METRICS_CERTIFICATE_LOADED, directory=self._options.cert_dir)
        return context

    def _self_signed(self) -> ssl.SSLContext:
        context = new_context(self._options)
        # Use an in-memory file: Python loads keys only from files, and the container's file system is read-only.
        with memory_file("certificate", self_signed()) as file:
            context.load_cert_chain(f"/proc/self/fd/{file.fileno()}")
        return context


def _version(file: Path) -> tuple[int, int, int] | None:
    """Return the file's inode, ctime and size, which change when it is written or replaced. None if `stat` fails."""
    try:
        status = file.stat()
    except OSError:
        return None
    return status.st_ino, status.st_ctime_ns, status.st_size
