"""Which proxy the environment names for an API server, by the rules of Go's golang.org/x/net/http/httpproxy. Pure."""

from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address, ip_network
from urllib.parse import urlsplit

from cluster.address import Address


def proxy_of_environment(server: str, environ: Mapping[str, str]) -> tuple[str, str] | None:
    """The proxy for a server's URL and the variable that names it; None for a direct connection."""
    url = urlsplit(server)
    variable = _first_set(environ, f"{url.scheme.upper()}_PROXY", f"{url.scheme}_proxy")
    without = environ.get(_first_set(environ, "NO_PROXY", "no_proxy") or "", "")
    port = url.port or (443 if url.scheme == "https" else 80)
    if variable is None or _direct((url.hostname or "").lower(), str(port), without):
        return None
    value = environ[variable].strip()
    return (value if "://" in value else f"http://{value}"), variable


def _first_set(environ: Mapping[str, str], *names: str) -> str | None:
    return next((name for name in names if environ.get(name)), None)


def _direct(host: str, port: str, without: str) -> bool:
    """Whether a host bypasses the proxy: it is loopback, or matches the NO_PROXY list in `without`."""
    address = _address(host)
    if host == "localhost" or (address is not None and address.is_loopback):
        return True
    return any(_matches(entry.strip().lower(), host, port, address) for entry in without.split(","))


def _matches(entry: str, host: str, port: str, address: Address | None) -> bool:
    """Whether a host matches one NO_PROXY entry: `*`, a CIDR, or an address or domain with an optional port."""
    if entry in {"", "*"}:
        return entry == "*"
    if "/" in entry:
        with suppress(ValueError):
            return address is not None and address in ip_network(entry, strict=False)
    if _address(entry) is None:
        entry, _, only = entry.partition("]:") if entry.startswith("[") else entry.partition(":")
        if only and only != port:
            return False
    entry = entry.strip("[]")
    if (listed := _address(entry)) is not None:
        return listed == address
    domain = entry.removeprefix("*")
    return bool(domain) and (host == domain or host.endswith("." + domain.removeprefix(".")))


def _address(text: str) -> Address | None:
    with suppress(ValueError):
        return ip_address(text)
    return None
