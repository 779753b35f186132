"""Checks a certificate's issuer by signature, whereas OpenSSL matches names and serial numbers. Pure."""

from datetime import datetime

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.x509.oid import ExtendedKeyUsageOID

_WEAK_HASHES = {"md5", "sha1"}
_FOR_SERVERS = {ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE}


def signed(certificate: bytes, issuer: bytes, now: datetime) -> bool:
    """Whether the CA `issuer` is valid at `now` and has directly signed `certificate`. Both are in DER.

    The result is False for a CA with name constraints or with an unknown critical extension.
    """
    try:
        leaf = x509.load_der_x509_certificate(certificate)
        ca = x509.load_der_x509_certificate(issuer)
        hashed = leaf.signature_hash_algorithm
        if not ca.not_valid_before_utc <= now <= ca.not_valid_after_utc or not _may_sign(ca):
            return False
        if hashed is not None and hashed.name in _WEAK_HASHES:
            return False
        leaf.verify_directly_issued_by(ca)
    except ValueError, TypeError, InvalidSignature, x509.DuplicateExtension:
        return False
    return True


def _may_sign(ca: x509.Certificate) -> bool:
    authority = False
    for extension in ca.extensions:
        match extension.value:
            case x509.BasicConstraints():
                authority = extension.value.ca
            case x509.KeyUsage():
                if not extension.value.key_cert_sign:
                    return False
            case x509.ExtendedKeyUsage():
                if not _FOR_SERVERS & set(extension.value):
                    return False
            case x509.NameConstraints():
                return False
            case x509.UnrecognizedExtension() if extension.critical:
                return False
            case _:
                pass
    return authority
