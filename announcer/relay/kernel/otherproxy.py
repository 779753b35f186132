"""Detects a service proxy that bypasses or replaces kube-proxy: Calico eBPF, Antrea or Cilium. It only reads.

A match turns the relay off, so each test looks for something that the network plugin has only while it proxies
Services (docs/internals/relay.md).
"""

import math
from contextlib import suppress
from typing import Final

from announcer.host.proxylinks import CALICO_EBPF, CILIUM, index_of
from announcer.relay.kernel.kubeproxy import legacy_table_has
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.kernel.nftables import rules_of
from announcer.relay.messages import Reason

FIRST_PAUSE_S: Final = 2.0
LONGEST_PAUSE_S: Final = 600.0
"""The limit of the doubling interval between reads of /proc/kallsyms, each of which takes about 0.1 s."""

_ANTREA_NOTRACK: Final = b"Antrea: do not track request packets destined to external IPs"
"""antrea pkg/agent/route/route_linux.go: the comment of the rule by which proxyAll bypasses kube-proxy."""
_CILIUM_PROGRAMS: Final = (b"_cil_sock4_post_", b"_cil_sock6_post_")
"""The names of the eBPF programs that Cilium attaches only when it replaces kube-proxy.

See `post_bind` in cilium pkg/socketlb/socketlb.go. The kernel may truncate a name to 15 bytes.
"""


class OtherProxies:
    """Detects whether Calico, Antrea or Cilium proxies Services on this node. One instance serves both IP versions."""

    def __init__(self) -> None:
        self._cilium_host: int | None = None
        self._replacement = False
        self._read_at = -math.inf
        self._pause_s = FIRST_PAUSE_S

    def find(self, kernel: Netfilter, version: int, now: float) -> Reason | None:
        """Return which proxy handles Services in place of kube-proxy, or None. Raises OSError.

        The result of the search for Cilium's programs is cached until `valid_until`.
        """
        if index_of(CALICO_EBPF) is not None:
            return Reason.CALICO
        if _has_antrea(kernel, version):
            return Reason.ANTREA
        has_cilium = self._detect_cilium(now)
        return Reason.CILIUM if has_cilium else None

    @property
    def hint(self) -> str:
        """A hint for the user if neither kube-proxy nor another proxy was found. Empty unless Cilium runs on the node.

        A kernel can hide Cilium's eBPF programs, so `find` may have missed them.
        """
        return "" if self._cilium_host is None else "Cilium runs on this node, and may replace it"

    @property
    def valid_until(self) -> float:
        """The time until which the result of `find` stays valid, unless the node's rules or interfaces change."""
        return math.inf if self._cilium_host is None else self._read_at

    def _detect_cilium(self, now: float) -> bool:
        # Require Cilium's interface too: /proc/kallsyms also lists the programs of a Cilium in another network
        # namespace.
        if (index := index_of(CILIUM)) != self._cilium_host:
            self._cilium_host = index
            self._read_at = now
            self._pause_s = FIRST_PAUSE_S
        if index is None:
            return False
        if now >= self._read_at:
            self._replacement = _has_cilium_program()
            self._read_at = now + self._pause_s
            self._pause_s = min(2 * self._pause_s, LONGEST_PAUSE_S)
        return self._replacement


def _has_antrea(kernel: Netfilter, version: int) -> bool:
    return (
        bool(rules_of(kernel, version, "antrea", "raw-prerouting-proxy-all"))
        or any(_ANTREA_NOTRACK in rule for rule in rules_of(kernel, version, "raw", "ANTREA-PREROUTING"))
        or legacy_table_has(version, "raw", _ANTREA_NOTRACK)
    )


def _has_cilium_program() -> bool:
    """Whether /proc/kallsyms lists an eBPF program of Cilium's kube-proxy replacement. Needs no capability."""
    with suppress(OSError), open("/proc/kallsyms", "rb") as symbols:
        programs = (line for line in symbols if line.endswith(b"[bpf]\n"))
        return any(name in line for line in programs for name in _CILIUM_PROGRAMS)
    return False
