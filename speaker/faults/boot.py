"""Detects that this node has just booted, and that its service proxy or the Pod network is still unverified.

It sends the probes of bootwait.py (docs/internals/failover.md#a-node-boots). A restarted speaker must not wait, because
a NetworkPolicy may drop every probe. So a speaker ends its wait by sending an ICMP message to 127.0.0.1, which the
kernel counts until the next boot. A speaker waits only if that count is 0 and the node's uptime is short.

These other ways to tell a boot from a restart were rejected:

* The uptime alone. Every rollout soon after a boot would wait.
* The counter alone. MetalLB never sets it, so migrations would wait.
* A file on the node. It needs a writable hostPath.
* The boot ID in the ring's metadata. Members forget a dead speaker after 30 s.
* The Pod's age or restart count. A graceful reboot replaces the Pod, as a rollout does.
* The presence of the relay's rules. They expire, and the relay may be off.
"""

import os
import socket
import struct
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final, override

from election.model import Level
from speaker.faults.bootwait import BootWait
from speaker.faults.model import Detector, Fault, Outcome
from speaker.faults.oldpods import listed_here
from speaker.faults.podnetwork import Targets, live_targets
from speaker.faults.podprobes import PodProbes
from speaker.faults.serviceproxy import ProxyProbe
from speaker.faults.uptime import uptime_s
from speaker.logevents import Line
from speaker.relay.probing.endpoints import Listed
from speaker.ring.memberfaults import FaultKind
from speaker.state import SpeakerState

BOOT_S: Final = 900.0
"""The uptime below which a node counts as freshly booted.

With a lower value, a speaker that starts late skips the wait for the Pod network.
"""
_MARK: Final = 253
"""The experimental ICMP type (RFC 4727) that a speaker sends to record that it has run since the node's boot.

The kernel's counter of sent messages of this type survives Pod restarts, but not a reboot.
"""
_SO_NETNS_COOKIE: Final = 71


def has_just_booted() -> bool:
    """Whether the node's uptime is short, and no speaker has called `mark_started` since the boot."""
    try:
        counters = Path("/proc/net/snmp").read_text(encoding="ascii").split()
    except OSError:
        counters = []
    return uptime_s() < BOOT_S and f"OutType{_MARK}" not in counters


def boot_id() -> str:
    """Return an ID that differs after each boot of this node, or an empty string if it is unavailable.

    Nodes in containers share one kernel, so the network namespace's cookie is appended (Linux 5.14 and later).
    """
    found = ""
    with suppress(OSError), socket.socket(socket.AF_UNIX) as probe:
        found = Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
        found += "." + probe.getsockopt(socket.SOL_SOCKET, _SO_NETNS_COOKIE, 8).hex().rstrip("0")
    return found


def mark_started() -> None:
    """Record in a kernel counter that a speaker has started since the boot, so that later ones skip the boot wait.

    It sends one ICMP message over loopback, which the kernel counts and ignores.
    """
    with suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP) as raw:
        raw.sendto(struct.pack("!BxH4x", _MARK, 0xFFFF - (_MARK << 8)), ("127.0.0.1", 0))


class BootDetector(Detector):
    """Reports a fault until the checks after a boot have passed, or their time is over.

    Without a ring they are skipped, because no other node would take over.
    """

    def __init__(
        self, state: SpeakerState, probes: PodProbes, write: Callable[[Line], None], *, booted: bool
    ) -> None:
        self._state = state
        self._probes = probes
        self._write = write
        booted = booted and state.ring.enabled
        self._unmarked = booted
        self.wait: Final = BootWait(state.node, self._targets, self._listed, booted=booted)
        self._proxy = ProxyProbe(os.environ)
        self._seen_waiting: set[str] = set()
        self._no_healthier = frozenset[str]()
        """The nodes whose wait has timed out while this one was waiting too."""
        probes.listeners.append(self.wait.receive_reply)

    @property
    @override
    def busy(self) -> bool:
        return self.wait.probing

    @override
    def find_faults(self, now: float, *, tick: bool) -> Iterable[Fault]:
        wait = self.wait
        if self._state.joined and not wait.expired:
            self._probe(now, tick=tick)
        is_configured = self._state.joined and self._state.decider.config is not None
        if self._unmarked and is_configured and not wait.unproven:
            self._unmarked = False
            mark_started()
        if not (wait.unproven or self._unmarked):
            return ()
        distrusted = wait.suspects | self._no_healthier
        return [Fault(kind=FaultKind.BOOT, level=Level.UNABLE, hold=None, distrusted=distrusted)]

    @override
    def record_outcomes(self, outcomes: Mapping[FaultKind, Outcome]) -> None:
        wait = self.wait
        wait.is_outranked = outcomes.get(FaultKind.BOOT, Outcome()).outranked
        self._state.relay.set_wait(held=wait.is_outranked, expired=wait.expired)
        self._state.wait = wait.status

    def _probe(self, now: float, *, tick: bool) -> None:
        state = self._state
        wait = self.wait
        if wait.probing and tick:
            self._seen_waiting |= state.ring.table.waiting
            self._no_healthier = frozenset(state.ring.table.gave_up & self._seen_waiting)
        if wait.awaits_proxy:
            cannot_ask = self._proxy.version is None
            if state.ring.own.kube_proxy or cannot_ask or self._proxy.probe(now):
                wait.record_proxy_works()
        wait.update(
            now, configured=state.decider.config is not None, lacks_kube_proxy=state.relay.is_blocked()
        )
        for output in wait.take_outputs():
            if isinstance(output, Line):
                self._write(output)
            else:
                self._probes.send(output)
        if not wait.awaits_proxy:
            self._proxy.close()
        if wait.gave_up:
            state.ring.advertise(replace(state.ring.own, gave_up=True))

    def _targets(self) -> Targets | None:
        return None if self._state.decider.pending else live_targets(self._state)

    def _listed(self) -> set[Listed] | None:
        return None if self._state.decider.pending else listed_here(self._state.decider)

    @override
    def close(self) -> None:
        self._proxy.close()
