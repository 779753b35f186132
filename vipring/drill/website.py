"""Parses `--url` into the host and path to request from the Service's address. The host is never resolved."""

import re
import ssl
from dataclasses import dataclass
from ipaddress import ip_address
from pathlib import Path
from typing import Final
from urllib.parse import quote, urljoin, urlsplit

from cluster.api.tls import client_context
from cluster.text import quoted, shown
from vipring.drill.errors import DrillError

PORTS: Final = {"http": 80, "https": 443}
_ALLOWED: Final = "allowed: http[s]://HOST[:PORT][/PATH], with an IPv6 address in brackets"
_NAME: Final = re.compile(r"[a-z0-9_.-]+")
_UNESCAPED: Final = "%/?:@!$&'()*+,;=[]"


@dataclass(frozen=True, slots=True)
class Website:
    """The page that a drill requests.

    `host` is an ASCII name, or an IP address without brackets. `path` includes the query. `tls` is None for http.
    """

    host: str
    port: int
    path: str
    tls: ssl.SSLContext | None = None

    @property
    def scheme(self) -> str:
        """The URL's scheme: `http` or `https`."""
        return "http" if self.tls is None else "https"

    @property
    def authority(self) -> str:
        """The Host header, as a browser sends it."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return host if self.port == PORTS[self.scheme] else f"{host}:{self.port}"

    @property
    def url(self) -> str:
        """The URL as it is requested."""
        return f"{self.scheme}://{self.authority}{self.path}"

    def upgraded(self, location: str) -> str | None:
        """Return the redirect's URL if `location` leads from http to https on the same host, else None.

        An ingress controller sends such redirects itself, without contacting the application.
        """
        try:
            to = urlsplit(urljoin(self.url, location))
        except ValueError:
            return None
        return to.geturl() if (self.scheme, to.scheme, to.hostname) == ("http", "https", self.host) else None


def website(url: str, *, cacert: Path | None = None, insecure: bool = False) -> Website:
    """Build a Website from --url and the TLS flags. Raises DrillError if they are invalid.

    Certificates are verified with `cacert`, or else with the system's CAs.
    """
    if re.match(r"([^/]*//)?[^/?#]*@", url):
        raise DrillError("--url: a user or password is not supported; name a page that needs none")
    try:
        parts = urlsplit(url)
        host = _host(parts.hostname or "")
        default = PORTS[parts.scheme]
        port = default if parts.port is None else parts.port
        path = quote((parts.path or "/") + (f"?{parts.query}" if parts.query else ""), safe=_UNESCAPED)
    except ValueError, KeyError:
        raise DrillError(f"--url: {quoted(url)} is not the URL of a website; {_ALLOWED}") from None
    if parts.scheme == "https":
        return Website(host, port, path, _context(cacert, insecure=insecure))
    if cacert or insecure:
        raise DrillError("--cacert and --insecure need a --url that begins with https://")
    return Website(host, port, path)


def _host(text: str) -> str:
    """Normalise a URL's host to an IP address or an ASCII (IDNA) name. Raises ValueError if it is neither."""
    try:
        return str(ip_address(text))
    except ValueError:
        name = text.removesuffix(".").encode("idna").decode()
    if not _NAME.fullmatch(name):
        raise ValueError(name)
    return name


def _context(cacert: Path | None, *, insecure: bool) -> ssl.SSLContext:
    if cacert and insecure:
        raise DrillError("--cacert and --insecure exclude each other")
    context = client_context(verify=not insecure)
    try:
        if cacert:
            context.load_verify_locations(cacert)
        else:
            context.load_default_certs()
    except OSError as error:
        why = "it holds no certificate in PEM format" if isinstance(error, ssl.SSLError) else error.strerror
        raise DrillError(f"--cacert: cannot read {shown(str(cacert))}: {why}") from None
    context.set_alpn_protocols(["http/1.1"])
    return context
