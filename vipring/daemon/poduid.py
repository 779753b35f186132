"""Finds the UID of the process's own Pod, with which callers log in. It needs no API server."""

import base64
import json
from collections.abc import Mapping
from typing import Final

lazy from cluster.api.credentials import SERVICE_ACCOUNT_DIR

UID_VARIABLE: Final = "VIPRING_POD_UID"


def own_pod_uid(env: Mapping[str, str]) -> str:
    """Return the Pod's UID, or "" outside a Pod.

    Without the variable, it is read from the service account's token. That serves a workload of which only the image
    was upgraded.
    """
    if uid := env.get(UID_VARIABLE):
        return uid
    if not env.get("KUBERNETES_SERVICE_HOST"):
        return ""
    try:
        claims = (SERVICE_ACCOUNT_DIR / "token").read_bytes().split(b".")[1]
        return str(json.loads(base64.urlsafe_b64decode(claims + b"=="))["kubernetes.io"]["pod"]["uid"])
    except OSError, ValueError, LookupError, TypeError:
        return ""
