"""Reads conntrack's TCP timeouts, on which the relay's rules depend."""

import os
from functools import cache
from typing import Final

from announcer.host.sysctls import read_short
from announcer.relay.kernel.shortages import raise_if_shortage
from announcer.relay.ruleset.unknown import Timeouts

_SYSCTLS: Final = "/proc/sys/net/netfilter"
_TCP_TIMEOUT: Final = "nf_conntrack_tcp_timeout_"


def tcp_timeouts() -> Timeouts:
    """Read the sysctls. The result is empty until the conntrack module is loaded. Raises OSError in a shortage."""
    states = {}
    try:
        for state in _tcp_states():
            states[state] = int(read_short(f"{_SYSCTLS}/{_TCP_TIMEOUT}{state}"))
    except OSError as error:
        raise_if_shortage(error)
    return Timeouts.of(states)


@cache
def _tcp_states() -> list[str]:
    """The TCP states that have a conntrack timeout sysctl.

    Raises OSError while there are none, because `@cache` would keep an empty list after conntrack has been loaded.
    """
    names = [name for name in os.listdir(_SYSCTLS) if name.startswith(_TCP_TIMEOUT)]
    if not names:
        raise FileNotFoundError(_TCP_TIMEOUT)
    return [name.removeprefix(_TCP_TIMEOUT) for name in names]
