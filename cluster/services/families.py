"""Of which families a Service is to have an address: one, or IPv4 and IPv6."""

from __future__ import annotations

from typing import Literal, TypeAlias

from cluster.objects import Service

Version: TypeAlias = Literal[4, 6]


def version_in(text: str) -> Version:
    """The family of an address in an object."""
    return 6 if ":" in text else 4


def other_version(version: int) -> Version:
    """The family that is not this one."""
    return 4 if version == 6 else 6


def versions_of(service: Service) -> tuple[Version, ...]:
    """The families of which the service can have an address, that of its clusterIP first: both for a dual-stack one."""
    spec = service.spec
    found = tuple(dict.fromkeys(version_in(text) for text in (spec.cluster_ip, *spec.cluster_ips) if text))
    return found[:1] if spec.ip_family_policy == "SingleStack" else found


def needs_both(service: Service) -> bool:
    """Whether a new service gets an address of each family or none."""
    return service.spec.ip_family_policy == "RequireDualStack"


def missing_version(service: Service, held: Version) -> Version | None:
    """The family that is missing beside an address of the family `held`; None if there should be no other."""
    return other_version(held) if needs_both(service) or len(versions_of(service)) > 1 else None
