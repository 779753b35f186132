"""Turns a node's name into the label value that identifies the node on `metallb.io` status objects. Pure."""

from typing import Final

from election.order import digest

_LABEL_LENGTH: Final = 63


def node_label(node: str) -> str:
    """Return a node's name as a label value. A name over 63 characters is truncated, and gets a hash suffix."""
    return node if len(node) <= _LABEL_LENGTH else f"{node[:50]}-{digest(node, '').hex()[:12]}"
