"""Whether a starting speaker waits for its node's kube-proxy. Pure.

A booting node without kube-proxy's rules would drop the traffic of its addresses, and then reset their connections. But
many clusters have no kube-proxy at all. So the speaker waits only if another member of the ring has found one. A node that
already has it for one IP version is not booting, and may simply lack the other.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from cluster.address import Address
from gossip.member import MemberView
from gossip.meta import Meta
from speaker.logevents import Line
from speaker.relay.availability import VERSIONS

WAIT_S: Final = 30
"""The longest wait, from the first configuration. Some nodes never get a kube-proxy, as during a change of the network plugin."""


class KubeProxyWait:
    """`in_use` returns the Services' addresses. Only their IP versions count."""

    def __init__(self, in_use: Callable[[], Iterable[Address]]) -> None:
        self._in_use = in_use
        self._missing: set[int] = set()
        self._elsewhere: set[int] = set()
        self._until: float | None = None
        self._booting = self._ended = self._logged = False

    def set_missing(self, version: int, *, missing: bool) -> None:
        """Say whether this node lacks kube-proxy's rules for an IP version."""
        (self._missing.add if missing else self._missing.discard)(version)
        self._booting |= self._missing.issuperset(VERSIONS)

    def see(self, view: MemberView) -> None:
        """Take note of a member of the ring."""
        if not self._ended and view.state.present and (meta := Meta.decode(view.meta)) is not None:
            self._elsewhere.update(meta.kube_proxy)

    def start(self, now: float) -> None:
        """Start the time limit, unless it runs already."""
        self._until = now + WAIT_S if self._until is None else self._until

    def set_time(self, now: float) -> None:
        """End the wait if its time is over."""
        self._ended |= self._until is not None and now >= self._until

    def end(self) -> None:
        """The speaker has started, so it never waits again."""
        self._ended = True

    @property
    def deadline(self) -> float | None:
        """When `set_time` is due."""
        return self._until if self.waiting else None

    @property
    def waiting(self) -> bool:
        """Whether kube-proxy is still to be expected."""
        return not self._ended and self._lacks_any()

    def take_line(self) -> Line | None:
        """A log line when the wait begins, and one when it ends in vain."""
        before, self._logged = self._logged, self.waiting
        if self._logged and not before:
            return Line("info", "waitingForKubeProxy", {"seconds": WAIT_S})
        if before and not self._logged and self._lacks_any():
            return Line(
                "warning",
                "kubeProxyMissing",
                {"msg": "announcing without kube-proxy, which other nodes have"},
            )
        return None

    def _lacks_any(self) -> bool:
        versions = self._missing & self._elsewhere if self._booting else ()
        return bool(versions) and any(each.version in versions for each in self._in_use())
