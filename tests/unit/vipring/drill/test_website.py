"""`--url`: what it means, and what counts as an answer of a real server on loopback."""

import socket
import threading
import time
from contextlib import contextmanager, suppress

import pytest
from cryptography import x509

from tests.authorities import issue
from vipring.drill.client import Client
from vipring.drill.errors import DrillError
from vipring.drill.exchange import BODY_BYTES, Response
from vipring.drill.target import DrillPort
from vipring.drill.website import website

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi"


@pytest.mark.parametrize(
    ("typed", "host", "port", "url"),
    [
        ("http://Shop.test.", "shop.test", 80, "http://shop.test/"),
        ("https://shop.test:443/a b?c=%20&d=@#e", "shop.test", 443, "https://shop.test/a%20b?c=%20&d=@"),
        ("https://shop.test:80?a", "shop.test", 80, "https://shop.test:80/?a"),
        ("http://[2001:2:0::1]:8080/", "2001:2::1", 8080, "http://[2001:2::1]:8080/"),
        ("http://bücher.test/ü", "xn--bcher-kva.test", 80, "http://xn--bcher-kva.test/%C3%BC"),
    ],
)
def test_a_url_is_read_as_a_browser_reads_it(typed, host, port, url):
    site = website(typed)
    assert (site.host, site.port, site.url) == (host, port, url)


@pytest.mark.parametrize(
    "typed",
    [
        "",
        "shop.test",
        "ftp://shop.test",
        "http://",
        "http://a:b",
        "http://a:70000",
        "http://2001:2::1/",
        "http://a b",
        "http://a..b",
        "http://[a",
    ],
)
def test_what_is_no_url_is_refused(typed):
    with pytest.raises(DrillError, match="allowed: http"):
        website(typed)


@pytest.mark.parametrize("typed", ["https://me:hidden@shop.test/", "me:hidden@shop.test"])
def test_a_password_is_refused_and_not_repeated(typed):
    with pytest.raises(DrillError, match="password") as refused:
        website(typed)
    assert "hidden" not in str(refused.value)


def test_the_flags_for_certificates_must_make_sense(tmp_path):
    (tmp_path / "text").write_text("text")
    for url, flags, said in (
        ("http://a", {"insecure": True}, "begins with https://"),
        ("https://a", {"insecure": True, "cacert": tmp_path / "text"}, "exclude each other"),
        ("https://a", {"cacert": tmp_path / "text"}, "no certificate in PEM"),
        ("https://a", {"cacert": tmp_path / "none"}, "No such file"),
    ):
        with pytest.raises(DrillError, match=said):
            website(url, **flags)


@contextmanager
def serving(reply, tls=None, address="127.0.0.1"):
    """A server for one connection; its port, and a list that gets the request."""
    requests = []

    def serve():
        with (
            suppress(OSError),
            listener.accept()[0] as plain,
            tls.wrap_socket(plain, server_side=True) if tls else plain as connection,
        ):
            requests.append(connection.recv(4096))
            connection.sendall(reply)

    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.create_server((address, 0), family=family) as listener:
        listener.settimeout(10)
        thread = threading.Thread(target=serve)
        thread.start()
        yield listener.getsockname()[1], requests
        thread.join()


def send_request(site, port, address="127.0.0.1"):
    """Returns the response, or the code of its failure."""
    client = Client(address, DrillPort(port, "TCP", website=site), rate=10, forget=False, timeout_s=10)
    client._ask(0, time.monotonic())
    while client._open:
        client._take(1)
        client._give_up(time.monotonic())
    assert bool(client.answers.answered) == (client.failure is None)
    return client.response or client.failure.code


def head(status, *headers):
    return "\r\n".join([f"HTTP/1.1 {status} Text", *headers, "", ""]).encode()


@pytest.mark.system
@pytest.mark.parametrize(
    ("reply", "expected"),
    [
        (OK, Response(200)),
        (head(103) + OK, Response(200)),
        (head(200) + b"until the end", Response(200)),
        (head(200, "Transfer-Encoding: chunked") + b"2\r\nhi\r\n0\r\n\r\n", Response(200)),
        (head(200, "Content-Length: 999999999") + bytes(BODY_BYTES), Response(200)),
        (head(302, "Location: /login"), Response(302, "/login")),
        (head(401), Response(401)),
        (head(404), "HTTP 404"),
        (head(502), "HTTP 502"),
        (OK[:-1], "incomplete response"),
        (b"", "incomplete response"),
        (b"SSH-2.0\r\n\r\n", "invalid response"),
    ],
    ids=lambda value: repr(value)[:45],
)
def test_what_counts_as_an_answer(reply, expected):
    with serving(reply) as (port, _):
        assert send_request(website("http://shop.test"), port) == expected


@pytest.mark.system
@pytest.mark.parametrize("address", ["127.0.0.1", "::1"])
def test_the_request_goes_to_the_address_and_names_the_host(address):
    with serving(OK, address=address) as (port, requests):
        assert send_request(website(f"http://shop.test:{port}/cart?a=1"), port, address) == Response(200)
    assert requests[0].startswith(f"GET /cart?a=1 HTTP/1.1\r\nHost: shop.test:{port}\r\n".encode())


@pytest.mark.system
@pytest.mark.parametrize(
    ("host", "trust", "expected"),
    [
        ("shop.test", "cacert", Response(200)),
        ("other.test", "cacert", "certificate"),
        ("shop.test", "system", "certificate"),
        ("other.test", "insecure", Response(200)),
    ],
)
def test_https_names_the_host_and_verifies_it(tmp_path, host, trust, expected):
    root = issue("root")
    names = []
    (tmp_path / "ca").write_bytes(root.pem)
    named = x509.SubjectAlternativeName([x509.DNSName("shop.test")])
    tls = issue("shop", root, ca=False, host="", more=(named,)).server_context()
    tls.sni_callback = lambda _socket, name, _context: names.append(name)
    flags = {"cacert": {"cacert": tmp_path / "ca"}, "insecure": {"insecure": True}, "system": {}}[trust]
    with serving(head(200) + bytes(50_000), tls) as (port, _):
        assert send_request(website(f"https://{host}", **flags), port) == expected
    assert names == [host]


@pytest.mark.system
def test_cacert_may_be_an_intermediate_ca_on_every_python(tmp_path):
    intermediate = issue("intermediate", issue("root"))
    (tmp_path / "ca").write_bytes(intermediate.pem)
    with serving(head(200), issue("shop", intermediate, ca=False).server_context()) as (port, _):
        assert send_request(website("https://127.0.0.1", cacert=tmp_path / "ca"), port) == Response(200)


@pytest.mark.system
def test_https_to_a_port_without_tls_fails():
    with serving(head(400)) as (port, _):
        assert send_request(website("https://shop.test"), port) == "TLS"
