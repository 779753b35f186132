"""Determines the IP families in which a Service needs a load balancer address."""

from typing import Literal

from cluster.objects import Service

type Version = Literal[4, 6]


def version_in(text: str) -> Version:
    """Return the IP version of an address string, without validating it."""
    return 6 if ":" in text else 4


def other_version(version: int) -> Version:
    """Return 6 for IP version 4, and 4 for version 6."""
    return 4 if version == 6 else 6


def versions_of(service: Service) -> tuple[Version, ...]:
    """Return the IP versions in which the Service can have an address, its primary clusterIP's version first."""
    spec = service.spec
    found = tuple(dict.fromkeys(version_in(text) for text in (spec.cluster_ip, *spec.cluster_ips) if text))
    return found[:1] if spec.ip_family_policy == "SingleStack" else found


def needs_both(service: Service) -> bool:
    """Whether the Service is RequireDualStack, so that a new allocation must provide both families or fail."""
    return service.spec.ip_family_policy == "RequireDualStack"


def missing_version(service: Service, held: Version) -> Version | None:
    """Return the IP version that a dual-stack Service needs besides `held`, or None for a single-stack Service."""
    return other_version(held) if needs_both(service) or len(versions_of(service)) > 1 else None
