"""Decides whether the client lists, the nftables sets that record other nodes' connections, must stay small. Pure.

Some versions of kube-proxy in nftables mode read all set elements at each sync, so large sets slow them down.

Limit: while the budget applies, a client list can fill up with connections that are over. One that has
ended keeps its place for up to a second. An abandoned handshake keeps it for 25 minutes, if the node sees
more than about five of those a second.
"""

import re
from collections.abc import Collection
from typing import Final

from speaker.relaystatus import BudgetReason

CORRECTED: Final = {(1, 33): 11, (1, 34): 7, (1, 35): 4}
"""For each Kubernetes minor release, the first patch release whose kube-proxy no longer reads all set elements.

The fix is Kubernetes' pull request 137501. All later minor releases have it.
"""
KEPT_THROUGH: Final = 6
"""kube-proxy's last known version is kept through this many consecutive failed requests, about two minutes."""
_VERSION: Final = re.compile(r"v?([0-9]{1,6})\.([0-9]{1,6})\.([0-9]{1,6})")


class ListBudget:
    """Decides from kube-proxy's mode and version whether the relay's nftables sets of clients need a size limit."""

    def __init__(self) -> None:
        self.modes: Collection[str] = ()
        """kube-proxy's mode in each IP version that is relayed."""
        self.version: str | None = None
        """kube-proxy's version. None until the first requests for it have ended, and empty if it is unknown."""
        self._failures = 0

    def answered(self, version: str) -> None:
        """Record kube-proxy's version, or an empty string for a failed request.

        The first failures change nothing, because kube-proxy may be restarting.
        """
        self._failures = 0 if version else self._failures + 1
        if version or self._failures > (KEPT_THROUGH if self.version else 1):
            self.version = version

    @property
    def needs_version(self) -> bool:
        """Whether kube-proxy runs in nftables mode, the only one in which its version matters."""
        return "nftables" in self.modes

    @property
    def is_decided(self) -> bool:
        """Whether enough is known about kube-proxy to size the client lists.

        Until then, they keep their previous size.
        """
        return bool(self.modes) and not (self.needs_version and self.version is None)

    @property
    def reason(self) -> BudgetReason | None:
        """Why the size of the client lists is limited, or None if it is not."""
        if not self.needs_version or self.version is None:
            return None
        found = _VERSION.match(self.version)
        # Treat major version 0 as unknown, because a kube-proxy built without version information reports v0.0.0.
        if found is None or not int(found[1]):
            return BudgetReason.UNKNOWN_VERSION
        minor = (int(found[1]), int(found[2]))
        patch = int(found[3])
        is_corrected = patch >= CORRECTED[minor] if minor in CORRECTED else minor > max(CORRECTED)
        return None if is_corrected else BudgetReason.SLOW_VERSION
