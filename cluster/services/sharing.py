"""The annotation with which Services share one address."""

from collections.abc import Mapping

from cluster.annotations import SHARING_ANNOTATIONS
from cluster.objects import Service


def sharing_key(service: Service) -> str:
    """Return the Service's allow-shared-ip value. Services with equal non-empty values may share an address."""
    annotations = service.metadata.annotations
    return next((annotations[key] for key in SHARING_ANNOTATIONS if key in annotations), "")


def backend_key(selector: Mapping[str, str], *, local: bool) -> str:
    """Return a key that must be equal for Services that share an address.

    With externalTrafficPolicy Local it is the Pod selector, because such Services must select the same Pods. Otherwise
    it is empty.
    """
    return ",".join(f"{key}={value}" for key, value in sorted(selector.items())) if local else ""
