"""Builds the log events of BGP sessions, under MetalLB's names. Sans-IO."""

from announcer.bgp.session import Changed, State
from speaker.bgp.peer import PeerSession
from speaker.logevents import Fields, Line
from speaker.lognames import BgpLog


def note_session_change(peer: str, router: PeerSession, change: Changed) -> Line | None:
    """Return the log line for a session that came up, ended or failed, and store its error in `router.logged_error`.

    Return None for a repeated error or any other change.
    """
    fields: Fields = {
        "peer": peer,
        "localASN": router.config.shown_asn,
        "peerASN": router.config.peer_asn or router.asn,
    }
    if change.state is State.ESTABLISHED:
        router.logged_error = ""
        return Line("info", BgpLog.SESSION_UP, {**fields, "msg": "BGP session established"})
    if not change.reason or router.logged_error == change.reason:
        return None
    router.logged_error = change.reason
    fields["error"] = change.reason
    if change.previous is State.ESTABLISHED:
        return Line("warning", BgpLog.SESSION_DOWN, fields)
    return Line("warning", BgpLog.SESSION_FAILED, fields)
