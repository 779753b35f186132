"""Which certificates and keys a TLS context loads, and what it says about those that it cannot use."""

import ssl
import stat
from datetime import UTC, datetime

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.serialization import Encoding

from cluster.api.issuers import signed
from cluster.api.tls import ClientTls, certificates
from cluster.errors import CredentialsError
from tests.authorities import client_tls, issue

FIRST = issue("first")
SECOND = issue("second")
ME = issue("me", FIRST, ca=False)
NO_CERTIFICATE = ssl.DER_cert_to_PEM_cert(b"no certificate").encode()


def trusted(context):
    return sorted(each["subject"][0][0][1] for each in context.get_ca_certs())


def write_file(file, data):
    file.write_bytes(data)
    return file


@pytest.fixture
def shown(monkeypatch):
    """The mode and the certificates of each file from which a context has loaded a client certificate."""
    files = []
    load = ssl.SSLContext.load_cert_chain

    def noting(context, file, **options):
        load(context, file, **options)
        files.append((stat.S_IMODE(file.stat().st_mode), certificates(file.read_bytes())))

    monkeypatch.setattr(ssl.SSLContext, "load_cert_chain", noting)
    return files


@pytest.mark.parametrize(
    ("options", "names"),
    [({}, ["first"]), ({"ca_data": SECOND.pem}, ["second"]), ({"verify": False}, [])],
    ids=["no CA", "a CA", "no verification"],
)
def test_the_systems_cas_count_only_where_no_other_is_given(options, names, tmp_path, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str(write_file(tmp_path / "system.crt", FIRST.pem)))
    monkeypatch.setenv("SSL_CERT_DIR", str(tmp_path))
    assert trusted(client_tls(**options)) == names


def test_damaged_cas_are_passed_over():
    no_base64 = FIRST.pem.replace(b"\n", b"\n!", 1)
    assert trusted(client_tls(ca_data=no_base64 + NO_CERTIFICATE + SECOND.pem)) == ["second"]


def test_damaged_cas_alone_are_an_error():
    with pytest.raises(CredentialsError) as caught:
        client_tls(ca_data=NO_CERTIFICATE)
    assert str(caught.value) == "certificate-authority-data: no usable CA: holds no certificate in PEM form"


def test_an_error_without_a_number_is_shown_by_its_text(tmp_path, monkeypatch):
    def fail(_):
        raise OSError("the volume is gone")

    monkeypatch.setattr("cluster.api.tls.stamp", fail)
    with pytest.raises(CredentialsError, match=r"ca\.crt: no usable CA: the volume is gone$"):
        client_tls(ca_file=tmp_path / "ca.crt")


@pytest.mark.parametrize(
    "options",
    [
        {"cert_data": ME.pem, "key_data": ME.key_pem},
        {"cert_data": ME.pem + ME.key_pem},
    ],
    ids=["two parts", "the key beside the certificate"],
)
def test_the_copy_of_the_key_is_for_its_owner_only(options, shown):
    client_tls(verify=False, **options)
    assert shown == [(0o600, [ME.certificate.public_bytes(Encoding.DER)])]


def test_data_takes_precedence_over_files(tmp_path, shown):
    client_tls(
        verify=False,
        cert_data=ME.pem,
        cert_file=write_file(tmp_path / "crt", FIRST.pem),
        key_data=ME.key_pem,
        key_file=write_file(tmp_path / "key", FIRST.key_pem),
    )
    assert [loaded for _, loaded in shown] == [[ME.certificate.public_bytes(Encoding.DER)]]


def test_a_key_of_another_certificate_is_named_in_openssls_short_words(tmp_path):
    file = write_file(tmp_path / "me.crt", ME.pem)
    with pytest.raises(CredentialsError) as caught:
        client_tls(verify=False, cert_file=file, key_data=FIRST.key_pem)
    assert str(caught.value) == f"{file}: no usable client certificate and key: KEY_VALUES_MISMATCH"


def test_a_new_ca_counts_while_the_key_file_is_missing(tmp_path):
    ca = write_file(tmp_path / "ca", FIRST.pem)
    key = write_file(tmp_path / "key", ME.key_pem)
    tls = ClientTls(ca_file=ca, cert_data=ME.pem, key_file=key)
    key.unlink()
    ca.write_bytes(FIRST.pem + SECOND.pem)
    assert trusted(tls.contexts()[0]) == ["first", "second"]


def test_a_key_file_that_was_emptied_and_removed_counts_again_when_it_returns(tmp_path):
    key = write_file(tmp_path / "key", ME.key_pem)
    tls = ClientTls(verify=False, cert_data=ME.pem, key_file=key)
    before = tls.contexts()
    key.write_bytes(b"")
    assert tls.contexts() == before
    key.unlink()
    assert tls.contexts() == before
    key.write_bytes(ME.key_pem)
    assert tls.contexts() != before


def test_a_signature_with_a_weak_hash_vouches_for_nothing():
    key = rsa.generate_private_key(65537, 1024)
    name = x509.Name.from_rfc4514_string("CN=ca")
    start, now, end = (datetime(2026, 1, day, tzinfo=UTC) for day in (1, 2, 3))
    ca = (
        x509.CertificateBuilder(name, name, key.public_key(), 1)
        .not_valid_before(start)
        .not_valid_after(end)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(key, hashes.SHA256())
    )
    der = ca.public_bytes(Encoding.DER)

    def signed_again(number, algorithm):
        """The builder refuses weak hashes. The OIDs of RSA signatures differ in their last number only (RFC 8017)."""
        pkcs1 = bytes.fromhex("2a864886f70d0101")
        oids = pkcs1 + bytes([11]), pkcs1 + bytes([number])
        signature = key.sign(ca.tbs_certificate_bytes.replace(*oids), padding.PKCS1v15(), algorithm)
        return der.replace(*oids).replace(ca.signature, signature)

    assert signed(signed_again(13, hashes.SHA512()), der, now) is True
    assert signed(signed_again(5, hashes.SHA1()), der, now) is False
