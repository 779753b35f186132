"""MetalLB's two election algorithms, before and since 0.11, and the hash by which both rank nodes."""

import enum
import hashlib
from collections.abc import Iterable


class Order(enum.StrEnum):
    """One of MetalLB's election algorithms. All speakers of a ring must use the same one.

    CURRENT (MetalLB 0.11 and later) ranks by preference weight, which MetalLB added later, and then by
    sha256(node#address). The candidates are the live speakers on usable nodes.

    V09 (MetalLB 0.9 and 0.10) ranks by sha256(node#namespace/name). The candidates are the live members that host a
    ready endpoint.

    Both follow MetalLB's speaker/layer2_controller.go.
    """

    CURRENT = "current"
    V09 = "v0.9"


def digest(node: str, text: str) -> bytes:
    """SHA-256 of `node#text`; of two candidates the one with the lower digest ranks higher.

    `text` is the canonical address under Order.CURRENT, `namespace/name` of the Service under Order.V09.
    """
    return hashlib.sha256(f"{node}#{text}".encode()).digest()


def digests(nodes: Iterable[str], text: str) -> dict[str, bytes]:
    """The `digest` of each node, at a lower cost than one by one."""
    tail = f"#{text}".encode()
    sha256 = hashlib.sha256
    return {node: sha256(node.encode() + tail).digest() for node in nodes}


def ranks_first(node: str, nodes: Iterable[str], text: str) -> bool:
    """Whether none of `nodes` has a lower hash than `node`. It stops at the first lower one, usually early."""
    own = digest(node, text)
    return all(own <= digest(other, text) for other in nodes)
