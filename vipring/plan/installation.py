"""Reads the settings of an installed vipring from its Pods, so that `vipring plan` uses the same ones. Pure."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from cluster.objects import Pod
from cluster.text import shown
from speaker.ring.compatibility import speaker_of, speaker_pods

_PARTS: Final = ("controller", "speaker")
_COMPONENT: Final = ("component", "app.kubernetes.io/component")
_OVER: Final = frozenset({"Succeeded", "Failed"})


@dataclass(frozen=True, slots=True)
class Installed:
    """The settings of an installation, read from its Pods. Names and namespaces are None if no Pod shows them.

    `error` is set if the Pods read different ConfigMaps; the controller's is then used. `error_for_resources` is set
    if they read different namespaces, the only mismatch that matters with metallb.io resources.
    """

    namespace: str | None = None
    config_namespace: str | None = None
    config_name: str | None = None
    error: str | None = None
    lb_class: str = ""
    default_local_pref: int = 0
    error_for_resources: str | None = None


def installed(pods: Iterable[Pod]) -> Installed:
    """Read the installation's settings from the Pods of vipring's controller and speakers.

    From MetalLB's Pods only the loadBalancerClass is read, because a migration keeps it.
    """
    pods = [pod for pod in pods if pod.status.phase not in _OVER]
    found = sorted(
        (
            (
                _PARTS.index(each.role),
                pod.metadata.namespace,
                pod.metadata.name,
                each.config_map(pod.metadata.namespace),
                each.flags,
            )
            for pod in pods
            for each in pod.spec.containers
            if each.role in _PARTS
        ),
        key=lambda each: each[:4],
    )
    if not found:
        speakers = filter(None, map(speaker_of, speaker_pods(pods)))
        classes = (each.flags.get("lb-class") for each in speakers)
        return Installed(lb_class=next(filter(None, classes), ""))
    _, home, first, config_map, flags = found[0]
    other = next((each for each in found if each[1] == home and each[3] != config_map), None)
    error = None
    if other is not None:
        error = (
            f"pod {shown(first)} reads ConfigMap {_named(config_map)}, pod {shown(other[2])} reads {_named(other[3])}: "
            "controller and speakers need the same --config and --namespace"
        )
    apart = next((each for each in found if each[1] == home and each[3][0] != config_map[0]), None)
    for_resources = apart and (
        f"pod {shown(first)} reads namespace {shown(config_map[0])}, pod {shown(apart[2])} reads {shown(apart[3][0])}: "
        "controller and speakers need the same --namespace"
    )
    of_speaker = next((each[4] for each in found if each[:2] == (_PARTS.index("speaker"), home)), {})
    preference = of_speaker.get("default-local-pref") or ""
    return Installed(
        home,
        *config_map,
        error,
        flags.get("lb-class") or "",
        int(preference) if re.fullmatch("[0-9]{1,10}", preference) else 0,
        for_resources,
    )


def has_controller(pods: Iterable[Pod]) -> bool:
    """Return whether a controller Pod of vipring or MetalLB is running. MetalLB's is recognised by its label."""
    return any(
        "controller"
        in (*(each.role for each in pod.spec.containers), *map(pod.metadata.labels.get, _COMPONENT))
        for pod in pods
        if pod.status.phase == "Running"
    )


def _named(config_map: tuple[str, str]) -> str:
    return "/".join(map(shown, config_map))
