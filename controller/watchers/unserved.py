"""Decides on Events for Services that nobody serves, and about which no other process can post one. Sans-IO."""

from collections.abc import Collection, Iterable, Iterator
from typing import Final

from cluster.eventreasons import OnService
from cluster.objects import Service
from cluster.remedies.advice import Advice, Remedy
from cluster.remedies.allocation import Allocation
from cluster.startfaults import StartFault
from cluster.text import shown
from controller.allocator.outcome import EventFact
from controller.events.problems import REMIND_S

LASTING_S: Final = 24.0
"""How long a fault must last before it gets an Event. Kubernetes overcomes the failures of an installation sooner."""
UNSETTLED_S: Final = 6.0
"""The interval between looks at the speakers while a fault is new, and the shortest one after a Service's change."""
SETTLED_S: Final = 60.0
"""The interval between looks otherwise. Each costs one small request."""


class Unserved:
    """Reports Services whose speakers cannot start, and pending Services of a class that vipring does not serve."""

    def __init__(self, lb_class: str) -> None:
        self._lb_class = lb_class
        self._since: dict[tuple[str, Remedy], float] = {}
        """When each Event's condition was first seen, by the Service's UID and the remedy."""
        self._posted: dict[tuple[str, Remedy], float] = {}
        """When each recent Event was posted. It outlasts its condition, which comes and goes with a crashing Pod."""

    @property
    def settled(self) -> bool:
        """Whether every present condition has had its Event."""
        return self._since.keys() <= self._posted.keys()

    def take_events(
        self, services: Iterable[Service], fault: StartFault | None, now: float
    ) -> list[tuple[Service, EventFact]]:
        """Take the present state, and return the Events to post. `fault` is why no speaker runs."""
        balanced = [service for service in services if service.spec.type == "LoadBalancer"]
        served = {
            service.spec.load_balancer_class for service in balanced if service.status.load_balancer.ingress
        }
        present = {
            (service.metadata.uid, remedy): (service, event)
            for service in balanced
            for remedy, event in self._events(service, fault, served)
        }
        self._since = {key: self._since.get(key, now) for key in present}
        self._posted = {key: at for key, at in self._posted.items() if now - at < REMIND_S}
        due = [
            key for key, since in self._since.items() if key not in self._posted and now - since >= LASTING_S
        ]
        self._posted.update(dict.fromkeys(due, now))
        return [present[key] for key in due]

    def _events(
        self, service: Service, fault: StartFault | None, served: Collection[str | None]
    ) -> Iterator[tuple[Remedy, EventFact]]:
        """`served` are the classes in which some Service has an address, so that their load balancer exists."""
        has_address = bool(service.status.load_balancer.ingress)
        if service.is_of_class(self._lb_class):
            if has_address and fault is not None:
                cause = f"nobody announces its address, because no speaker runs: {fault.cause}"
                yield (
                    fault.advice.remedy,
                    EventFact("Warning", OnService.NO_SPEAKER, fault.advice.after(cause)),
                )
        elif service.spec.load_balancer_class not in served:
            theirs = service.spec.load_balancer_class
            has = f'its loadBalancerClass is "{shown(theirs)}"' if theirs else "it has no loadBalancerClass"
            ours = f'the class "{shown(self._lb_class)}"' if self._lb_class else "Services without a class"
            cause = f"{Allocation.OTHER_CLASS.symptom}: {has}, and vipring serves only {ours}"
            advice = Advice(Allocation.OTHER_CLASS, service=service.metadata.key)
            yield advice.remedy, EventFact("Normal", OnService.CLASS_NOT_SERVED, advice.after(cause))
