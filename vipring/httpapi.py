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
UID: Final = "uid"
"""The query parameter with which a caller logs in. Its value is the UID of the Pod that is asked."""
NOT_SHOWN: Final = "NotShown"
"""The `reason` of the v1.Status with which a process refuses to show a page."""
OTHER_POD: Final = "OtherPod"
"""The `reason` instead of NOT_SHOWN if the login is wrong. For a command, another Pod then has that address."""
