"""Reads from Events why Kubernetes does not create or start the speakers' Pods. A healthy cluster is not asked."""

from collections.abc import Sequence

from cluster.api.client import ApiClient
from cluster.startfaults import CREATING, last_events
from vipring.health.checks.speakers import WAITING_S
from vipring.health.snapshot import seconds_between
from vipring.kube.apitypes import Workload
from vipring.kube.pods import RunningPod


async def start_failures(
    client: ApiClient,
    namespace: str,
    speakers: Sequence[RunningPod],
    daemon_sets: Sequence[Workload],
    now: str,
) -> dict[str, str]:
    """Return the message of each Pod's or DaemonSet's lasting failure, by its UID. `now` is RFC 3339.

    Raises ClusterError.
    """
    asked = {
        "Pod": any(_is_slow(pod, now) for pod in speakers),
        "DaemonSet": any(
            daemon_set.status.current_number_scheduled < daemon_set.status.desired_number_scheduled
            for daemon_set in daemon_sets
        ),
    }
    found: dict[str, str] = {}
    for kind in filter(asked.get, asked):
        found |= {uid: event.failure for uid, event in (await last_events(client, namespace, kind)).items()}
    return found


def _is_slow(pod: RunningPod, now: str) -> bool:
    creating = pod.status_of(pod.speaker_container).waiting.get("reason") == CREATING
    return creating and seconds_between(pod.metadata.creation_timestamp or "", now) >= WAITING_S
