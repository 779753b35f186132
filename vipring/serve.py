"""What the resident processes serve over HTTP (docs/http.md): the constants that server and clients share.

The server is `vipring.daemon.server`, and the client `vipring.kube.client`.
"""

from typing import Final

from _vipring_aliases import getattr_of

METRICS: Final = "/metrics"
HEALTHZ: Final = "/healthz"
READYZ: Final = "/readyz"
STATUS: Final = "/status"
JOURNAL: Final = "/journal"
MEMBERS: Final = "/members"
BRIEF: Final = "brief"
"""`speaker.status.BRIEF`, which the controller must not have to import."""
NOT_SHOWN: Final = "NotShown"
"""The `reason` of the v1.Status with which a process refuses to show /status."""

__getattr__ = getattr_of(__name__)
