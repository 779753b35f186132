"""Notices that the link with the node's own address is gone, while another interface is still in its subnet. Pure.

A network manager removes the address of an unplugged cable. Wi-Fi would then go on answering for the Services'
addresses, although no other node reaches this one.
"""

from __future__ import annotations

from collections.abc import Collection

from announcer.layer2.segment.interfaces import InterfaceView
from cluster.address import Network


class NodeLink:
    """Remembers the interface that had this node's address in the ring last."""

    def __init__(self, version: int) -> None:
        self._version = version
        self._link: InterfaceView | None = None
        self.cut_off: Collection[Network] = ()
        """The subnets whose addresses the node must give up."""

    def update(self, ring_address: str, views: Collection[InterfaceView]) -> None:
        """Take the interfaces in use."""
        having = (view for view in views if any(str(own.ip) == ring_address for own in view.addresses))
        self._link = link = next(having, self._link)
        self.cut_off = ()
        if link is not None and all(view.index != link.index for view in views):
            left = {own.network for view in views for own in view.addresses if not own.is_link_local}
            self.cut_off = left & {own.network for own in link.addresses if own.version == self._version}
