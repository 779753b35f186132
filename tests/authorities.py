"""Certificates for tests: roots, intermediates and servers on 127.0.0.1, in good and in bad order."""

import ssl
import tempfile
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from cluster.api.tls import ClientTls


@dataclass(frozen=True)
class Pair:
    """A certificate with its key."""

    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey

    @property
    def pem(self) -> bytes:
        return self.certificate.public_bytes(serialization.Encoding.PEM)

    @property
    def key_pem(self) -> bytes:
        return self.key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )

    def server_context(self, *above: Pair) -> ssl.SSLContext:
        """For a server that shows this certificate, and those above it."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        with tempfile.NamedTemporaryFile() as file:
            Path(file.name).write_bytes(b"".join([self.pem, *(pair.pem for pair in above), self.key_pem]))
            context.load_cert_chain(file.name)
        return context


def issue(
    name: str,
    issuer: Pair | None = None,
    *,
    ca: bool = True,
    days: tuple[int, int] = (-1, 30),
    host: str = "127.0.0.1",
    key: ec.EllipticCurvePrivateKey | None = None,
    key_ids: bool = True,
    issuer_serial: bool = False,
    usages: tuple[x509.ObjectIdentifier, ...] = (ExtendedKeyUsageOID.SERVER_AUTH,),
    more: tuple[x509.ExtensionType, ...] = (),
) -> Pair:
    """A certificate valid from the first to the second of `days` from now; signed by itself without an issuer.

    `key_ids`: whether it and its issuer are known by key identifiers. `issuer_serial`: it names its issuer by name
    and number.
    """
    key = key or ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    now = datetime.now(UTC)
    signer = issuer.key if issuer else key
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer.certificate.subject if issuer else subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now + timedelta(days=days[0]))
        .not_valid_after(now + timedelta(days=days[1]))
        .add_extension(x509.BasicConstraints(ca=ca, path_length=None), critical=True)
    )
    extensions = list(more)
    if key_ids:
        extensions.append(x509.SubjectKeyIdentifier.from_public_key(key.public_key()))
    if issuer_serial and issuer:
        names = [x509.DirectoryName(issuer.certificate.subject)]
        extensions.append(x509.AuthorityKeyIdentifier(None, names, issuer.certificate.serial_number))
    elif key_ids:
        extensions.append(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()))
    if not ca:
        extensions.append(x509.ExtendedKeyUsage(usages))
        if host:
            extensions.append(x509.SubjectAlternativeName([x509.IPAddress(ip_address(host))]))
    for extension in extensions:
        builder = builder.add_extension(extension, critical=False)
    return Pair(builder.sign(signer, hashes.SHA256()), key)


def client_tls(**options) -> ssl.SSLContext:
    """The first context of a `ClientTls`, which never reloads its files."""
    return ClientTls(**options).contexts()[0]
