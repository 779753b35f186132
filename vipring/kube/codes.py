"""Reads the reason codes of /status, deriving them from message texts for releases that lack them. Pure.

No other module parses those messages. The texts here match published releases, so they must not change.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from speaker.status import BfdFault, PeerStatus, RelayStatus, SpeakerStatus, Unready

if TYPE_CHECKING:
    from controller import status as controller
    from speaker import status as speaker

_UNREADY: Final = {
    "leaving": Unready.LEAVING,
    "waiting for the first list": Unready.FIRST_LIST,
    "no configuration could be loaded yet": Unready.NO_CONFIG,
    "no Pod has the ring's labels": Unready.NO_RING_PODS,
    "waiting for the ring": Unready.RING,
    "waiting for the service proxy": Unready.SERVICE_PROXY,
    "waiting for the Pod network": Unready.POD_NETWORK,
    "the responder has ended": Unready.RESPONDER_ENDED,
    "no interface to announce on": Unready.NO_INTERFACE,
    "nobody is heard on": Unready.LINK_CUT,
    "waiting for kube-proxy": Unready.KUBE_PROXY,
    "the relay is unavailable": Unready.RELAY_UNAVAILABLE,
    "waiting for the relay": Unready.RELAY,
    "BGP routes may be missing": Unready.ROUTES_MISSING,
    "no BGP session": Unready.NO_SESSION,
}
_PENDING: Final = {
    "unknown pool": "unknownPool",
    r"^no available IPs(?!:| in pool \S+:)|address is left": "poolExhausted",
    "is not allowed in config$": "notInPool",
}


def unready(status: SpeakerStatus) -> str:
    """Why a speaker is not ready, as an `Unready`. Empty if it is ready, or does not say why not."""
    return status.not_ready_code or unready_by_text(status.not_ready)


def unready_by_text(text: str) -> str:
    """Derive the `Unready` code from a message of /status or /readyz. Empty if the message is unknown."""
    return next((code for beginning, code in _UNREADY.items() if text.startswith(beginning)), "")


def router(session: PeerStatus) -> str:
    """The router's address and port, without the source address that tells a node's sessions apart."""
    return session.router or session.peer.partition(" from ")[0]


def bfd_fault(session: PeerStatus) -> str:
    """Return BFD's part in a BGP session's error as a `BfdFault`, or "" if BFD is not involved."""
    if session.router:
        return session.bfd_fault
    if session.error.startswith("BFD:"):
        return BfdFault.NOT_UP
    return BfdFault.ENDED_SESSION if "BFD session down" in session.error else ""


def works_partly(relay: RelayStatus) -> bool:
    """Return whether a relay whose state is `unavailable` works for one IP version nevertheless."""
    if relay.working_versions is None:
        # Speakers before 0.10.0 name an IP version in the reason only if the other one works.
        return " for IPv" in relay.reason
    return bool(relay.working_versions)


def is_refused(config: speaker.ConfigStatus | controller.ConfigStatus) -> bool:
    """Return whether the configuration was rejected as invalid, as opposed to being valid or missing."""
    missing = config.error == "the ConfigMap is missing" if config.missing is None else config.missing
    return bool(config.error) and not missing


def pending(status: controller.ControllerStatus, service: str) -> str:
    """Return why the controller has given `service` no address: unknownPool, poolExhausted, notInPool or other."""
    by_text = (code for pattern, code in _PENDING.items() if re.search(pattern, status.pending[service]))
    return status.pending_codes.get(service) or next(by_text, "other")
