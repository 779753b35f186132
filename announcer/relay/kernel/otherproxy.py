"""Detects a service proxy that bypasses or replaces kube-proxy: Calico eBPF, Antrea or Cilium. It only reads.

A match turns the relay off, so each test looks for something that the network plugin has only while it proxies
Services (docs/internals/relay.md#other-proxies).
"""

import math
from typing import Final

from announcer.host.proxylinks import CALICO_EBPF, CILIUM, exists, index_of
from announcer.relay.kernel.kubeproxy import legacy_table_has
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.kernel.nftables import rules_of
from announcer.relay.messages import Reason, Unavailable

FIRST_PAUSE_S: Final = 2.0
LONGEST_PAUSE_S: Final = 600.0
"""The limit of the doubling interval between reads of /proc/kallsyms, each of which takes about 0.1 s."""

_ANTREA_NOTRACK: Final = b"Antrea: do not track request packets destined to external IPs"
"""antrea pkg/agent/route/route_linux.go: the comment of the rule by which proxyAll bypasses kube-proxy."""
_OF_CALICO: Final = b"_cali"
"""The names of Calico's eBPF programs begin like cali_tc_preamble and calico_tc_main (calico felix/bpf-gpl)."""
_OF_CILIUM: Final = b"_cil_"
_CILIUM_REPLACEMENT: Final = frozenset({b"_cil_sock4_post_", b"_cil_sock6_post_"})
"""The names of the eBPF programs that Cilium attaches only when it replaces kube-proxy.

See `post_bind` in cilium pkg/socketlb/socketlb.go. The kernel may truncate a name to 15 bytes.
"""
_CALICO_UNCONFIRMED: Final = (
    f"its only sign is the interface {CALICO_EBPF}: delete that if Calico has been removed"
)
_NO_INTERFACES: Final[tuple[int | None, int | None]] = None, None


class OtherProxies:
    """Detects whether Calico, Antrea or Cilium proxies Services on this node. One instance serves both IP versions."""

    def __init__(self) -> None:
        self._interfaces = _NO_INTERFACES
        """The indexes of Calico's and Cilium's interfaces."""
        self._programs: frozenset[bytes] | None = None
        """The latest result of `_read_programs`."""
        self._read_at = -math.inf
        self._pause_s = FIRST_PAUSE_S

    def find(self, kernel: Netfilter, version: int, now: float) -> Unavailable | None:
        """Return the report for a proxy that handles Services in place of kube-proxy, or None. Raises OSError.

        The list of eBPF programs is cached until `valid_until`.
        """
        self._update_programs(now)
        # Require the interfaces too: /proc/kallsyms also lists the programs of another network namespace.
        if exists(CALICO_EBPF) and self._may_run(_OF_CALICO):
            return Unavailable(version, Reason.CALICO, _CALICO_UNCONFIRMED if self._programs is None else "")
        if _has_antrea(kernel, version):
            return Unavailable(version, Reason.ANTREA)
        if exists(CILIUM) and not _CILIUM_REPLACEMENT.isdisjoint(self._programs or ()):
            return Unavailable(version, Reason.CILIUM)
        return None

    @property
    def has_cilium(self) -> bool:
        """Whether Cilium may run on this node, with or without kube-proxy."""
        return exists(CILIUM) and self._may_run(_OF_CILIUM)

    @property
    def hint(self) -> str:
        """A hint for the user if neither kube-proxy nor another proxy was found. Empty unless Cilium runs on the node.

        A kernel can hide Cilium's eBPF programs, so `find` may have missed them.
        """
        return "Cilium runs on this node, and may replace it" if self.has_cilium else ""

    @property
    def valid_until(self) -> float:
        """The time until which the result of `find` stays valid, unless the node's rules or interfaces change."""
        return math.inf if self._interfaces == _NO_INTERFACES else self._read_at

    def _may_run(self, program: bytes) -> bool:
        return self._programs is None or program in self._programs

    def _update_programs(self, now: float) -> None:
        interfaces = index_of(CALICO_EBPF), index_of(CILIUM)
        if interfaces != self._interfaces:
            self._interfaces = interfaces
            self._programs = None
            self._read_at = now
            self._pause_s = FIRST_PAUSE_S
        if now >= self.valid_until:
            self._programs = _read_programs()
            self._read_at = now + self._pause_s
            self._pause_s = min(2 * self._pause_s, LONGEST_PAUSE_S)


def _has_antrea(kernel: Netfilter, version: int) -> bool:
    return (
        bool(rules_of(kernel, version, "antrea", "raw-prerouting-proxy-all"))
        or any(_ANTREA_NOTRACK in rule for rule in rules_of(kernel, version, "raw", "ANTREA-PREROUTING"))
        or legacy_table_has(version, "raw", _ANTREA_NOTRACK)
    )


def _read_programs() -> frozenset[bytes] | None:
    """Return the proxies' marks that occur in the names of the kernel's eBPF programs. Needs no capability.

    None if /proc/kallsyms lists no program. The kernel hides either all or none, so only then may one be hidden.
    """
    try:
        with open("/proc/kallsyms", "rb") as symbols:
            programs = b"".join(
                line for line in symbols if line.endswith(b"[bpf]\n") and b" bpf_prog_" in line
            )
    except OSError:
        return None
    marks = (_OF_CALICO, _OF_CILIUM, *_CILIUM_REPLACEMENT)
    return frozenset(mark for mark in marks if mark in programs) if programs else None
