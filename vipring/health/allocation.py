"""What the controller has to say of a Service without an address, or with one where two should be. Pure."""

from __future__ import annotations

from cluster.text import shown
from controller.status import ControllerStatus
from vipring.health.snapshot import Controller, PodFacts, Snapshot

ASKED_FOR = frozenset({"noIPAllocated", "ipNotAllowed", "noConfig", "noPools"})
"""Problems of a Service (ServiceDiagnosis.problem) that are the controller's business."""


def hindrance(key: str, snapshot: Snapshot) -> str:
    """Why the Service `key` has no address, or none of the second family. The leader tells, or else the one that should lead."""
    namespace = snapshot.namespace
    if not snapshot.controllers:
        # A chart gives both workloads the same prefix.
        prefix = next((each.pod.name.rpartition("speaker-")[0] for each in snapshot.speakers if each.pod), "")
        return (
            f"no controller runs in {namespace}, so that no Service gets an address: "
            f"see `kubectl describe deployment {prefix}controller -n {namespace}`"
        )
    holders = {each.status.holder for each in snapshot.controllers if each.status}

    def merit(each: Controller) -> tuple[bool, ...]:
        return (
            bool(each.status and each.status.at_work),
            each.pod.name in holders,
            bool(each.status),
            each.pod.ready,
        )

    chosen = max(snapshot.controllers, key=merit)
    if (status := chosen.status) is None:
        return _unwell(namespace, chosen.pod, chosen.silence or "it does not answer")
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
        kind, error = min(status.api_errors.items())
        return f"the controller cannot read {kind} from the API server: {shown(error, 500)}"
    if not chosen.pod.ready or not status.ready:
        return _unwell(namespace, chosen.pod, "it has not read everything yet")
    return "the controller runs and knows of no hindrance: the address should be there in a moment"


def why_no_leader(standby: ControllerStatus) -> str:
    """Why no controller is at work, by one that stands by."""
    why = standby.api_errors.get("leases", standby.blocked or "one takes the Lease over within some 10 s")
    return f"no controller is at work: {shown(why, 500)}"


def _unwell(namespace: str, pod: PodFacts, why: str) -> str:
    where = f"-n {namespace} {pod.name}"
    state = "runs, but is not well" if pod.phase == "Running" else f"is {pod.phase or 'unknown'}"
    return (
        f"the controller's pod {pod.name} {state} ({shown(why, 500)}), so that no Service gets an address: "
        f"see `kubectl describe pod {where}` and `kubectl logs {where}`"
    )
