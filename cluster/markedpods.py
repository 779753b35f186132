"""The format of the ConfigMap in which the reporter lists the Pods that it has marked as not ready. Pure.

Each key is a node's name, and its value is a `MarkedNode` in JSON. Speakers read the Pods' addresses from it, so they
need no permission for other namespaces' Pods.
"""

from typing import Annotated, Final

import msgspec

NAME: Final = "vipring-marked-pods"
"""The name of the ConfigMap with the addresses of dead nodes' Pods, in vipring's namespace."""
MAX_ADDRESSES: Final = 1024
"""The most Pod addresses published for one node. It is enough for 500 dual-stack Pods."""
MAX_PORTS: Final = 64
"""The most ports published for one address."""

Port = Annotated[int, msgspec.Meta(ge=1, le=0xFFFF)]


class MarkedAddress(msgspec.Struct, frozen=True, rename="camel", omit_defaults=True):
    """The IP address and TCP endpoint ports of a Pod that the reporter has marked as not ready.

    With `host_network`, the address is the node's, and only these ports belong to the Pod. Otherwise the whole address
    is the Pod's, and the first port serves to probe whether the Pod is reachable.
    """

    address: Annotated[str, msgspec.Meta(max_length=45)]
    ports: Annotated[tuple[Port, ...], msgspec.Meta(min_length=1, max_length=MAX_PORTS)]
    host_network: bool = False


class MarkedNode(msgspec.Struct, frozen=True):
    """The addresses of the Pods that the reporter has marked as not ready on one node.

    `boot` is the Node's `status.nodeInfo.bootID`. After a reboot, other Pods may have these addresses.
    """

    boot: str
    addresses: Annotated[tuple[MarkedAddress, ...], msgspec.Meta(max_length=MAX_ADDRESSES)]

    def text(self) -> str:
        """Encode this entry as JSON, for the ConfigMap's data."""
        return msgspec.json.encode(self).decode()

    @classmethod
    def parse(cls, text: str) -> MarkedNode:
        """Decode an entry from JSON. Raises msgspec.DecodeError, whose message names the field."""
        return msgspec.json.decode(text, type=cls)
