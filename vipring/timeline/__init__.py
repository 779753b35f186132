"""The command `timeline`: the speakers' journals, merged into the history of each address."""

from _vipring_aliases import getattr_of

__getattr__ = getattr_of(__name__)
