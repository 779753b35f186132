"""Decides who may read the pages of a daemon's HTTP port (docs/internals/processes.md#the-login)."""

import hmac
from collections.abc import Collection
from dataclasses import dataclass
from typing import Final, NamedTuple

from starlette.requests import Request

from vipring.daemon.connections import Network, address, is_own
from vipring.daemon.localsocket import is_local
from vipring.httpapi import METRICS, NOT_SHOWN, OTHER_POD, UID

PROXY_HEADERS: Final = ("forwarded", "via", "x-forwarded-for", "x-forwarded-proto", "x-real-ip")
"""The headers by which a proxy, such as the API server or an ingress controller, shows that it asks for others."""


class Refusal(NamedTuple):
    """The message and the reason of a 403. A stranger reads them."""

    message: str
    reason: str = NOT_SHOWN


@dataclass(frozen=True, slots=True, kw_only=True)
class Login:
    """Who may read a process's pages.

    A caller logs in with `pod_uid`, the UID of the process's Pod. If that is empty, nobody can log in.
    With `trusts_local`, programs in the process's network namespace need no login.
    If `status_from` is set, a caller on another machine must be in one of its networks too, except for /metrics.
    Those networks need no login for /metrics, and none at all if `pod_uid` is empty.
    With `open_metrics`, everybody may read /metrics.
    """

    pod_uid: str = ""
    trusts_local: bool = True
    status_from: Collection[Network] | None = None
    open_metrics: bool = False

    def refusal(self, request: Request, path: str) -> Refusal | None:
        """Return why the caller may not read the page `path`, or None if it may.

        The message names the caller's address only under --status-from, because after NAT that is a node's address.
        """
        if path == METRICS and self.open_metrics:
            return None
        client = request.client or ("", 0)
        server = request.scope.get("server") or ("", 0)
        peer = address(client[0])
        is_listed = peer is not None and any(peer in network for network in self.status_from or ())
        if is_listed and (path == METRICS or not self.pod_uid):
            return None
        is_restricted = self.status_from is not None and path != METRICS
        if is_restricted and not is_listed and not is_own(client[0], server[0]):
            return Refusal(
                f"{path} is not shown to {peer or client[0]}: "
                "it is in no network that --status-from (VIPRING_STATUS_FROM) of this pod names"
            )
        # A caller sends several while a node has both an old and a new Pod.
        uids = [uid.encode() for uid in request.query_params.getlist(UID) if uid]
        if any(hmac.compare_digest(uid, self.pod_uid.encode()) for uid in uids):
            return None
        is_proxied = any(header in request.headers for header in PROXY_HEADERS)
        if self.trusts_local and not is_proxied and is_local(client, server):
            return None
        if not self.pod_uid:
            return Refusal(
                f"{path} needs a login, but this process does not know its Pod's UID: set VIPRING_POD_UID"
            )
        if uids:
            return Refusal(f"{path} needs a login, and the given UID is not this Pod's", OTHER_POD)
        return Refusal(
            f"{path} needs a login: use the commands of vipring 0.11 or later, or add ?{UID}= and this Pod's UID"
        )
