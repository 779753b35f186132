"""Finds the workload that a Service without Pods probably means, to tell a wrong selector from a scale to zero.

Pure.
"""

from collections.abc import Mapping, Sequence
from difflib import SequenceMatcher
from typing import Final

from vipring.health.inspection import MeantWorkload
from vipring.health.snapshot import ServiceFacts, Snapshot
from vipring.kube.apitypes import Workload

SIMILAR: Final = 0.65
"""How alike a selector and a workload's labels must be, from 0 to 1. Two swapped letters of `web` give 0.66."""
MOST: Final = 100
"""How many Services are examined, because each is compared with every workload of its namespace."""


def meant_workloads(
    snapshot: Snapshot, workloads: Mapping[str, Sequence[Workload]]
) -> dict[str, MeantWorkload]:
    """Return a workload for each Service without endpoints that has a likely one. `workloads` are listed by kind."""
    empty = {
        diagnosis.service
        for diagnosis in (snapshot.table.unserved if snapshot.table else ())
        if not diagnosis.endpoints
    }
    services = [service for service in snapshot.services if service.key in empty and service.selector][:MOST]
    return {service.key: meant for service in services if (meant := _meant(service, workloads)) is not None}


def _meant(service: ServiceFacts, workloads: Mapping[str, Sequence[Workload]]) -> MeantWorkload | None:
    """Prefer a match in the Service's namespace, then similar labels there, and then a match in another namespace."""
    home = service.key.partition("/")[0]
    ranked = []
    for kind, found in workloads.items():
        for workload in found:
            labels = workload.spec.template.metadata.labels
            matches = service.selector.items() <= labels.items()
            is_home = workload.metadata.namespace == home
            likeness = 1.0 if matches else _likeness(service.selector, labels) if is_home else 0.0
            if likeness >= SIMILAR:
                meant = MeantWorkload(
                    name=f"{kind} {workload.metadata.key}",
                    labels={} if matches else _comparable(service.selector, labels),
                    elsewhere=not is_home,
                    scaled_to_zero=not workload.spec.replicas,
                )
                ranked.append(((is_home, likeness), meant))
    return max(ranked, key=lambda candidate: candidate[0])[1] if ranked else None


def _likeness(selector: Mapping[str, str], labels: Mapping[str, str]) -> float:
    """The mean likeness of the selector's values to the labels' values, whatever their keys.

    Below 1 for any difference.
    """
    best = (
        max(
            (SequenceMatcher(None, wanted.lower(), value.lower()).ratio() for value in labels.values()),
            default=0.0,
        )
        for wanted in selector.values()
    )
    return 0.99 * sum(best) / len(selector)


def _comparable(selector: Mapping[str, str], labels: Mapping[str, str]) -> dict[str, str]:
    """The labels with the selector's keys, or all labels if one of those keys is missing."""
    return {key: labels[key] for key in selector} if selector.keys() <= labels.keys() else dict(labels)
