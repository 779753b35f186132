"""The TLS context of the HTTPS port: MetalLB's --tls-* flags, and a certificate from files or a self-signed one."""

from __future__ import annotations

import re
import ssl
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

import structlog

from announcer.memoryfile import memory_file
from vipring.daemon.flagvalues import FlagError
from vipring.daemon.secureflags import SecureOptions

log = structlog.get_logger()

FILES: Final = ("tls.crt", "tls.key")
_VERSIONS: Final = {
    "": ssl.TLSVersion.TLSv1_3,
    "VersionTLS13": ssl.TLSVersion.TLSv1_3,
    # MetalLB takes the two obsolete versions as well. They are never spoken here.
    **dict.fromkeys(("VersionTLS12", "VersionTLS11", "VersionTLS10"), ssl.TLSVersion.TLSv1_2),
}
_CURVES: Final = {"23": "prime256v1", "24": "secp384r1", "25": "secp521r1"}
"""By their numbers in IANA's registry of TLS groups. The first is the one that most clients have. Python cannot select X25519."""
_SUITE: Final = re.compile(
    r"TLS_ECDHE_(ECDSA|RSA)_WITH_(?:AES_(128|256)_(?:CBC|(GCM))_(SHA\d*)|CHACHA20_POLY1305(?:_SHA256)?)"
)


def new_context(options: SecureOptions) -> ssl.SSLContext:
    """A context without a certificate. It offers nothing that the flags exclude. Raises FlagError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    # A client could repeat the handshake without end.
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
        # Python can set only one.
        context.set_ecdh_curve(curve)
    return context


def _openssl_name(suite: str) -> str:
    """OpenSSL's name for one of IANA's. Empty for a suite without forward secrecy, or with an obsolete cipher."""
    found = _SUITE.fullmatch(suite)
    if found is None:
        return ""
    signature, bits, mode, digest = found.groups()
    cipher = filter(None, (f"AES{bits}", mode, digest)) if bits else ("CHACHA20", "POLY1305")
    return "-".join(("ECDHE", signature, *cipher))


def self_signed() -> bytes:
    """A new key and its certificate, as PEM."""
    # A process with a certificate from files needs none of these.
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec

    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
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
    """The context for each new connection. Raises FlagError, and OSError if the kernel has no memory files.

    Files that cannot be loaded leave the last certificate in use, or at first a self-signed one.
    """

    def __init__(self, options: SecureOptions) -> None:
        self._options = options
        self._files = [Path(options.cert_dir, name) for name in FILES] if options.cert_dir else []
        self._seen: object = []
        self._context = self._renewed() or self._self_signed()

    def context(self) -> ssl.SSLContext:
        """With the certificate that the files have now."""
        self._context = self._renewed() or self._context
        return self._context

    def _renewed(self) -> ssl.SSLContext | None:
        before, self._seen = self._seen, [_version(file) for file in self._files]
        if self._seen == before:
            return None
        context = new_context(self._options)
        try:
            # Without a password, OpenSSL would ask the terminal for that of an encrypted key.
            context.load_cert_chain(self._files[0], self._files[1], password=b"")
        except OSError as error:
            log.warning("metricsCertificateRefused", directory=self._options.cert_dir, error=str(error))
            return None
        log.info("metricsCertificateLoaded", directory=self._options.cert_dir)
        return context

    def _self_signed(self) -> ssl.SSLContext:
        context = new_context(self._options)
        # Python loads keys only from files, and the container's root is read-only.
        with memory_file("certificate", self_signed()) as file:
            context.load_cert_chain(f"/proc/self/fd/{file.fileno()}")
        return context


def _version(file: Path) -> tuple[int, int, int] | None:
    """It changes when the file is written or replaced."""
    try:
        status = file.stat()
    except OSError:
        return None
    return status.st_ino, status.st_ctime_ns, status.st_size
