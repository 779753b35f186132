"""What `vipring status` can wait for: health, a drained node, or the end of a rotation of the secret. Pure."""

from collections.abc import Callable
from functools import partial
from typing import Final, NamedTuple

from cluster.annotations import MAINTENANCE_LABEL
from cluster.text import few, quoted
from speaker.relay.draining import COUNT_S
from vipring.health.catalog import CATALOG
from vipring.health.checks.maintenance import Stage, load_of
from vipring.health.checks.speakers import conditions, planned_absences
from vipring.health.overview import Overview
from vipring.health.snapshot import Snapshot

RECOUNT_S: Final = COUNT_S + 2.0
"""How long a node must stay drained. Its first count of connections may be older than the move of its addresses."""


class UnreachableGoalError(Exception):
    """Waiting is pointless. The text is one line for the user."""


class Goal(NamedTuple):
    """The end of a wait. `obstacle` returns what is still missing, or "", which it must do for `steady_s` on end."""

    obstacle: Callable[[Snapshot, Overview], str]
    steady_s: float = 0.0


def healthy() -> Goal:
    """Wait until everything has started, and there is no error or warning.

    A node that is off for maintenance is only a note, so plain `status` exits with 0. This wait goes on, or a script
    would turn to the next node while the last one is still down. It does not wait for a node's connections, because
    they can last for hours, and scripts use it during a maintenance. `drained` does that for a named node.
    """
    return Goal(_unhealthy)


def drained(node: str) -> Goal:
    """Wait until a node in maintenance announces no address, and carries no connection."""
    return Goal(partial(_undrained, node), RECOUNT_S)


def rotated(fingerprint: str) -> Goal:
    """Wait until all speakers have read the secret with this fingerprint. From then on, a restart is safe.

    The fingerprint must come from the Secret. For a minute or two after a change, no speaker knows of it, so the
    speakers alone would call the rotation finished before it began. A fingerprint has only 16 bits, so that it cannot
    confirm a guessed secret. The price is that one rotation in 65,536 keeps it, and the wait then ends too early.
    """
    return Goal(partial(_unrotated, fingerprint))


def _unhealthy(_snapshot: Snapshot, known: Overview) -> str:
    present = (finding for finding in known.findings if not CATALOG[finding.id].past)
    first = next((finding for finding in present if finding.severity != "note" or finding.passing), None)
    return f"{first.id}: {first.object}: {first.cause}" if first is not None else ""


def _blindness(snapshot: Snapshot, known: Overview) -> str:
    """Return why the speakers' answers or the table of addresses are missing, or "" if they are there."""
    if (
        not snapshot.failure
        and snapshot.heard()
        and snapshot.table is not None
        and "table" not in snapshot.unread
    ):
        return ""
    blind = (finding for finding in known.findings if CATALOG[finding.id].blind)
    return next((f"{finding.id}: {finding.cause}" for finding in blind), "the speakers have not answered yet")


def _undrained(node: str, snapshot: Snapshot, known: Overview) -> str:
    if why := _blindness(snapshot, known):
        return why
    facts = next((facts for facts in snapshot.nodes if facts.name == node), None)
    condition = conditions(snapshot).get(node)
    if condition is None and facts is None and snapshot.nodes:
        names = few(facts.name for facts in snapshot.nodes)
        raise UnreachableGoalError(f"--wait-drained: there is no Node {quoted(node)}; allowed: {names}")
    if condition is None:
        never_has_one = facts is not None and (facts.taint or facts.unselected)
        return "" if never_has_one else f"node {node} has no speaker at the moment"
    status = snapshot.heard().get(node)
    if status is not None and status.maintenance:
        load = load_of(snapshot, status)
        return "" if load.stage is Stage.DRAINED else f"node {node} {load.text}"
    if node not in snapshot.in_maintenance():
        return f"node {node} is not in maintenance: run `kubectl label node {node} {MAINTENANCE_LABEL}=true`"
    if status is not None:
        return f"the speaker on {node} has not begun the maintenance, which needs the API server and no MetalLB speaker"
    # The kernel forwards open connections without a speaker, so only a node that is off is known to carry none.
    is_off = facts is not None and facts.ready == "Unknown" and condition.state == "down"
    return "" if is_off else f"the speaker on {node} does not answer"


def _unrotated(fingerprint: str, snapshot: Snapshot, known: Overview) -> str:
    if why := _blindness(snapshot, known):
        return why
    heard = snapshot.heard()
    # A node that is switched off reads the new secret when it starts.
    settled = heard.keys() | planned_absences(snapshot)
    secrets = {node: status.ring.secret for node, status in heard.items()}
    if mute := [node for node, secret in secrets.items() if secret is None]:
        raise UnreachableGoalError(f"--wait-rotated: the speaker on {few(mute)} has no secret")
    if behind := [node for node, secret in secrets.items() if secret and secret.fingerprint != fingerprint]:
        return f"the speaker on {few(behind)} has not read the new secret"
    silent = [speaker.node for speaker in snapshot.speakers if speaker.node not in settled]
    return f"the speaker on {few(silent)} does not answer" if silent else ""
