"""Finds out why Kubernetes cannot create or start vipring's Pods, for the controller's Events and for `vipring status`.

The kubelet and the DaemonSet's controller give some reasons only as text in an Event, so this module reads their words.
"""

import re
from typing import Final, NamedTuple

from cluster.api.client import ApiClient
from cluster.objects import Identity, Object
from cluster.remedies.advice import Advice
from cluster.remedies.pods import Start
from cluster.text import shown

SPEAKER_LABELS: Final = "app=metallb,component=speaker"
"""The label selector for the speakers' Pods. The plain manifests, the chart and `vipring migrate` all set these."""
CREATING: Final = "ContainerCreating"
UNSCHEDULABLE: Final = "Unschedulable"
_QUOTED: Final = 240
"""How much of Kubernetes' message is quoted. An Event has room for 1,024 characters, and the remedy must fit."""
_BY_WAITING: Final = {
    "ErrImagePull": Start.IMAGE,
    "ImagePullBackOff": Start.IMAGE,
    "ErrImageNeverPull": Start.IMAGE,
    "InvalidImageName": Start.IMAGE,
    "CreateContainerConfigError": Start.CONTAINER_CONFIG,
    "CrashLoopBackOff": Start.CRASH,
    UNSCHEDULABLE: Start.UNSCHEDULABLE,
}
_SECRET_MISSING: Final = re.compile(r'secret "([a-z0-9.-]{1,253})" not found')
_UID: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_POD_SECURITY: Final = re.compile(r'violates PodSecurity "[\w:.]{1,40}"')


class _About(Identity, frozen=True):
    kind: str = ""


class StartEvent(Object, frozen=True):
    """The fields of an Event about a Pod or a DaemonSet that are needed here."""

    involved_object: _About = _About()
    reason: str = ""
    message: str = ""
    last_timestamp: str | None = None

    @property
    def failure(self) -> str:
        """The message, if the Event says that a Pod cannot be created or its volumes not be mounted. Else empty.

        The kubelet's paths have the Pod's UID. It is left out, because it is the login of the Pod's HTTP port.
        """
        return _UID.sub("UID", self.message) if self.reason in ("FailedCreate", "FailedMount") else ""


class StartFault(NamedTuple):
    """Why a Pod does not run, and the remedy."""

    cause: str
    advice: Advice


async def last_events(client: ApiClient, namespace: str, kind: str) -> dict[str, StartEvent]:
    """Return the latest Event of each Pod or DaemonSet in a namespace, by the object's UID.

    A failure is over if another Event follows it. Raises ClusterError.
    """
    path = f"/api/v1/namespaces/{namespace}/events"
    events, _ = await client.list(path, StartEvent, field_selector=f"involvedObject.kind={kind}")
    # Times have whole seconds. Among equals a failure counts as the later one, because a lasting one is repeated.
    ordered = sorted(events, key=lambda event: (event.last_timestamp or "", bool(event.failure)))
    return {event.involved_object.uid: event for event in ordered}


def of_daemon_set(failure: str, *, namespace: str, name: str) -> StartFault:
    """Explain the `failure` of a DaemonSet's latest Event."""
    violation = _POD_SECURITY.search(failure)
    why = f"each {violation[0]}" if violation else shown(failure, _QUOTED)
    return StartFault(
        f"DaemonSet {shown(name)} cannot create its Pods (FailedCreate): {why}",
        Advice(Start.POD_SECURITY if violation else Start.NOT_ADMITTED, namespace=namespace, name=name),
    )


def of_pod(waiting: str, failure: str, *, namespace: str, node: str, image: str) -> StartFault | None:
    """Return why a Pod cannot start, or None if it may just be starting.

    `waiting` is why its container waits, or UNSCHEDULABLE. `failure` is that of the Pod's latest Event, if known.
    """
    if (remedy := _BY_WAITING.get(waiting)) is not None:
        nodes = (node,) if node else ()
        return StartFault(waiting, Advice(remedy, namespace=namespace, nodes=nodes, now=image))
    if waiting != CREATING or not failure:
        return None
    if missing := _SECRET_MISSING.search(failure):
        return StartFault(missing[0], Advice(Start.SECRET_MISSING, namespace=namespace, name=missing[1]))
    return StartFault(shown(failure, _QUOTED), Advice(Start.NOT_MOUNTED, namespace=namespace))
