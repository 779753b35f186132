"""The finalizer that keeps a deleted Service for ever once its controller has gone, as after k3s's ServiceLB. Pure.

`doctor` and `plan` share the rule and its sentences.
"""

import json
import shlex
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from cluster.objects import ObjectMeta
from cluster.text import NAMED, few, shown

CLEANUP: Final = "service.kubernetes.io/load-balancer-cleanup"
"""Kubernetes' service controller sets and removes it. That runs only in a cloud controller, such as ServiceLB's."""
PATIENCE_S: Final = 300.0
"""How long a deletion may wait for CLEANUP. A cloud can take minutes to delete a load balancer."""
_WITHOUT_CLOUD: Final = ("", "k3s", "rke2")
"""The schemes of a Node's providerID behind which there is no load balancer to delete."""
_PATCH: Final = json.dumps(
    {"metadata": {"$deleteFromPrimitiveList/finalizers": [CLEANUP]}}, separators=(",", ":")
)
"""A strategic merge patch, which leaves all other finalizers."""


class Stuck(NamedTuple):
    """Services of one namespace whose deletion does not end, by key, with a sentence each for cause and remedy."""

    services: list[str]
    cause: str
    remedy: str


def waiting_since(metadata: ObjectMeta) -> str:
    """The time of a Service's deletion if it still waits for CLEANUP, and otherwise ""."""
    return (metadata.deletion_timestamp or "") if CLEANUP in metadata.finalizers else ""


def cloud_of(provider_id: str) -> str:
    """The cloud that a Node's providerID names, such as `hcloud`, or "" for none."""
    scheme = provider_id.partition("://")[0]
    return "" if scheme in _WITHOUT_CLOUD else shown(scheme)


def stuck(waits: Iterable[tuple[str, float]], clouds: Iterable[str] = ()) -> Iterator[Stuck]:
    """Describe the deletions that have waited too long. `waits` has each Service's key and seconds of waiting.

    `clouds` are those of the Nodes. With one, the finalizer may guard a real load balancer, so it must stay.
    """
    cloud = few(sorted(set(filter(None, clouds))))
    by_namespace: dict[str, list[str]] = {}
    for key, waited_s in sorted(waits):
        if waited_s >= PATIENCE_S:
            by_namespace.setdefault(key.partition("/")[0], []).append(key)
    cause = f"the deletion waits for the finalizer {CLEANUP}, so the address stays in use"
    for namespace, keys in by_namespace.items():
        names = [shown(key.partition("/")[2]) for key in keys[:NAMED]]
        command = shlex.join(["kubectl", "patch", "service", *names, "-n", shown(namespace), "-p", _PATCH])
        if cloud:
            remedy = (
                f"repair the cloud controller of {cloud}, whose log has the reason; "
                "removing the finalizer could leave a load balancer behind there"
            )
        else:
            remedy = f"if no cloud controller runs, as after k3s's ServiceLB was turned off, run `{command}`"
        yield Stuck(keys, cause, remedy)
