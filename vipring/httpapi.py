"""Constants of the daemons' HTTP API (docs/reference/http.md), shared by server and client.

The server is `vipring.daemon.server`, and the client `vipring.kube.client`.
"""

from typing import Final

METRICS: Final = "/metrics"
HEALTHZ: Final = "/healthz"
READYZ: Final = "/readyz"
STATUS: Final = "/status"
JOURNAL: Final = "/journal"
MEMBERS: Final = "/members"
BRIEF: Final = "brief"
"""The name of the short view of /status. It is copied here so that the controller need not import `speaker.status`."""
NOT_SHOWN: Final = "NotShown"
"""The `reason` of the v1.Status with which a process refuses to show /status."""
