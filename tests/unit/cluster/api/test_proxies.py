"""Which proxy the environment names: the cases of Go's httpproxy."""

import pytest

from cluster.api.proxies import proxy_of_environment

SERVER = "https://api.example.org:6443"


@pytest.mark.parametrize(
    ("environ", "found"),
    [
        ({}, None),
        ({"HTTPS_PROXY": "http://p:1"}, ("http://p:1", "HTTPS_PROXY")),
        ({"https_proxy": "p:1"}, ("http://p:1", "https_proxy")),
        ({"HTTPS_PROXY": "", "https_proxy": "socks5://p"}, ("socks5://p", "https_proxy")),
        ({"HTTP_PROXY": "http://p:1", "ALL_PROXY": "http://p:1"}, None),
    ],
)
def test_variables(environ: dict[str, str], found: tuple[str, str] | None) -> None:
    assert proxy_of_environment(SERVER, environ) == found


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1", "127.1.2.3", "[::1]"])
def test_this_machine_needs_no_proxy(host: str) -> None:
    assert proxy_of_environment(f"https://{host}:6443", {"HTTPS_PROXY": "p"}) is None


@pytest.mark.parametrize(
    ("without", "host", "direct"),
    [
        ("*", "198.18.0.1", True),
        ("a, 198.18.0.0/15 ,b", "198.18.0.1:6443", True),
        ("198.18.0.0/24", "198.18.1.1", False),
        ("198.18.0.1", "198.18.0.1", True),
        ("198.18.0.1:443", "198.18.0.1", True),
        ("198.18.0.1:443", "198.18.0.1:6443", False),
        ("2001:2::/48", "[2001:2::1]:6443", True),
        ("2001:2::1", "[2001:2::1]", True),
        ("[2001:2::1]:443", "[2001:2::1]", True),
        ("[2001:2::1]:443", "[2001:2::1]:6443", False),
        ("example.org", "api.example.org", True),
        ("Example.org", "example.ORG", True),
        (".example.org", "api.example.org", True),
        (".example.org", "example.org", False),
        ("*.example.org", "api.example.org", True),
        ("example.org:443", "api.example.org:6443", False),
        ("ample.org", "example.org", False),
        (",,", "example.org", False),
        ("198.18.0.0/99", "198.18.0.1", False),
    ],
)
def test_no_proxy(without: str, host: str, direct: bool) -> None:
    found = proxy_of_environment(f"https://{host}", {"HTTPS_PROXY": "p", "no_proxy": without})
    assert (found is None) is direct
