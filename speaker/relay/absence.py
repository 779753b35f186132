"""Tells a relay that lastingly cannot keep connections from one that is only starting or briefly hindered. Pure."""

from collections.abc import Collection
from typing import Final

from announcer.relay.messages import Reason
from speaker.relay.availability import Availability
from speaker.relay.proxywait import KubeProxyWait

ALONE_S: Final = 30.0
"""How long a running relay may have no verified neighbour before it counts as absent.

With a lower value, the restart of a switch or of the neighbours' speakers could slow the next takeover.
"""


class RelayAbsence:
    """Finds the IP versions in use in which this node's relay would not keep the connections of a moved address."""

    def __init__(self, availability: Availability, kube_proxy: KubeProxyWait) -> None:
        self._availability = availability
        self._kube_proxy = kube_proxy
        self._alone_since: dict[int, float] = {}

    def update_versions(self, verified: Collection[int], now: float) -> tuple[int, ...]:
        """Return those IP versions. `verified` are the ones with a verified neighbour; `now` is monotonic seconds."""
        needed = self._availability.needed
        self._alone_since = {
            version: self._alone_since.get(version, now)
            for version in self._availability.working
            if version in needed and version not in verified
        }
        return tuple(version for version in sorted(needed) if self._is_absent(version, now))

    def _is_absent(self, version: int, now: float) -> bool:
        if version in self._alone_since:
            return now - self._alone_since[version] >= ALONE_S
        reason = self._availability.why_unavailable(version)
        if reason is Reason.NO_KUBE_PROXY:
            # Rules that this node has had, or that other nodes have, are only late or briefly lost.
            return self._kube_proxy.missing_rules([version]) is None
        return reason not in (None, Reason.SHORTAGE)
