"""Notices that the link with the node's own address is gone, while another interface is still in its subnet. Pure.

A network manager removes the address of an unplugged cable. Wi-Fi would then go on answering for the Services'
addresses, although no other node reaches this one.
"""

from __future__ import annotations

from collections.abc import Collection

from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.ports import Port, PortState
from cluster.address import Network


class NodeLink:
    """Detects the failure of the interface that last had this node's ring address."""

    def __init__(self, version: int) -> None:
        self._version = version
        self._link: InterfaceView | None = None
        self._shared: Collection[Network] = ()
        """While the node IP's interface is out of use, those of its subnets that other interfaces also have."""
        self.ports: Collection[Port] = ()

    @property
    def cut_off(self) -> Collection[Network]:
        """The subnets whose addresses this node must give up, because the interface of its node IP is down.

        Empty if the responder only skips that interface, because other nodes then still reach this one.
        """
        down = (port.name for port in self.ports if port.state in {PortState.DOWN, PortState.LOST})
        return self._shared if self._link is not None and self._link.name in down else ()

    def update(self, ring_address: str, views: Collection[InterfaceView]) -> None:
        """Update the state from `views`, the interfaces that the responder currently uses."""
        having = (view for view in views if any(str(own.ip) == ring_address for own in view.addresses))
        self._link = link = next(having, self._link)
        self._shared = ()
        if link is not None and all(view.index != link.index for view in views):
            left = {own.network for view in views for own in view.addresses if not own.is_link_local}
            self._shared = left & {own.network for own in link.addresses if own.version == self._version}
