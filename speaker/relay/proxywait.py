"""Whether a starting speaker waits for its node's kube-proxy, and whether a running one misses it. Pure.

A booting node without kube-proxy's rules would drop the traffic of its addresses, and then reset their connections. But
many clusters have no kube-proxy at all. So the speaker waits only if another member of the ring has found one. A node that
already has it for one IP version is not booting, and may simply lack the other. speaker/boot/wait.py limits the time.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable

from cluster.address import Address
from gossip.member import MemberView
from gossip.meta import Meta
from speaker.announcer import MissingRules
from speaker.relay.availability import VERSIONS


class KubeProxyWait:
    """`in_use` returns the Services' addresses. Only their IP versions count."""

    def __init__(self, in_use: Callable[[], Iterable[Address]]) -> None:
        self._in_use = in_use
        self._missing: set[int] = set()
        self._found: set[int] = set()
        self._elsewhere: set[int] = set()
        self._booting = self._ended = False

    def set_missing(self, version: int, *, missing: bool) -> None:
        """Say whether this node lacks kube-proxy's rules for an IP version."""
        (self._missing.add if missing else self._missing.discard)(version)
        self._booting |= self._missing.issuperset(VERSIONS)

    def set_found(self, version: int) -> None:
        """The relay works on this node's rules for an IP version."""
        self._found.add(version)

    def see(self, view: MemberView) -> None:
        """Take note of a member of the ring."""
        if view.state.present and (meta := Meta.decode(view.meta)) is not None:
            self._elsewhere.update(meta.kube_proxy)

    def end(self) -> None:
        """The speaker has started or the deadline has passed, so it never waits again."""
        self._ended = True

    @property
    def waiting(self) -> bool:
        """Whether kube-proxy is still to be expected."""
        versions = self._missing & self._elsewhere if self._booting and not self._ended else ()
        return bool(versions) and any(each.version in versions for each in self._in_use())

    def missing_rules(self, needed: Collection[int]) -> MissingRules | None:
        """What is missing, if this node had it before, or has no rules at all while other nodes do. Only `needed` IP versions count."""
        if self._missing.isdisjoint(needed):
            return None
        seen_here = not (self._missing & self._found).isdisjoint(needed)
        expected = self._missing.issuperset(VERSIONS) and not self._elsewhere.isdisjoint(needed)
        return MissingRules(frozenset(self._missing), seen_here) if seen_here or expected else None
