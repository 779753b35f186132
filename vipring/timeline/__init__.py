"""`vipring timeline`: selects from `vipring.history`, and prints it (docs/timeline.md)."""

from _vipring_aliases import getattr_of

__getattr__ = getattr_of(__name__)
