"""Elects the nodes that announce each address, from the Services, Nodes and live ring members. Does no I/O."""

import _vipring_aliases  # noqa: F401 - old import paths
