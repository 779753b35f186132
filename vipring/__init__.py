"""vipring: the command line and the entry of both resident processes."""

import _vipring_aliases  # noqa: F401 - old import paths

__version__ = "0.7.0"
