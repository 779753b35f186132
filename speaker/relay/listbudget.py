"""Whether the client lists must stay small, because this node's kube-proxy reads all their elements at each sync. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Final

from speaker.status import BudgetReason

CORRECTED: Final = {(1, 33): 11, (1, 34): 7, (1, 35): 4}
"""The first patch releases that read no elements: Kubernetes' pull request 137501. All later minor releases have it."""
KEPT_THROUGH: Final = 6
"""A known version outlasts so many failed requests in a row, which take about two minutes."""
_VERSION: Final = re.compile(r"v?([0-9]{1,6})\.([0-9]{1,6})\.([0-9]{1,6})")


class ListBudget:
    """Joins kube-proxy's mode and its version."""

    def __init__(self) -> None:
        self.modes: Collection[str] = ()
        """kube-proxy's, in the IP versions that are relayed."""
        self.version: str | None = None
        """kube-proxy's. None before the first requests have ended, and empty if it is unknown."""
        self._failures = 0

    def answered(self, version: str) -> None:
        """The result of a request, or nothing. The first failures change nothing, because kube-proxy may be restarting."""
        self._failures = 0 if version else self._failures + 1
        if version or self._failures > (KEPT_THROUGH if self.version else 1):
            self.version = version

    @property
    def needs_version(self) -> bool:
        """Whether the version matters."""
        return "nftables" in self.modes

    @property
    def is_decided(self) -> bool:
        """Until then, the lists keep the size that an earlier speaker gave them."""
        return bool(self.modes) and not (self.needs_version and self.version is None)

    @property
    def reason(self) -> BudgetReason | None:
        """Why there is a budget, or None without one."""
        if not self.needs_version or self.version is None:
            return None
        found = _VERSION.match(self.version)
        # A build without a version calls itself v0.0.0.
        if found is None or not int(found[1]):
            return BudgetReason.UNKNOWN_VERSION
        minor, patch = (int(found[1]), int(found[2])), int(found[3])
        is_corrected = patch >= CORRECTED[minor] if minor in CORRECTED else minor > max(CORRECTED)
        return None if is_corrected else BudgetReason.SLOW_VERSION
