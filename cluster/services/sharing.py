"""The annotation with which Services share one address."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from cluster.objects import Service

SHARING_ANNOTATIONS: Final = ("metallb.io/allow-shared-ip", "metallb.universe.tf/allow-shared-ip")
"""Its keys, the one that wins first, even with an empty value."""


def sharing_key(service: Service) -> str:
    """Services with the same key may share an address; empty for one that shares with nobody."""
    annotations = service.metadata.annotations
    return next((annotations[key] for key in SHARING_ANNOTATIONS if key in annotations), "")


def backend_key(selector: Mapping[str, str], *, local: bool) -> str:
    """Keeps Services with externalTrafficPolicy Local apart unless they select the same Pods."""
    return ",".join(f"{key}={value}" for key, value in sorted(selector.items())) if local else ""
