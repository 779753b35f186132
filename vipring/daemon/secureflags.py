"""The flags of the HTTPS port for metrics. Standard library only."""

import argparse
from dataclasses import dataclass
from typing import Final

from vipring.daemon.flagvalues import Source

SECURE_PORT_FLAG: Final = "secure-metrics-port"
SECURE_PORT_VARIABLE: Final = "VIPRING_SECURE_METRICS_PORT"
"""The chart and `vipring migrate` set this variable instead of the flag."""
TLS_FLAGS: Final = {
    "metrics-cert-dir": (
        "DIR",
        "directory with tls.crt and tls.key, which are reloaded when they change (default: a self-signed certificate)",
    ),
    "tls-min-version": ("VERSION", "VersionTLS12 or VersionTLS13 (default: VersionTLS13)"),
    "tls-cipher-suites": ("NAME,...", "IANA names of the allowed TLS 1.2 cipher suites (default: Python's)"),
    "tls-curve-preferences": (
        "NUMBER,...",
        "IANA numbers of the allowed curves, including at least one of 23, 24 and 25 (default: all)",
    ),
}
"""MetalLB's TLS flags, each with its metavar and help text. They have no effect without --secure-metrics-port."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SecureOptions:
    """The settings of the HTTPS metrics port.

    The TLS settings are validated only when the port is set up, because a bad value must not stop the process.
    """

    port: int
    host: str = ""
    kubeconfig: str | None = None
    cert_dir: str = ""
    min_version: str = ""
    cipher_suites: tuple[str, ...] = ()
    curves: tuple[str, ...] = ()


def add_secure_flags(parser: argparse.ArgumentParser) -> None:
    """Add the flags that `secure_options` reads, and --plain-metrics."""
    parser.add_argument(
        f"--{SECURE_PORT_FLAG}",
        metavar="PORT",
        help="also serve /metrics over HTTPS on this port, to Kubernetes users authorized to get /metrics "
        f"({SECURE_PORT_VARIABLE}; default: none; MetalLB uses 9120)",
    )
    parser.add_argument(
        "--plain-metrics",
        metavar="BOOL",
        nargs="?",
        const="true",
        help="true serves /metrics on the HTTP port without a login, and false not at all (default: with a login)",
    )
    for name, (values, text) in TLS_FLAGS.items():
        parser.add_argument(f"--{name}", metavar=values, nargs="?", const="", help=f"for HTTPS: {text}")


def secure_options(source: Source, host: str) -> SecureOptions | None:
    """Parse the flags of the HTTPS metrics port. Returns None if the port is not configured. Raises FlagError."""
    if source.text(SECURE_PORT_FLAG, SECURE_PORT_VARIABLE)[0] in ("", "0"):
        return None

    def listed(flag: str) -> tuple[str, ...]:
        return tuple(source.text(flag)[0].replace(",", " ").split())

    return SecureOptions(
        port=source.port(SECURE_PORT_FLAG, SECURE_PORT_VARIABLE, 0),
        host=host,
        kubeconfig=source.text("kubeconfig")[0] or None,
        cert_dir=source.text("metrics-cert-dir")[0],
        min_version=source.text("tls-min-version")[0],
        cipher_suites=listed("tls-cipher-suites"),
        curves=listed("tls-curve-preferences"),
    )
