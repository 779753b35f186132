"""The remedies for nodes that are down, and for speakers that are not ready. Pure."""

from collections.abc import Sequence
from typing import Final

from cluster.annotations import MAINTENANCE_LABEL
from cluster.remedies.advice import Advice
from cluster.remedies.pods import Start
from cluster.startfaults import CREATING, UNSCHEDULABLE, StartFault, of_pod
from speaker.status import Unready
from vipring.health.snapshot import PodFacts, Snapshot

_UNREADY: Final[dict[str, str]] = {
    Unready.LEAVING: "The speaker is shutting down. If its Pod stays in Terminating, restart the node's kubelet.",
    Unready.FIRST_LIST: "Let the node reach the API server, and restore the speakers' ClusterRole and Role from the "
    "chart or the manifests.",
    Unready.NO_RING_PODS: "Set METALLB_ML_LABELS on the DaemonSet to the labels of the speakers' Pods, and remove "
    "METALLB_ML_NAMESPACE there.",
    Unready.RING: "Allow TCP and UDP port 7946 between this node and the others, in both directions.",
    Unready.SERVICE_PROXY: "Start kube-proxy, or the proxy that replaces it, on this node.",
    Unready.KUBE_PROXY: "Start kube-proxy on this node, or correct the error that its log names.",
    Unready.POD_NETWORK: "Start the network plugin's Pod on this node, or correct the error that its log names.",
}
"""The remedy for each reason that has no finding of its own, unless a restart is all that helps."""


def log_command(namespace: str, pod: PodFacts | None, *, previous: bool = False) -> str:
    """Return the command that shows a Pod's log, in backticks."""
    return f"`kubectl logs -n {namespace} {pod.name if pod else 'POD'}{' --previous' if previous else ''}`"


def restart_remedy(namespace: str, pod: PodFacts | None) -> str:
    """Return the remedy for a process whose fault only its log can name."""
    return (
        f"Correct the last error in {log_command(namespace, pod)}. If there is none, restart the Pod with "
        f"`kubectl delete pod -n {namespace} {pod.name if pod else 'POD'}`."
    )


def start_fault(namespace: str, pod: PodFacts) -> StartFault | None:
    """Return why Kubernetes cannot start a Pod, or None if that is not known."""
    waiting = pod.waiting if pod.scheduled else UNSCHEDULABLE
    return of_pod(waiting, pod.failed_mount, namespace=namespace, node=pod.node, image=pod.image)


def pod_remedy(namespace: str, pod: PodFacts | None) -> str:
    """Return the remedy for a Pod of vipring that does not run, or does not work."""
    if pod is None:
        return restart_remedy(namespace, pod)
    if pod.terminating:
        return (
            "Restart the kubelet of its node. If that node is switched off, run "
            f"`kubectl delete pod --force -n {namespace} {pod.name}`."
        )
    if _has_crashed(namespace, pod):
        crash = Advice(Start.CRASH, nodes=(pod.node,))
        return f"{crash.text} That log is {log_command(namespace, pod, previous=True)}."
    if (fault := start_fault(namespace, pod)) is not None:
        return fault.advice.text
    if pod.waiting == CREATING and pod.secret:
        return Advice(Start.CREATING, namespace=namespace, name=pod.secret).text
    if pod.phase != "Running":
        return (
            "Start the kubelet of its node, "
            f"or correct what the last Event in `kubectl describe pod -n {namespace} {pod.name}` names."
        )
    return restart_remedy(namespace, pod)


def replica_remedy(namespace: str, pod: PodFacts) -> str:
    """Like `pod_remedy`, for a controller or a reporter. Unlike a speaker, it needs no ports of its node."""
    if pod.terminating:
        return pod_remedy(namespace, pod)
    if not pod.scheduled:
        return (
            "Uncordon a node, or free the requested CPU and memory on one. The Event FailedScheduling in "
            f"`kubectl describe pod -n {namespace} {pod.name}` says why no node fits."
        )
    if _has_crashed(namespace, pod):
        return f"Correct the flag or the file that the last line of {log_command(namespace, pod, previous=True)} names."
    return pod_remedy(namespace, pod)


def _has_crashed(namespace: str, pod: PodFacts) -> bool:
    fault = start_fault(namespace, pod)
    if fault is not None:
        return fault.advice.remedy is Start.CRASH
    return bool(pod.restarts) and pod.phase == "Running"


def unready_remedy(code: str, namespace: str, pod: PodFacts | None) -> str:
    """Return the remedy for a speaker that is not ready for the reason `code`, which is an `Unready` value."""
    return _UNREADY.get(code) or restart_remedy(namespace, pod)


def on_purpose(snapshot: Snapshot, nodes: Sequence[str]) -> str:
    """Return the advice for down nodes that are all cordoned, with a space after it, or else "".

    A cordon may be months old, so it does not prove that the node was switched off on purpose.
    """
    if not {node.name for node in snapshot.nodes if node.cordoned}.issuperset(nodes):
        return ""
    return (
        "It is cordoned. If it is off on purpose, nothing needs repair, and "
        f"`kubectl label node {nodes[0]} {MAINTENANCE_LABEL}=true` says so to vipring. Otherwise: "
    )


def retirement(snapshot: Snapshot, nodes: Sequence[str]) -> str:
    """Return the advice to delete retired Nodes, with a space before it, or "" while Kubernetes hears from them all.

    Nothing tells a retired node from one that is only down, so the advice states its condition first.
    """
    lost = [node.name for node in snapshot.nodes if node.name in nodes and node.ready == "Unknown"]
    if not lost:
        return ""
    who, name = (lost[0], lost[0]) if len(lost) == 1 else ("one of them", "NODE")
    why = ", because it counts against the reporter's majority until then" if snapshot.reporters else ""
    return f" Only if {who} will never return, run `kubectl delete node {name}`{why}."
