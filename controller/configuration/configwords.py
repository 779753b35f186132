"""The messages and Events about a configuration that is refused or missing. Pure."""

from cluster.config.reading import MISSING, Refusal
from cluster.eventreasons import OnConfig
from cluster.remedies.allocation import Allocation
from controller.allocator.outcome import EventFact


def no_config(refusal: Refusal | None, config_name: str, no_pool: str = "") -> str:
    """Return the error for pending Services while the configuration is missing or refused.

    `config_name` is the ConfigMap's display name. `no_pool`, if set, replaces the text about a missing ConfigMap.
    """
    if refusal is None:
        return no_pool or f"there is no configuration, ConfigMap {config_name} is missing"
    return f"there is no configuration, ConfigMap {config_name} is refused: {refusal.error}"


def no_config_remedy(refusal: Refusal | None, no_pool: str) -> Allocation:
    """Return the remedy for a configuration that is missing or refused."""
    if refusal not in (None, MISSING):
        return Allocation.CONFIG_REFUSED
    return Allocation.NO_POOL if no_pool else Allocation.NO_CONFIG_MAP


def stale_pools(refusal: Refusal | None, config_name: str) -> str:
    """Return a suffix for allocation errors if the latest ConfigMap is refused and an older one is active; else empty.

    The ConfigMap's error is left out, because it can name other tenants.
    """
    if refusal is None or refusal.source == "resources":
        return ""
    if refusal == MISSING:
        return f"; ConfigMap {config_name} is missing"
    return f"; the present text of ConfigMap {config_name} is refused"


def stale_event(refusal: Refusal, *, loaded: bool) -> EventFact:
    """Build the Event about a refused configuration. `loaded` is whether an earlier configuration is still active."""
    if refusal.bgp_only:
        rest = "allocation, layer 2 and the valid BGP objects are not affected"
    elif refusal.source == "resources":
        rest = "an invalid object keeps its last valid version or is left out, and the valid ones apply"
    elif loaded:
        rest = "the last good configuration stays in force until the controller is restarted"
    else:
        rest = "no Service gets an address until it is mended"
    return EventFact("Warning", OnConfig.CONFIG_STALE, f"{refusal.error}; {rest}")


def unused_event(unused: str) -> EventFact:
    """The Event about a source of configuration that is ignored."""
    return EventFact("Warning", OnConfig.CONFIG_UNUSED, unused)
