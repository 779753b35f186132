"""What the controller has to say of a Service without an address, or with one where two should be. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from cluster.text import shown

if TYPE_CHECKING:
    from controller.status import ControllerStatus
    from vipring.query.pods import RunningPod

ASKED_FOR = frozenset({"noIPAllocated", "ipNotAllowed", "noConfig", "noPools"})
"""Problems of a Service (ServiceDiagnosis.problem) that are the controller's business."""


def hindrance_among(
    key: str,
    namespace: str,
    pods: Sequence[RunningPod],
    answers: Mapping[str, ControllerStatus | str],
    deployment: str,
) -> str:
    """`hindrance` by the controller at work, or else by the one that should be. `answers` are statuses or errors, by pod."""
    statuses = {name: answer for name, answer in answers.items() if not isinstance(answer, str)}
    working = {name for name, status in statuses.items() if status.at_work}
    named = working or {status.holder for status in statuses.values()}
    if not pods:
        return (
            f"no controller runs in {namespace}, so that no Service gets an address: "
            f"see `kubectl describe deployment {deployment} -n {namespace}`"
        )
    pod = max(pods, key=lambda pod: (pod.metadata.name in named, pod.metadata.name in statuses, pod.ready))
    answer = answers.get(pod.metadata.name, "")
    if isinstance(answer, str):
        return hindrance(key, pod, None, answer)
    return hindrance(key, pod, answer)


def hindrance(key: str, pod: RunningPod, status: ControllerStatus | None, silence: str = "") -> str:
    """Why the controller has given the Service `key` no address, or none of the second family, and what to do.

    `pod` is the controller's, `status` what it says, or None where it does not answer, for the reason `silence`.
    """
    if status is None:
        return _unwell(pod, silence or "it does not answer")
    if not status.at_work:
        return why_no_leader(status)
    if status.config.error and not status.config.bgp_only:
        stands = (
            "the last good one counts"
            if status.config.loaded
            else "nobody gets an address until it is mended"
        )
        return f"the controller has no good configuration now, {stands}: {shown(status.config.error, 500)}"
    if key in status.pending:
        return f"the controller cannot give it an address: {shown(status.pending[key], 500)}"
    if key in status.lacking:
        return f"the controller cannot give it an address of the other family too: {shown(status.lacking[key], 500)}"
    if status.api_errors:
        kind, error = next(iter(sorted(status.api_errors.items())))
        return f"the controller cannot read {kind} from the API server: {shown(error, 500)}"
    if not pod.ready or not status.ready:
        return _unwell(pod, "it has not read everything yet")
    return "the controller runs and knows of no hindrance: the address should be there in a moment"


def why_no_leader(standby: ControllerStatus) -> str:
    """Why no controller is at work, by one that stands by."""
    why = standby.api_errors.get("leases", standby.blocked or "one takes the Lease over within some 10 s")
    return f"no controller is at work: {shown(why, 500)}"


def _unwell(pod: RunningPod, why: str) -> str:
    where = f"-n {pod.metadata.namespace} {pod.metadata.name}"
    state = (
        "runs, but is not well" if pod.status.phase == "Running" else f"is {pod.status.phase or 'unknown'}"
    )
    return (
        f"the controller's pod {pod.metadata.name} {state} ({shown(why, 500)}), so that no Service gets an address: "
        f"see `kubectl describe pod {where}` and `kubectl logs {where}`"
    )
