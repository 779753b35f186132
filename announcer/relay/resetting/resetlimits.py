"""Finds what keeps this node from resetting connections although its rules work.

It only reads, and is cheap to repeat.
"""

import math
import os
from contextlib import suppress
from typing import Final

from announcer.netlink import attributes
from announcer.relay.kernel import conntrack
from announcer.relay.kernel.netlink import Netfilter, Request
from announcer.relay.messages import ResetLimit

CONNTRACK_PAUSE_S: Final = 300.0
"""The interval between tests of whether conntrack is readable. While its module is missing, each runs modprobe."""

_MODULE: Final = "/sys/module/nf_conntrack_netlink"
_GET_FLOWTABLE: Final = 0xA17
_FLOWTABLE_USE: Final = 4


class ResetLimits:
    """Detects what prevents some connection resets on this node. Caches whether conntrack is readable."""

    def __init__(self) -> None:
        self._readable = True
        self._ask_at = -math.inf

    def find(self, kernel: Netfilter, now: float, *, has_cilium: bool) -> tuple[ResetLimit, ...]:
        """Return the conditions that currently prevent some connection resets. Never raises.

        Even beside kube-proxy, Cilium translates its Pods' ClusterIPs, and tunnels them past netfilter (cilium
        bpf/bpf_lxc.c).
        """
        if now >= self._ask_at or (not self._readable and os.path.exists(_MODULE)):
            self._readable = conntrack.is_readable(kernel)
            self._ask_at = now + CONNTRACK_PAUSE_S
        found = {
            ResetLimit.NO_CONNTRACK: not self._readable,
            ResetLimit.FLOWTABLE: _uses_flowtable(kernel),
            ResetLimit.CILIUM: has_cilium,
        }
        return tuple(limit for limit, applies in found.items() if applies)


def _uses_flowtable(kernel: Netfilter) -> bool:
    """Whether any nftables rule offloads connections to a flowtable. The query loads no kernel module."""
    with suppress(OSError):
        flowtables = list(kernel.dump(Request(_GET_FLOWTABLE, 0)))
        return any(any(attributes(each)[_FLOWTABLE_USE]) for each in flowtables)
    return False
