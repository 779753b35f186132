"""Remarks on one valid object: fields that are accepted and do not work as written."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from cluster.config.bfd import NO_ECHO_FUNCTION
from cluster.config.resources.kinds import BFD_PROFILE, Kind, Resource, Secret


def remarks_on(kind: Kind, resource: Resource, secrets: Mapping[str, Secret]) -> Iterator[str]:  # noqa: ARG001
    """One sentence for each such field. The object must have been read without an error."""
    if kind is BFD_PROFILE and resource.spec.get("echoMode"):
        yield f"spec.echoMode: {NO_ECHO_FUNCTION}"
