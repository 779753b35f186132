"""The finding for a rolling update of the speakers that cannot go on. Pure."""

from collections.abc import Iterator
from typing import Final

from cluster.text import few
from speaker.status import KUBE_PROXY_LOST
from vipring.health.catalog import Finding
from vipring.health.checks.speakers import (
    SPEAKER_START_S,
    Condition,
    State,
    conditions,
    is_creating_pods,
    is_ending,
    lacks_pods,
)
from vipring.health.snapshot import DaemonSetFacts, Snapshot, Speaker
from vipring.health.wording.words import grouped, of_nodes

_CAUSES: Final[dict[State, str]] = {
    "notReady": "the speaker is not ready",
    "absent": "the speaker's Pod does not run",
    "down": "the speaker is down",
    "silent": "the speaker does not answer",
}
_PROBE_FAILS: Final = "Kubernetes does not see the speaker's Pod as ready"
_NO_POD: Final = "Kubernetes has created no Pod there"


def check_updates(snapshot: Snapshot) -> Iterator[Finding]:
    """Report rolling updates that are stuck because maxUnavailable nodes lack a ready speaker, grouped by reason."""
    for daemon_set in snapshot.daemon_sets:
        if not daemon_set.max_unavailable or daemon_set.updated >= daemon_set.desired:
            continue
        speakers = [
            speaker
            for speaker in snapshot.speakers
            if len(snapshot.daemon_sets) == 1 or (speaker.pod and _owns(daemon_set, speaker.pod.name))
        ]
        known = conditions(snapshot)
        blocking = {
            speaker.node: why
            for speaker in speakers
            if (why := _blocks(snapshot, speaker, known[speaker.node]))
        }
        blocking |= dict.fromkeys(_without_pod(snapshot, daemon_set), _NO_POD)
        # Count from `scheduled`, not `desired`: a node without a Pod is not updated, but runs no old speaker either.
        outdated = daemon_set.scheduled - daemon_set.updated
        if outdated <= 0 or len(blocking) < daemon_set.max_unavailable:
            continue
        progress = f"{daemon_set.updated} of {daemon_set.desired} Pods updated"
        for why, nodes in grouped((why, node) for node, why in blocking.items()):
            yield of_nodes(
                "UpdateStuck",
                nodes,
                f"the speakers' rolling update is stuck there, with {progress}, because {why}",
                f"the update continues when the speaker on {few(nodes)} is ready; "
                "if the update is the cause, roll it back",
            )


def _owns(daemon_set: DaemonSetFacts, pod: str) -> bool:
    return pod.rpartition("-")[0] == daemon_set.name


def _blocks(snapshot: Snapshot, speaker: Speaker, condition: Condition) -> str:
    """Why Kubernetes counts a speaker as unavailable. Empty if it does not, or if that ends by itself."""
    pod = speaker.pod
    wait = speaker.status.wait if speaker.status else None
    if pod is None or (pod.ready and not pod.terminating) or is_ending(snapshot, pod):
        return ""
    if condition.state == "starting" or (wait is not None and wait.reason != KUBE_PROXY_LOST):
        return ""
    if condition.state in _CAUSES:
        return f"{_CAUSES[condition.state]}: {condition.reason}"
    if pod.terminating:
        return "the speaker's Pod is stuck in Terminating"
    return _PROBE_FAILS if snapshot.age_s(pod.changed) >= SPEAKER_START_S else ""


def _without_pod(snapshot: Snapshot, daemon_set: DaemonSetFacts) -> list[str]:
    """Return the nodes that should have a speaker Pod by now, but have none.

    The list is empty if they cannot be distinguished from nodes that the DaemonSet does not select.
    """
    if not lacks_pods(snapshot, daemon_set) or is_creating_pods(snapshot, daemon_set):
        return []
    running = {speaker.node for speaker in snapshot.speakers}
    nodes = [node.name for node in snapshot.nodes if node.name not in running and not node.taint]
    return nodes if len(nodes) == daemon_set.desired - daemon_set.scheduled else []
