"""The ConfigMap in which the reporter publishes the addresses of marked Pods, and from which the speakers read them. Pure.

Each key is a node's name, and its value is a `MarkedNode` in JSON. So speakers need no right on other namespaces' Pods.
"""

from __future__ import annotations

from typing import Annotated, Final

import msgspec

NAME: Final = "vipring-marked-pods"
"""The ConfigMap, in vipring's namespace."""
MAX_ADDRESSES: Final = 1024
"""Of one node. That is enough for 500 Pods with two addresses each."""
MAX_PORTS: Final = 64
"""Of one address."""

Port = Annotated[int, msgspec.Meta(ge=1, le=0xFFFF)]


class MarkedAddress(msgspec.Struct, frozen=True, rename="camel", omit_defaults=True):
    """An address of a marked Pod, and TCP ports of its endpoints.

    With `host_network`, the address is the node's, and only these ports are the Pod's. Otherwise the first port is for probes.
    """

    address: Annotated[str, msgspec.Meta(max_length=45)]
    ports: Annotated[tuple[Port, ...], msgspec.Meta(min_length=1, max_length=MAX_PORTS)]
    host_network: bool = False


class MarkedNode(msgspec.Struct, frozen=True):
    """`boot` is the Node's `status.nodeInfo.bootID`. After another boot, other Pods may have these addresses."""

    boot: str
    addresses: Annotated[tuple[MarkedAddress, ...], msgspec.Meta(max_length=MAX_ADDRESSES)]

    def text(self) -> str:
        """The value in the ConfigMap."""
        return msgspec.json.encode(self).decode()

    @classmethod
    def parse(cls, text: str) -> MarkedNode:
        """The inverse of `text`. Raises msgspec.DecodeError, whose message names the field."""
        return msgspec.json.decode(text, type=cls)
