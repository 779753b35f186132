"""How much of a ResourceQuota the rollouts need, as Kubernetes' pkg/quota/v1/evaluator/core/pods.go counts. Pure."""

from collections.abc import Iterable, Iterator, Sequence
from fractions import Fraction
from itertools import accumulate, permutations
from typing import Final, NamedTuple

from vipring.kube.objects import Store, Tree, at, of_kind
from vipring.kube.scheduling import Requirement
from vipring.migrate.limitranges import defaulted
from vipring.migrate.quantities import containers, of_container, of_pod
from vipring.migrate.rollouts import Rollout

_MANDATORY: Final = {"requests.cpu", "requests.memory", "limits.cpu", "limits.memory"}
"""If a quota has one of these keys, every container must have it too."""


class _Change(NamedTuple):
    """What a rollout adds to a quota's usage: at its `peak`, and at its end.

    `peak` is None if the new Pods use none.
    """

    peak: Fraction | None
    final: Fraction


def unspecified(quota: Tree, key: str, pod: Tree) -> list[str]:
    """Return the containers of a Pod's spec that the quota rejects, because they have no value for `key`."""
    if _long(key) not in _MANDATORY or not _in_scope(quota, pod) or of_container(pod):
        return []
    return [str(each.get("name")) for each in containers(pod) if _long(key) not in of_container(each)]


def needs(cluster: Store, quota: Tree, key: str, rollouts: Sequence[Rollout]) -> Iterator[Fraction]:
    """For each order of the rollouts, yield the smallest quota for `key` that lets them finish.

    The given order is first.
    """
    used = _used(quota, key, of_kind(cluster, "Pod").values())
    for order in permutations([_change(cluster, quota, key, each) for each in rollouts]):
        starts = accumulate((each.final for each in order), initial=used)
        peaks = (
            start + each.peak for start, each in zip(starts, order, strict=False) if each.peak is not None
        )
        yield max(peaks, default=Fraction())


def _change(cluster: Store, quota: Tree, key: str, rollout: Rollout) -> _Change:
    """Simulate a rollout Pod by Pod.

    The whole maxSurge need not fit the quota, as Kubernetes retries a rejected Pod.
    """
    new = _used(quota, key, [{"spec": defaulted(cluster, rollout.wanted.pod)}])
    old = sorted(filter(None, (_used(quota, key, each.values()) for each in rollout.old)))
    remaining = list(accumulate(old, initial=Fraction()))
    peaks = []
    for created in range(1, rollout.replicas + 1):
        staying = min(len(old), max(0, rollout.replicas - rollout.unavailable - created + 1))
        peaks.append(created * new + remaining[staying] - remaining[-1])
    return _Change(max(peaks) if new and peaks else None, rollout.replicas * new - remaining[-1])


def _used(quota: Tree, key: str, pods: Iterable[Tree]) -> Fraction:
    total = Fraction()
    for pod in pods:
        ended = at(pod, "status").get("phase") in ("Failed", "Succeeded") and key != "count/pods"
        if not (ended or at(pod, "metadata").get("deletionTimestamp")) and _in_scope(quota, pod["spec"]):
            total += 1 if key in ("pods", "count/pods") else of_pod(pod["spec"]).get(_long(key), 0)
    return total


def _long(key: str) -> str:
    return key if "." in key else f"requests.{key}"


def _in_scope(quota: Tree, pod: Tree) -> bool:
    """Return whether the quota's scopes cover a Pod with this spec.

    A scope that this code does not know covers no Pod.
    """
    scopes = {
        "Terminating" if pod.get("activeDeadlineSeconds") else "NotTerminating": "",
        "NotBestEffort" if any(map(of_pod(pod).get, _MANDATORY)) else "BestEffort": "",
    }
    if name := pod.get("priorityClassName"):
        scopes["PriorityClass"] = name
    return all(scope in scopes for scope in quota["spec"].get("scopes", ())) and all(
        Requirement(each["scopeName"], each["operator"], tuple(each.get("values", ()))).matches(scopes)
        for each in at(quota, "spec", "scopeSelector").get("matchExpressions", ())
    )
