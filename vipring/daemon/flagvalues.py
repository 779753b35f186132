"""Reads and validates the values of a daemon's flags and environment variables. Imports no third-party library."""

import argparse
import ipaddress
from collections.abc import Mapping, Sequence

from cluster.times import go_duration

Network = ipaddress.IPv4Network | ipaddress.IPv6Network
_HOUR_S = 3600


class FlagError(Exception):
    """A flag, an environment variable or a file it names cannot be used.

    The text is one line that names the culprit and says what is allowed. `status` is the exit status: 2 for
    a wrong value, 1 for something that is missing.
    """

    def __init__(self, text: str, *, status: int = 2) -> None:
        super().__init__(text)
        self.status = status


class Source:
    """Reads each setting from its flag, else its environment variable, else a default. Errors name the source used."""

    def __init__(self, flags: argparse.Namespace, env: Mapping[str, str]) -> None:
        self._flags = flags
        self._env = env

    def text(self, flag: str, variable: str = "", default: str = "") -> tuple[str, str]:
        """Return a setting's value, and the name of the flag or variable that set it.

        An empty variable counts as unset.
        """
        given: object = getattr(self._flags, flag.replace("-", "_"))
        if given is not None:
            return str(given), f"--{flag}"
        if variable and self._env.get(variable):
            return self._env[variable], variable
        return default, f"--{flag}"

    def port(self, flag: str, variable: str, default: int) -> int:
        """A TCP/UDP port, 1 to 65535."""
        value, name = self.text(flag, variable, str(default))
        if not value.isascii() or not value.isdigit() or not 1 <= int(value) <= 65535:
            raise FlagError(f"{name}: {value!r} is not a port; allowed: 1 to 65535")
        return int(value)

    def duration(self, flag: str, default: float, allowed: tuple[float, float], variable: str = "") -> float:
        """Seconds, from a Go duration such as 10m or 1h30m."""
        value, name = self.text(flag, variable)
        if not value:
            return default
        low, high = allowed
        seconds = go_duration(value)
        if seconds is None or not low <= seconds <= high:
            examples = "90s, 10m, 1h30m" if high >= _HOUR_S else f"it with a unit, such as {default:g}s"
            raise FlagError(
                f"{name}: {value!r} is not a duration from {low:g}s to {high:g}s (write {examples})"
            )
        return seconds

    def number(self, flag: str, default: int, allowed: tuple[int, int]) -> int:
        """A whole number within bounds."""
        value, name = self.text(flag, default=str(default))
        low, high = allowed
        if not value.isascii() or not value.isdigit() or not low <= int(value) <= high:
            raise FlagError(f"{name}: {value!r} is not a number from {low} to {high}")
        return int(value)

    def one_of(self, flag: str, variable: str, allowed: Sequence[str], default: str) -> str:
        """Return the setting's value. Raises FlagError unless it is in `allowed`."""
        value, name = self.text(flag, variable, default)
        if value not in allowed:
            raise FlagError(f"{name}: {value!r} is not known; allowed: {', '.join(allowed)}")
        return value

    def networks(self, flag: str, variable: str) -> tuple[Network, ...] | None:
        """Parse a comma-separated list of addresses and networks. None if the setting is empty or unset."""
        value, name = self.text(flag, variable)
        if not value:
            return None
        try:
            return tuple(ipaddress.ip_network(part.strip(), strict=False) for part in value.split(","))
        except ValueError:
            raise FlagError(
                f"{name}: {value!r} is not a list of addresses or networks (write 10.0.0.11,10.1.0.0/16)"
            ) from None

    def switch(self, flag: str, variable: str = "", *, default: bool = False) -> bool:
        """Read a Go-style boolean flag: --flag, --flag=true or --flag=false."""
        return self.one_of(flag, variable, ("true", "false"), str(default).lower()) == "true"


def check_address(value: str, name: str) -> None:
    """Raises FlagError unless the value of this flag or variable is an IP address."""
    try:
        ipaddress.ip_address(value)
    except ValueError:
        raise FlagError(f"{name}: {value!r} is not an IP address") from None
