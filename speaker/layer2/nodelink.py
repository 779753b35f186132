"""Tracks the interface that has the node IP: how well its gateway answers, and whether it has failed. Pure.

Its failure needs a check of its own if another interface is in the same subnet, as with Ethernet and Wi-Fi. When the
cable is unplugged, a network manager removes the node IP, so other nodes cannot reach this one. Without this check, the
node would keep attracting the Services' traffic over Wi-Fi.
"""

import math
from collections.abc import Collection, Iterable
from typing import Final

from announcer.layer2.segment.gatewayloss import WINDOW_S, GatewayPath
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.ports import Port, PortState
from cluster.address import Network
from gossip.diagnostics import PathQuality

_QUALITIES: Final = {GatewayPath.CLEAN: PathQuality.CLEAN, GatewayPath.LOSSY: PathQuality.LOSSY}


class NodeLink:
    """The state of the interface that last had this node's ring address. Times are monotonic seconds."""

    def __init__(self, version: int) -> None:
        self._version = version
        self._link: InterfaceView | None = None
        self._shared: Collection[Network] = ()
        """The subnets that the node IP's interface shares with other interfaces. Empty while the responder uses it."""
        self.ports: Collection[Port] = ()
        self._gateways: dict[int, PathQuality | None] = {}
        self._gateways_at = -math.inf

    def set_gateways(self, paths: Iterable[tuple[int, GatewayPath]], now: float) -> None:
        """Record how well each interface's default gateway answers probes. `paths` has pairs of index and result."""
        self._gateways = {index: _QUALITIES.get(path) for index, path in paths}
        self._gateways_at = now

    def gateway_path(self, now: float) -> PathQuality | None:
        """Return how well this interface's gateway answers, or None if there is no recent measurement."""
        # The responder measures that only while it probes members that miss heartbeats.
        if self._link is None or now - self._gateways_at > WINDOW_S:
            return None
        return self._gateways.get(self._link.index)

    @property
    def cut_off(self) -> Collection[Network]:
        """The subnets whose addresses this node must give up, because the interface of its node IP is down.

        Empty if that interface is up, even if the responder does not use it: other nodes can then still reach this
        node.
        """
        down = (port.name for port in self.ports if port.state in {PortState.DOWN, PortState.LOST})
        return self._shared if self._link is not None and self._link.name in down else ()

    def update(self, ring_address: str, views: Collection[InterfaceView]) -> None:
        """Update the state from `views`, the interfaces that the responder currently uses."""
        having = (view for view in views if any(str(own.ip) == ring_address for own in view.addresses))
        link = next(having, self._link)
        self._link = link
        self._shared = ()
        if link is not None and all(view.index != link.index for view in views):
            left = {own.network for view in views for own in view.addresses if not own.is_link_local}
            self._shared = left & {own.network for own in link.addresses if own.version == self._version}
